// CUDA streams and graphs, which tch does not expose.

#include "native.h"

#include <ATen/core/Tensor.h>
#include <ATen/ops/empty.h>
#include <c10/core/AutogradState.h>
#include <c10/core/CachingDeviceAllocator.h>
#include <c10/core/Event.h>
#include <c10/core/StreamGuard.h>
#include <c10/core/impl/VirtualGuardImpl.h>
#include <cstddef>
#include <memory>

namespace {

const c10::Device FIRST_GPU(c10::kCUDA, 0);

c10::impl::VirtualGuardImpl streams() { return c10::impl::VirtualGuardImpl(c10::kCUDA); }
c10::Stream current_stream() { return streams().getStream(FIRST_GPU); }
// libtorch hands out 32 streams in turn, so 16 threads can have two of their own.
c10::Stream pooled_stream() { return streams().getStreamFromGlobalPool(FIRST_GPU); }

template <typename F> F *required_function(const char *name) {
    F *const function = cuda_function<F>(name);
    TORCH_CHECK(function, "libtorch's CUDA library has no ", name);
    return function;
}

// Room for an at::cuda::CUDAGraph. Its header needs the CUDA toolkit, so its methods are called by their symbols.
struct alignas(std::max_align_t) CudaGraph {
    std::byte object[1024];
};

// cudaStreamCaptureModeThreadLocal: other threads may go on allocating and waiting during a capture.
constexpr int CAPTURE_THREAD_LOCAL = 1;

void call_method(const char *symbol, CudaGraph *graph) { required_function<void(CudaGraph *)>(symbol)(graph); }

} // namespace

// Waits for this thread's stream, but not for those of other threads.
extern "C" const char *imgcalc_finish_stream() {
    return guarded([] { current_stream().synchronize(); });
}

// Moves this thread to a stream of its own, or back to the default one. It then runs its backward passes itself, because all threads
// would share autograd's.
extern "C" const char *imgcalc_use_own_stream(int on) {
    return guarded([&] {
        thread_local const c10::Stream own = pooled_stream();
        c10::AutogradState::get_tls_state().set_multithreading_enabled(on == 0);
        streams().exchangeStream(on ? own : streams().getDefaultStream(FIRST_GPU)).synchronize();
    });
}

// Replaces a tensor in pinned memory with its copy on the GPU. The copy runs on a second stream, beside the kernels that are queued.
// libtorch reuses both buffers once the streams have passed them.
extern "C" const char *imgcalc_upload_aside(at::Tensor *tensor) {
    return guarded([&] {
        thread_local const c10::Stream uploads = pooled_stream();
        const c10::Stream computing = current_stream();
        const c10::StreamGuard guard(uploads);
        const at::Tensor uploaded = at::empty(tensor->sizes(), tensor->options().device(FIRST_GPU));
        uploaded.copy_(*tensor, /*non_blocking=*/true);
        c10::Event arrived(c10::kCUDA);
        arrived.record(uploads);
        arrived.block(computing);
        c10::getDeviceAllocator(c10::kCUDA)->recordStream(uploaded.storage().data_ptr(), computing);
        *tensor = uploaded;
    });
}

// From now on, this thread's kernels are recorded in a new graph instead of being run.
extern "C" const char *imgcalc_capture_begin(void **made) {
    return guarded([&] {
        auto graph = std::make_unique<CudaGraph>();
        required_function<void(CudaGraph *, bool)>("_ZN2at4cuda9CUDAGraphC1Eb")(graph.get(), /*keep_graph=*/false);
        *made = graph.release();
        const auto begin = required_function<void(void *, c10::MempoolId_t, int)>(
            "_ZN2at4cuda9CUDAGraph13capture_beginESt4pairIyyE21cudaStreamCaptureMode");
        begin(*made, {0, 0}, CAPTURE_THREAD_LOCAL);
    });
}

extern "C" const char *imgcalc_capture_end(void *graph) {
    const auto end = [&] { call_method("_ZN2at4cuda9CUDAGraph11capture_endEv", static_cast<CudaGraph *>(graph)); };
    return guarded([&] {
        try {
            end();
        } catch (const std::exception &) {
            // After a failed capture, libtorch's allocator and generator still expect its end. An empty capture gives them one.
            const c10::Stream stream = current_stream();
            void *const handle = required_function<void *(const c10::Stream *)>("_ZNK3c104cuda10CUDAStream6streamEv")(&stream);
            if (required_function<int(void *, int)>("cudaStreamBeginCapture")(handle, CAPTURE_THREAD_LOCAL) == 0) end();
            throw;
        }
    });
}

extern "C" const char *imgcalc_graph_replay(void *graph) {
    return guarded([&] { call_method("_ZN2at4cuda9CUDAGraph6replayEv", static_cast<CudaGraph *>(graph)); });
}

extern "C" const char *imgcalc_graph_free(void *graph) {
    const std::unique_ptr<CudaGraph> owned(static_cast<CudaGraph *>(graph));
    return guarded([&] { call_method("_ZN2at4cuda9CUDAGraphD1Ev", owned.get()); });
}
