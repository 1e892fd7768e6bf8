// Simulated GPUs for ONNX Runtime. This library wraps the runtime's build for CPUs, so the answers are real. It accepts the CUDA
// provider, logs every session and batch, and adds a device's delays and failures. tests/README.md lists the settings.

#include "../settings.h"
#include "api.h"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <ctime>
#include <dlfcn.h>
#include <fstream>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <string_view>
#include <thread>

namespace {

using Clock = std::chrono::steady_clock;
using Shape = std::vector<int64_t>;

constexpr int CPU = -1;
// The real runtime keeps the plans for so many shapes, and drops the one that was used longest ago.
constexpr size_t PLANS = 8;
// The single convolution with which the programs try a GPU is smaller than this, and its graph is named "trial".
constexpr size_t TRIAL_BYTES = 400;
// The programs check with a session's first three batches of a shape that it answers each image on its own. The fourth holds real images.
constexpr int COMPUTED_BATCHES = 4;

// ---- Settings ----

Clock::duration milliseconds(const char *name) {
    return std::chrono::nanoseconds(static_cast<int64_t>(1e6 * std::stod(setting(name, "0"))));
}

bool lists(const std::vector<int> &gpus, int gpu) { return std::count(gpus.begin(), gpus.end(), gpu) > 0; }

struct Settings {
    std::vector<int> visible = find_visible();
    std::string model = setting("SIM_MODEL");
    Clock::duration open = milliseconds("SIM_OPEN_MS");
    Clock::duration plan = milliseconds("SIM_PLAN_MS");
    Clock::duration launch = milliseconds("SIM_LAUNCH_MS");
    Clock::duration image = milliseconds("SIM_IMAGE_MS");
    Clock::duration other_image = milliseconds("SIM_OTHER_IMAGE_MS");
    Clock::duration cpu_image = milliseconds("SIM_CPU_MS");
    std::vector<int> largest_batches = numbers(setting("SIM_MAX_BATCH"));
    std::vector<int> full = numbers(setting("SIM_FULL"));
    std::vector<int> broken = numbers(setting("SIM_BROKEN"));
    int broken_after = std::stoi(setting("SIM_BROKEN_AFTER", "0"));
    bool is_instant = setting("SIM_INSTANT") == "1";
    std::string computing_file = setting("SIM_COMPUTING");

    bool fits(int gpu, int64_t images) const {
        return largest_batches.empty() || images <= largest_batches[std::min<size_t>(gpu, largest_batches.size() - 1)];
    }
};

// ---- Tensors ----

struct Tensor {
    // A value of ONNXTensorElementDataType.
    int type = 0;
    Shape shape;
    size_t bytes = 0;

    explicit Tensor(Handle value) {
        Handle info;
        size_t rank;
        real<GetTensorTypeAndShape>(value, &info);
        real<GetTensorElementType>(info, &type);
        real<GetDimensionsCount>(info, &rank);
        shape.resize(rank);
        real<GetDimensions>(info, shape.data(), rank);
        real<ReleaseTensorTypeAndShapeInfo>(info);
        real<GetTensorSizeInBytes>(value, &bytes);
    }

    // Such as uint8:32x224x224x3.
    std::string text() const {
        static const char *const TYPES[] = {"none",  "float32", "uint8",  "int8", "uint16",  "int16",
                                            "int32", "int64",   "string", "bool", "float16", "float64"};
        std::string text = type < 12 ? TYPES[type] : "type" + std::to_string(type);
        for (size_t axis = 0; axis < shape.size(); ++axis) text += (axis ? "x" : ":") + std::to_string(shape[axis]);
        return text;
    }
};

char *data_of(Handle value) {
    void *data;
    real<GetTensorMutableData>(value, &data);
    return static_cast<char *>(data);
}

// An output that outlives its run.
struct Output {
    Tensor tensor;
    std::string data;

    explicit Output(Handle value) : tensor(value), data(data_of(value), tensor.bytes) {}

    void copy_to(Handle *value) const {
        Handle allocator;
        real<GetAllocatorWithDefaultOptions>(&allocator);
        if (!*value) real<CreateTensorAsOrtValue>(allocator, tensor.shape.data(), tensor.shape.size(), tensor.type, value);
        data.copy(data_of(*value), data.size());
    }
};

// ---- State ----

enum class Role { TRIAL, MODEL, OTHER };

struct Options {
    // The machine's number, not the position among the visible GPUs.
    int gpu = CPU;
    int threads = 0;
};

struct Session {
    int gpu;
    Role role;
    // The hash of its file.
    uint32_t net;
    // The start of its lines in the log.
    std::string label;
    std::mutex planning;
    // The inputs of the latest batches, newest first.
    std::list<std::string> plans;
};

struct Gpu {
    // When it has finished the batches that it was given.
    Clock::time_point free_at;
    int batches = 0;
};

struct State {
    const Settings settings;
    // For all that follows. It is never held while a net runs or waits.
    std::mutex lock;
    std::map<Handle, Options> options;
    std::map<Handle, std::shared_ptr<Session>> sessions;
    int opened = 0;
    std::map<int, Gpu> gpus;
    // Entries are never changed or removed.
    std::map<std::string, std::vector<Output>> outputs;
    std::map<std::string, int> computed;
};

// Never destroyed: threads may outlive the static destructors.
State &state = *new State;
const Settings &settings = state.settings;

Handle cuda_failure(int number, const char *text) {
    return real<CreateStatus>(FAIL, ("CUDA failure " + std::to_string(number) + ": " + text).c_str());
}

// ---- Options ----

Handle update_cuda_options(int *position, Names keys, Names values, size_t count) {
    for (size_t entry = 0; entry < count; ++entry)
        if (!strcmp(keys[entry], "device_id")) *position = atoi(values[entry]);
    return nullptr;
}

Handle append_cuda_provider(Handle options, const int *position) {
    if (settings.visible.empty()) return cuda_failure(100, "no CUDA-capable device is detected");
    if (static_cast<size_t>(*position) >= settings.visible.size()) return cuda_failure(101, "invalid device ordinal");
    std::lock_guard guard(state.lock);
    state.options[options].gpu = settings.visible[*position];
    return nullptr;
}

Handle set_threads(Handle options, int threads) {
    std::lock_guard guard(state.lock);
    state.options[options].threads = threads;
    return real<SetIntraOpNumThreads>(options, threads);
}

// Every operator really runs on the CPU.
Handle add_config_entry(Handle options, const char *key, const char *value) {
    return strcmp(key, "session.disable_cpu_ep_fallback") ? real<AddSessionConfigEntry>(options, key, value) : nullptr;
}

Handle clone_options(Handle options, Handle *clone) {
    if (Handle error = real<CloneSessionOptions>(options, clone)) return error;
    std::lock_guard guard(state.lock);
    state.options[*clone] = state.options[options];
    return nullptr;
}

Handle release_options(Handle options) {
    std::lock_guard guard(state.lock);
    state.options.erase(options);
    return real<ReleaseSessionOptions>(options);
}

Handle list_providers(Names *names, int *count) {
    static const char *const PROVIDERS[] = {"CUDAExecutionProvider", "CPUExecutionProvider"};
    *names = PROVIDERS;
    *count = 2;
    return nullptr;
}

// ---- Sessions ----

Role role_of(std::string_view file) {
    if (file.size() < TRIAL_BYTES && file.find("trial") != file.npos) return Role::TRIAL;
    return file.find(settings.model) != file.npos ? Role::MODEL : Role::OTHER;
}

Handle open_session(Handle environment, const char *file, size_t bytes, Handle options, Handle weights, Handle *opened) {
    static const char *const ROLES[] = {"trial", "model", "other"};
    const auto start = Clock::now();
    std::unique_lock guard(state.lock);
    const Options chosen = state.options[options];
    const int number = state.opened++;
    guard.unlock();

    auto session = std::make_shared<Session>();
    session->gpu = chosen.gpu;
    session->role = role_of({file, bytes});
    session->net = std::hash<std::string_view>()({file, bytes});
    session->label = "session=" + std::to_string(number) + " device=" + (chosen.gpu == CPU ? "cpu" : std::to_string(chosen.gpu)) +
                     " role=" + ROLES[static_cast<int>(session->role)] + " net=" + std::to_string(session->net);
    if (lists(settings.full, chosen.gpu)) {
        note("full %s", session->label.c_str());
        return cuda_failure(2, "out of memory");
    }
    // A GPU computes without the threads of the CPU.
    if (chosen.gpu != CPU) real<SetIntraOpNumThreads>(options, 1);
    Handle error = weights ? real<CreateSessionWithPrepackedWeights>(environment, file, bytes, options, weights, opened)
                           : real<CreateSessionFromArray>(environment, file, bytes, options, opened);
    if (error) return error;
    if (chosen.gpu != CPU && session->role != Role::TRIAL) std::this_thread::sleep_until(start + settings.open);
    note("open %s bytes=%zu threads=%d", session->label.c_str(), bytes, chosen.threads);
    guard.lock();
    state.sessions[*opened] = session;
    return nullptr;
}

Handle open_unshared(Handle environment, const char *file, size_t bytes, Handle options, Handle *opened) {
    return open_session(environment, file, bytes, options, nullptr, opened);
}

Handle close_session(Handle handle) {
    std::unique_lock guard(state.lock);
    const auto entry = state.sessions.extract(handle);
    guard.unlock();
    if (entry) note("close %s", entry.mapped()->label.c_str());
    return real<ReleaseSession>(handle);
}

// ---- Batches ----

// Returns whether these inputs needed a new plan. Meanwhile the other threads of the session wait.
bool plan(Session &session, const std::string &inputs) {
    std::lock_guard guard(session.planning);
    const bool is_new = std::count(session.plans.begin(), session.plans.end(), inputs) == 0;
    session.plans.remove(inputs);
    session.plans.push_front(inputs);
    if (session.plans.size() > PLANS) session.plans.pop_back();
    if (is_new && session.role != Role::TRIAL) std::this_thread::sleep_for(settings.plan);
    return is_new;
}

// Puts a batch behind the others on its GPU, and returns when it will be finished.
Clock::time_point enqueue(const Session &session, int64_t images) {
    const auto image = session.role == Role::MODEL ? settings.image : settings.other_image;
    std::lock_guard guard(state.lock);
    Gpu &gpu = state.gpus[session.gpu];
    gpu.batches += session.role != Role::TRIAL;
    return gpu.free_at = std::max(gpu.free_at, Clock::now()) + settings.launch + images * image;
}

std::chrono::nanoseconds thread_time() {
    timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

// The programs judge a model by its CPU time, which a sleep would not add to.
void spin(Clock::duration duration) {
    for (const auto end = thread_time() + duration; thread_time() < end;) {}
}

// A real GPU would have done this work, so a benchmark subtracts it.
void report_computing(std::chrono::duration<double> seconds) {
    if (settings.computing_file.empty()) return;
    std::ofstream(settings.computing_file, std::ios::app) << seconds.count() << '\n';
}

bool has_broken(int gpu) {
    std::lock_guard guard(state.lock);
    return lists(settings.broken, gpu) && state.gpus[gpu].batches >= settings.broken_after;
}

// Computes only the first batches with this key, and gives the outputs of the last of them to all later ones.
template <class Compute> Handle repeat(const std::string &key, Handle *outputs, size_t count, Compute compute) {
    std::unique_lock guard(state.lock);
    const auto kept = state.outputs.find(key);
    const bool is_known = kept != state.outputs.end();
    guard.unlock();
    if (is_known) {
        for (size_t output = 0; output < count; ++output) kept->second[output].copy_to(outputs + output);
        return nullptr;
    }
    const auto start = thread_time();
    if (Handle error = compute()) return error;
    report_computing(thread_time() - start);
    guard.lock();
    if (++state.computed[key] >= COMPUTED_BATCHES) state.outputs.try_emplace(key, outputs, outputs + count);
    return nullptr;
}

Handle run(Handle handle, Handle options, Names input_names, const Handle *inputs, size_t input_count, Names output_names,
           size_t output_count, Handle *outputs) {
    const auto compute = [&] {
        return real<Run>(handle, options, input_names, inputs, input_count, output_names, output_count, outputs);
    };
    std::unique_lock guard(state.lock);
    const auto entry = state.sessions.find(handle);
    if (entry == state.sessions.end()) return real<CreateStatus>(FAIL, "the simulated GPUs only know sessions from memory");
    const auto session = entry->second;
    guard.unlock();

    std::string shapes;
    size_t bytes = 0;
    int64_t images = 1;
    for (size_t input = 0; input < input_count; ++input) {
        const Tensor tensor(inputs[input]);
        shapes += (input ? "," : "") + tensor.text();
        bytes += tensor.bytes;
        if (input == 0 && !tensor.shape.empty()) images = tensor.shape[0];
    }
    const auto log = [&](const char *event, bool is_planned) {
        note("%s %s images=%ld bytes=%zu planned=%d inputs=%s", event, session->label.c_str(), images, bytes, is_planned, shapes.c_str());
    };
    if (session->gpu == CPU) {
        log("run", false);
        if (session->role == Role::MODEL) spin(images * settings.cpu_image);
        return compute();
    }
    if (has_broken(session->gpu)) {
        log("fault", false);
        return cuda_failure(214, "uncorrectable ECC error encountered");
    }
    if (session->role == Role::MODEL && !settings.fits(session->gpu, images)) {
        log("shortage", false);
        return real<CreateStatus>(RUNTIME_EXCEPTION, "Failed to allocate memory for requested buffer of size 4294967296");
    }
    log("run", plan(*session, shapes));
    // The real computation is part of the delay, unless it takes longer.
    const auto finished = enqueue(*session, images);
    std::string key = session->label + " " + shapes;
    for (size_t output = 0; output < output_count; ++output) key.append(" ").append(output_names[output]);
    Handle error = settings.is_instant ? repeat(key, outputs, output_count, compute) : compute();
    std::this_thread::sleep_until(finished);
    return error;
}

// ---- The table ----

void *table[FUNCTIONS];

template <class F> void replace(typename F::Pointer function) { table[F::position] = reinterpret_cast<void *>(function); }

// The set-up script links the real library into the folder of this one.
const ApiBase *load_real() {
    Dl_info info;
    dladdr(table, &info);
    const std::string path = info.dli_fname;
    void *library = dlopen((path.substr(0, path.rfind('/') + 1) + "real.so").c_str(), RTLD_NOW);
    if (!library) {
        fprintf(stderr, "the simulated GPUs cannot load ONNX Runtime: %s\n", dlerror());
        abort();
    }
    return reinterpret_cast<const ApiBase *(*)()>(dlsym(library, "OrtGetApiBase"))();
}

ApiBase wrap() {
    const ApiBase *base = load_real();
    // Every version gets the same table.
    real_table = base->api(17);
    std::copy_n(real_table, FUNCTIONS, table);
    replace<CreateCudaOptions>([](int **position) -> Handle { return *position = new int(0), nullptr; });
    replace<ReleaseCudaOptions>([](int *position) -> Handle { return delete position, nullptr; });
    // The memory of a GPU is main memory.
    replace<CreateMemoryInfo>([](const char *, int allocator, int, int kind, Handle *made) {
        return real<CreateMemoryInfo>("Cpu", allocator, 0, kind, made);
    });
    replace<UpdateCudaOptions>(update_cuda_options);
    replace<AppendCudaProvider>(append_cuda_provider);
    replace<SetIntraOpNumThreads>(set_threads);
    replace<AddSessionConfigEntry>(add_config_entry);
    replace<CloneSessionOptions>(clone_options);
    replace<ReleaseSessionOptions>(release_options);
    replace<GetAvailableProviders>(list_providers);
    replace<ReleaseAvailableProviders>([](Names, int) -> Handle { return nullptr; });
    replace<CreateSessionFromArray>(open_unshared);
    replace<CreateSessionWithPrepackedWeights>(open_session);
    replace<ReleaseSession>(close_session);
    replace<Run>(run);
    // Such a batch would be missing from the log.
    replace<RunWithBinding>([](Handle, Handle, Handle) { return real<CreateStatus>(FAIL, "the simulated GPUs have no bindings"); });
    return {[](uint32_t) -> void *const * { return table; }, base->version};
}

} // namespace

extern "C" const void *OrtGetApiBase() {
    static const ApiBase base = wrap();
    return &base;
}
