// How functions report errors to Rust, and how they find CUDA's.

#pragma once

#include <dlfcn.h>
#include <exception>
#include <string>

// CUDA's functions are looked up in this library and its dependencies, so nothing links to them.
inline void *cuda_library = nullptr;

template <typename F> F *cuda_function(const char *name) {
    return cuda_library ? reinterpret_cast<F *>(dlsym(cuda_library, name)) : nullptr;
}

// Returns the error message, which is valid until this thread's next call, or null on success.
template <typename F> const char *guarded(F work) {
    thread_local std::string reason;
    try {
        work();
        return nullptr;
    } catch (const std::exception &error) {
        reason = error.what();
        return reason.c_str();
    }
}
