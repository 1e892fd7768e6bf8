// The stand-in's memory, its counts, and the hooks through which libtorch finds a GPU.

namespace {

using at::IntArrayRef;
using at::Tensor;
using c10::DispatchKey;
using Maybe = std::optional<Tensor>;

// ---- Counts and failures ----

const std::vector<int> &visible = *new std::vector<int>(find_visible());
thread_local c10::DeviceIndex current = 0;
c10::Device gpu() { return {c10::kCUDA, current}; }

// Never destroyed: autograd's threads may outlive the static destructors.
std::mutex &lock = *new std::mutex;

void note_once(const std::string &text) {
    static auto &seen = *new std::set<std::string>;
    std::lock_guard guard(lock);
    if (seen.insert(text).second) note("%s", text.c_str());
}

struct Counts {
    std::atomic<long> launches, weight_copies, uploads, uploads_async, upload_bytes, downloads, download_bytes, items, sums;
} counts;
std::atomic<size_t> used, reserved, pinned;

void report(const char *what) {
    auto take = [](std::atomic<long> &count) { return count.exchange(0); };
    note("%s launches=%ld weight_copies=%ld h2d_blocking=%ld h2d_async=%ld h2d_bytes=%ld d2h=%ld d2h_bytes=%ld item=%ld "
         "allreduce=%ld reserved_mib=%zu pinned_mib=%zu",
         what, take(counts.launches), take(counts.weight_copies), take(counts.uploads), take(counts.uploads_async),
         take(counts.upload_bytes), take(counts.downloads), take(counts.download_bytes), take(counts.items),
         take(counts.sums), reserved >> 20, pinned >> 20);
}

std::atomic<const char *> broken;

// `plan` is "N:TEXT". Once the count has reached N, every call fails.
void fail_if_due(const char *plan, long count) {
    static const bool here = !getenv("STANDIN_FAIL_GPU") || std::stoi(setting("STANDIN_FAIL_GPU")) == visible.at(0);
    if (plan && here && count >= atol(plan)) broken = strchr(plan, ':') + 1;
    TORCH_CHECK(!broken, broken.load());
}

void trace(const std::string &name) {
    static const bool traces = getenv("STANDIN_TRACE");
    if (traces) note("  %s", name.c_str());
}

void launch(const std::string &name, long kernels = 1) {
    static std::atomic<long> all;
    static const char *const plan = getenv("STANDIN_FAIL");
    fail_if_due(plan, ++all);
    counts.launches += kernels;
    trace(name);
}

// ---- Memory ----

constexpr uintptr_t TAG = uintptr_t(1) << 62;
void *tagged(void *host) { return host ? (void *)(uintptr_t(host) | TAG) : nullptr; }
void *untagged(const void *device) { return (void *)(uintptr_t(device) & ~TAG); }

size_t capacity() {
    static const std::vector<int> sizes = numbers(setting("STANDIN_MIB", "81920"));
    return size_t(sizes[std::min<size_t>(visible.at(0), sizes.size() - 1)]) << 20;
}

struct Block {
    c10::Storage host;
    size_t bytes;
    ~Block() { used -= bytes; }
};

// Makes host memory the device's. Fragmentation and cuDNN's workspaces are not modelled.
c10::DataPtr adopt(c10::Storage host) {
    const size_t bytes = (host.nbytes() + 511) / 512 * 512;
    if (used + bytes > capacity()) note("oom used_mib=%zu wanted_mib=%zu", used >> 20, bytes >> 20);
    TORCH_CHECK_WITH(OutOfMemoryError, used + bytes <= capacity(), "CUDA out of memory. Tried to allocate ", bytes >> 10,
                     " KiB. GPU 0 has a total capacity of ", capacity() >> 20, " MiB of which ", (capacity() - used) >> 10,
                     " KiB is free.");
    reserved = std::max(reserved.load(), used += bytes);
    void *const data = tagged(host.mutable_data());
    return {data, new Block{std::move(host), bytes}, [](void *block) { delete (Block *)block; }, gpu()};
}

struct Memory final : c10::DeviceAllocator {
    c10::DataPtr allocate(size_t bytes) override { return adopt({{}, int64_t(bytes), c10::GetCPUAllocator()}); }
    void copy_data(void *to, const void *from, size_t bytes) const override { memcpy(untagged(to), untagged(from), bytes); }
    bool initialized() override { return true; }
    void emptyCache(c10::MempoolId_t) override {
        report("empty_cache");
        reserved = used.load();
    }
    void recordStream(const c10::DataPtr &, c10::Stream) override {}
    c10::CachingDeviceAllocator::DeviceStats getDeviceStats(c10::DeviceIndex) override { return {}; }
    void resetAccumulatedStats(c10::DeviceIndex) override {}
    void resetPeakStats(c10::DeviceIndex) override {}
} &memory = *new Memory;

// Like libtorch's: rounds up to a power of two, and keeps freed blocks for ever.
struct Pinned final : c10::Allocator {
    static inline auto &sizes = *new std::map<const void *, size_t>;
    static inline auto &idle = *new std::multimap<size_t, void *>;
    c10::DataPtr allocate(size_t bytes) override {
        size_t size = 1;
        while (size < bytes) size *= 2;
        std::lock_guard guard(lock);
        void *data;
        if (auto found = idle.find(size); found != idle.end()) {
            data = idle.extract(found).mapped();
        } else {
            sizes[data = c10::alloc_cpu(size)] = size;
            pinned += size;
        }
        auto release = [](void *data) {
            std::lock_guard guard(lock);
            idle.emplace(sizes[data], data);
        };
        return {data, data, release, c10::kCPU};
    }
    void copy_data(void *to, const void *from, size_t bytes) const override { memcpy(to, from, bytes); }
    static bool has(const void *data) {
        std::lock_guard guard(lock);
        return sizes.count(data);
    }
} &pinned_memory = *new Pinned;

// ---- The device ----

thread_local c10::StreamId current_stream = 0;

struct Guard final : c10::impl::DeviceGuardImplInterface {
    using Device = c10::Device;
    using Stream = c10::Stream;
    c10::DeviceType type() const override { return c10::kCUDA; }
    Device exchangeDevice(Device device) const override {
        const Device before = gpu();
        setDevice(device);
        return before;
    }
    Device getDevice() const override { return gpu(); }
    void setDevice(Device device) const override {
        TORCH_CHECK(device.index() < deviceCount(), "CUDA error: invalid device ordinal");
        uncheckedSetDevice(device);
    }
    void uncheckedSetDevice(Device device) const noexcept override { current = std::max<int>(device.index(), 0); }
    Stream getStream(Device device) const override { return Stream(Stream::UNSAFE, device, current_stream); }
    Stream getDefaultStream(Device device) const override { return Stream(Stream::DEFAULT, device); }
    Stream getStreamFromGlobalPool(Device device, bool) const override {
        static std::atomic<c10::StreamId> made;
        return Stream(Stream::UNSAFE, device, ++made);
    }
    Stream exchangeStream(Stream stream) const override {
        return Stream(Stream::UNSAFE, stream.device(), std::exchange(current_stream, stream.id()));
    }
    c10::DeviceIndex deviceCount() const noexcept override { return visible.size(); }
    void record(void **, const Stream &, c10::DeviceIndex, c10::EventFlag) const override {}
    void block(void *, const Stream &) const override {}
    bool queryEvent(void *) const override { return true; }
    bool queryStream(const Stream &) const override { return true; }
    void synchronizeStream(const Stream &) const override {}
};

} // namespace

namespace at {
// libtorch looks for hooks of exactly this name, once.
struct CUDAHooks final : CUDAHooksInterface {
    CUDAHooks(CUDAHooksArgs) {}
    void init() const override { note("init gpu=%d of %zu visible", visible.at(0), visible.size()); }
    bool isBuilt() const override { return true; }
    bool isAvailable() const override { return hasCUDA(); }
    bool hasCUDA() const override { return !visible.empty(); }
    bool hasCUDART() const override { return true; }
    bool hasPrimaryContext(DeviceIndex) const override { return true; }
    int getNumGPUs() const override { return visible.size(); }
    DeviceIndex deviceCount() const override { return visible.size(); }
    DeviceIndex current_device() const override { return current; }
    DeviceIndex getCurrentDevice() const override { return current; }
    // Random operators run on the CPU, so they draw from its generator.
    const Generator &getDefaultGenerator(DeviceIndex) const override { return detail::getDefaultCPUGenerator(); }
    Allocator *getPinnedMemoryAllocator() const override { return &pinned_memory; }
    bool isPinnedPtr(const void *data) const override { return Pinned::has(data); }
    Allocator *getCUDADeviceAllocator() const override { return &memory; }
    bool hasCuDNN() const override { return true; }
    bool compiledWithCuDNN() const override { return true; }
    bool supportsDilatedConvolutionWithCuDNN() const override { return true; }
    bool supportsDepthwiseConvolutionWithCuDNN() const override { return true; }
    bool supportsBFloat16ConvolutionWithCuDNNv8() const override { return capability() >= 8; }
    long versionCuDNN() const override { return 91900; }
    long versionRuntimeCuDNN() const override { return 91900; }
    long versionCUDART() const override { return 13000; }
    double batchnormMinEpsilonCuDNN() const override { return 0; }
    void deviceSynchronize(DeviceIndex) const override {
        static std::atomic<long> all;
        fail_if_due(getenv("STANDIN_FAIL_SYNC"), ++all);
        report("synchronize");
    }
};
REGISTER_CUDA_HOOKS(CUDAHooks);
} // namespace at

extern "C" int cudaMemGetInfo(size_t *free_bytes, size_t *all_bytes) {
    *free_bytes = capacity() - reserved, *all_bytes = capacity();
    return 0;
}
