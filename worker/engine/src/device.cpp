// libtorch functions that tch does not expose.

#include "native.h"

#include <ATen/Context.h>
#include <ATen/autocast_mode.h>
#include <ATen/ops/empty.h>
#include <c10/core/CachingDeviceAllocator.h>
#include <cstddef>
#include <string>
#include <torch/headeronly/version.h>

namespace at {
std::string get_cpu_capability(); // its header takes a long time to compile
}

extern "C" const char *imgcalc_torch_version() { return TORCH_VERSION; }

extern "C" const char *imgcalc_cpu_capability() {
    static const std::string capability = at::get_cpu_capability();
    return capability.c_str();
}

// Returns the loader's error message, or null. `version` is that of libtorch's CUDA, such as 13000 for 13.0.
extern "C" const char *imgcalc_load_cuda(long *version) {
    cuda_library = dlopen("libtorch_cuda.so", RTLD_NOW | RTLD_GLOBAL);
    if (cuda_library == nullptr) return dlerror();
    return guarded([&] {
        *version = at::detail::getCUDAHooks().versionCUDART();
        at::globalContext().setAllowTF32CuDNN(false);
        at::globalContext().setAllowTF32CuBLAS(false);
    });
}

extern "C" void imgcalc_allow_tf32(int on) { at::globalContext().setAllowTF32CuDNN(on != 0); }

extern "C" const char *imgcalc_synchronize() {
    return guarded([] { at::detail::getCUDAHooks().deviceSynchronize(0); });
}

// Replaces a tensor with an uninitialised one of the same type, with this many elements, in pinned memory.
extern "C" const char *imgcalc_make_pinned(at::Tensor *tensor, int64_t elements) {
    return guarded([&] { *tensor = at::empty({elements}, tensor->options().pinned_memory(true)); });
}

// Queues a copy from pinned memory, which libtorch does not reuse before the copy is done.
extern "C" const char *imgcalc_queue_copy(const at::Tensor *to, const at::Tensor *from) {
    return guarded([&] { to->copy_(*from, /*non_blocking=*/true); });
}

// Below compute capability 8, libtorch would compute convolutions in bfloat16 without cuDNN.
extern "C" int imgcalc_gpu_has_bfloat16() {
    try {
        return at::detail::getCUDAHooks().supportsBFloat16ConvolutionWithCuDNNv8();
    } catch (...) {
        return 0;
    }
}

// Convolutions and linear layers compute in 16 bits until there have been as many calls to `leave` as to `enter`.
extern "C" void imgcalc_autocast_enter(int cuda, int float16) {
    const auto device = cuda ? at::kCUDA : at::kCPU;
    at::autocast::increment_nesting();
    at::autocast::set_autocast_dtype(device, float16 ? at::kHalf : at::kBFloat16);
    at::autocast::set_autocast_enabled(device, true);
}

extern "C" void imgcalc_autocast_leave(int cuda) {
    if (at::autocast::decrement_nesting() == 0) {
        at::autocast::clear_cache();
        at::autocast::set_autocast_enabled(cuda ? at::kCUDA : at::kCPU, false);
    }
}

// cuDNN's search for algorithms stays off, and its heuristics choose them.
extern "C" void imgcalc_set_deterministic(int on) { at::globalContext().setDeterministicAlgorithms(on != 0, false); }

// Free and total memory of the current GPU, in bytes; returns 0 if there is none.
extern "C" int imgcalc_device_memory(size_t *free_bytes, size_t *all_bytes) {
    const auto get = cuda_function<int(size_t *, size_t *)>("cudaMemGetInfo");
    return get != nullptr && get(free_bytes, all_bytes) == 0;
}

// Writes the PCI address of the first GPU; returns 0 if there is none.
extern "C" int imgcalc_device_bus(char *text, int length) {
    const auto get = cuda_function<int(char *, int, int)>("cudaDeviceGetPCIBusId");
    return get != nullptr && get(text, length, 0) == 0;
}

// Releases GPU memory cached from freed tensors back to the driver; returns 0 on failure.
extern "C" int imgcalc_free_unused() {
    try {
        c10::getDeviceAllocator(c10::kCUDA)->emptyCache();
        return 1;
    } catch (...) {
        return 0;
    }
}
