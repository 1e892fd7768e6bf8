// The part of ONNX Runtime's C API that the simulated GPUs need. The API is a table of functions to which releases only append, and
// its wheels have no headers.

#pragma once

#include <cstddef>
#include <cstdint>

namespace {

// An object of the runtime. As a result it is an error, or null.
using Handle = void *;
using Names = const char *const *;

// Position in the table, and the arguments.
template <size_t POSITION, class... Arguments> struct Function {
    using Pointer = Handle (*)(Arguments...);
    static constexpr size_t position = POSITION;
};

using CreateStatus = Function<0, int, const char *>;
using CreateSessionFromArray = Function<8, Handle, const char *, size_t, Handle, Handle *>;
using Run = Function<9, Handle, Handle, Names, const Handle *, size_t, Names, size_t, Handle *>;
using CloneSessionOptions = Function<12, Handle, Handle *>;
using SetIntraOpNumThreads = Function<24, Handle, int>;
using CreateTensorAsOrtValue = Function<48, Handle, const int64_t *, size_t, int, Handle *>;
using GetTensorMutableData = Function<51, Handle, void **>;
using GetTensorElementType = Function<60, Handle, int *>;
using GetDimensionsCount = Function<61, Handle, size_t *>;
using GetDimensions = Function<62, Handle, int64_t *, size_t>;
using GetTensorTypeAndShape = Function<65, Handle, Handle *>;
using CreateMemoryInfo = Function<68, const char *, int, int, int, Handle *>;
using GetAllocatorWithDefaultOptions = Function<78, Handle *>;
using ReleaseSession = Function<95, Handle>;
using ReleaseTensorTypeAndShapeInfo = Function<99, Handle>;
using ReleaseSessionOptions = Function<100, Handle>;
using GetAvailableProviders = Function<125, Names *, int *>;
using ReleaseAvailableProviders = Function<126, Names, int>;
using AddSessionConfigEntry = Function<130, Handle, const char *, const char *>;
using RunWithBinding = Function<133, Handle, Handle, Handle>;
using CreateSessionWithPrepackedWeights = Function<169, Handle, const char *, size_t, Handle, Handle, Handle *>;
using AppendCudaProvider = Function<204, Handle, const int *>;
using CreateCudaOptions = Function<205, int **>;
using UpdateCudaOptions = Function<206, int *, Names, Names, size_t>;
using ReleaseCudaOptions = Function<208, int *>;
using GetTensorSizeInBytes = Function<318, Handle, size_t *>;

// The number of functions that are passed on. The pinned release has at least so many.
constexpr size_t FUNCTIONS = 415;

// Values of OrtErrorCode.
constexpr int FAIL = 1;
constexpr int RUNTIME_EXCEPTION = 6;

struct ApiBase {
    void *const *(*api)(uint32_t version);
    const char *(*version)();
};

void *const *real_table;

// Calls the real runtime.
template <class F, class... Arguments> Handle real(Arguments... arguments) {
    return reinterpret_cast<typename F::Pointer>(real_table[F::position])(arguments...);
}

} // namespace
