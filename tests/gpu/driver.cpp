// A stand-in for libcuda.so.1, NVIDIA's driver, with the functions that describe the GPUs and those that upload a batch.

#include "settings.h"

#include <cstdio>
#include <cstring>

constexpr int OUT_OF_MEMORY = 2;
constexpr int NO_DEVICE = 100;
constexpr int INVALID_CONTEXT = 201;

// A context is the position of its GPU, plus one.
static thread_local size_t context = 0;

static int allocate_in_context(const char *what, void **memory, size_t bytes) {
    if (!context) return INVALID_CONTEXT;
    note("%s device=%d bytes=%zu", what, find_visible().at(context - 1), bytes);
    return posix_memalign(memory, 256, bytes) ? OUT_OF_MEMORY : 0;
}

extern "C" {

int cuInit(unsigned) { return find_visible().empty() ? NO_DEVICE : 0; }

int cuGetErrorString(int, const char **text) { return *text = "no CUDA-capable device is detected", 0; }

int cuDriverGetVersion(int *version) { return *version = std::stoi(setting("STANDIN_DRIVER", "13000")), 0; }

int cuDeviceGetCount(int *count) { return *count = find_visible().size(), 0; }

int cuDeviceGet(int *gpu, int position) { return *gpu = position, 0; }

int cuDeviceGetName(char *name, int length, int) {
    return snprintf(name, length, "%s", setting("STANDIN_MODEL", "Stand-in").c_str()), 0;
}

// 8 multiprocessors, and the major number of the compute capability.
int cuDeviceGetAttribute(int *value, int attribute, int) { return *value = attribute == 16 ? 8 : attribute == 75 ? capability() : 0, 0; }

int cuDevicePrimaryCtxRetain(size_t *retained, int gpu) { return *retained = gpu + 1, 0; }

int cuCtxPushCurrent_v2(size_t pushed) { return context = pushed, 0; }

int cuCtxPopCurrent_v2(size_t *) { return context = 0, 0; }

int cuMemHostAlloc(void **memory, size_t bytes, unsigned) { return allocate_in_context("pin", memory, bytes); }

int cuMemAlloc_v2(void **memory, size_t bytes) { return allocate_in_context("reserve", memory, bytes); }

int cuMemFreeHost(void *memory) { return free(memory), 0; }

int cuMemFree_v2(void *memory) { return free(memory), 0; }

int cuStreamCreate(size_t *stream, unsigned) { return *stream = context, context ? 0 : INVALID_CONTEXT; }

int cuMemcpyHtoDAsync_v2(void *to, const void *from, size_t bytes, size_t stream) {
    if (!context || stream != context) return INVALID_CONTEXT;
    note("stage device=%d bytes=%zu", find_visible().at(context - 1), bytes);
    return memcpy(to, from, bytes), 0;
}

int cuStreamSynchronize(size_t) { return 0; }
}
