// CUDA libraries that compute nothing, below the real onnxruntime-gpu. They log what it allocates, uploads and plans. Every output is zero.
//
// These are the functions that must do something. The set-up script adds all others that the runtime names, which only succeed.

#include "../driver.cpp"

#include <cstdint>
#include <cstring>
#include <driver_types.h>

namespace {

constexpr size_t MEMORY_BYTES = 40L << 30;
constexpr size_t ALIGNMENT = 256;

// Values of cuDNN's enums.
constexpr int CONVOLUTION_OPERATION = 10;
constexpr int TYPE_INT64 = 3;
constexpr int TYPE_INT32 = 23;
constexpr int ATTRIBUTE_HEURISTIC_RESULTS = 202;
constexpr int ATTRIBUTE_ENGINE_OF_CONFIGURATION = 300;

const std::vector<int> &visible = *new std::vector<int>(find_visible());
// The position among the visible GPUs.
thread_local int current = 0;

// Nothing frees it. The runtime's arenas ask rarely, and pages of a GPU are never touched.
int allocate(void **memory, size_t bytes) { return posix_memalign(memory, ALIGNMENT, bytes) ? cudaErrorMemoryAllocation : 0; }

} // namespace

extern "C" {

// ---- Devices ----

int cudaGetDeviceCount(int *count) { return *count = visible.size(), 0; }

int cudaGetDevice(int *position) { return *position = current, 0; }

int cudaSetDevice(int position) {
    if (static_cast<size_t>(position) >= visible.size()) return cudaErrorInvalidDevice;
    return current = position, 0;
}

int cudaGetDeviceProperties(cudaDeviceProp *gpu, int) {
    *gpu = {};
    strcpy(gpu->name, "Null");
    gpu->major = 8;
    gpu->warpSize = 32;
    gpu->multiProcessorCount = 108;
    gpu->maxThreadsPerBlock = 1024;
    gpu->maxThreadsPerMultiProcessor = 2048;
    gpu->totalGlobalMem = MEMORY_BYTES;
    gpu->sharedMemPerBlock = 48 << 10;
    for (int &blocks : gpu->maxGridSize) blocks = 65535;
    for (int &threads : gpu->maxThreadsDim) threads = 1024;
    return 0;
}

// Its name in CUDA 12.
int cudaGetDeviceProperties_v2(cudaDeviceProp *gpu, int position) { return cudaGetDeviceProperties(gpu, position); }

int cudaDeviceGetAttribute(int *value, cudaDeviceAttr attribute, int) {
    return *value = attribute == cudaDevAttrComputeCapabilityMajor ? 8 : attribute == cudaDevAttrComputeCapabilityMinor ? 0 : 1024, 0;
}

int cudaRuntimeGetVersion(int *version) { return *version = 1000 * CUDA_MAJOR, 0; }

int cudaDriverGetVersion(int *version) { return cuDriverGetVersion(version); }

int cudaStreamIsCapturing(void *, int *status) { return *status = cudaStreamCaptureStatusNone, 0; }

const char *cudaGetErrorString(int) { return "an error of the null libraries"; }

const char *cudaGetErrorName(int error) { return cudaGetErrorString(error); }

// ---- Memory ----

int cudaMemGetInfo(size_t *available, size_t *total) { return *available = *total = MEMORY_BYTES, 0; }

int cudaMalloc(void **memory, size_t bytes) {
    note("allocate device=%d bytes=%zu", visible[current], bytes);
    return allocate(memory, bytes);
}

int cudaMallocHost(void **memory, size_t bytes) { return allocate(memory, bytes); }

int cudaHostAlloc(void **memory, size_t bytes, unsigned) { return allocate(memory, bytes); }

int cudaMemcpy(void *to, const void *, size_t bytes, cudaMemcpyKind kind) {
    if (kind == cudaMemcpyHostToDevice) note("upload device=%d bytes=%zu", visible[current], bytes);
    if (kind == cudaMemcpyDeviceToHost) memset(to, 0, bytes);
    return 0;
}

int cudaMemcpyAsync(void *to, const void *from, size_t bytes, cudaMemcpyKind kind, void *) { return cudaMemcpy(to, from, bytes, kind); }

// ---- cuDNN ----

size_t cudnnGetVersion() { return 91900; }

const char *cudnnGetErrorString(int error) { return cudaGetErrorString(error); }

void cudnnGetLastErrorString(char *text, size_t) { *text = 0; }

// Each plan starts with a new description of the operation.
int cudnnBackendCreateDescriptor(int type, void **descriptor) {
    if (type == CONVOLUTION_OPERATION) note("plan device=%d", visible[current]);
    return allocate(descriptor, 1);
}

int cudnnBackendDestroyDescriptor(void *descriptor) { return free(descriptor), 0; }

int cudnnBackendExecute(void *, void *, void *) { return note("convolution device=%d", visible[current]), 0; }

// Every convolution has one engine, which has no notes and needs no workspace.
int cudnnBackendGetAttribute(void *, int attribute, int type, int64_t wanted, int64_t *count, void *values) {
    if (count) *count = attribute == ATTRIBUTE_HEURISTIC_RESULTS || attribute == ATTRIBUTE_ENGINE_OF_CONFIGURATION || type == TYPE_INT64;
    if (type == TYPE_INT64 && wanted && values) *static_cast<int64_t *>(values) = 0;
    if (type == TYPE_INT32 && wanted && values) *static_cast<int32_t *>(values) = 0;
    return 0;
}
}
