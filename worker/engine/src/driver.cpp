// NVIDIA's driver, asked directly. That works without CUDA's libraries, and takes no memory on a GPU.

#include "native.h"

#include <dlfcn.h>
#include <stdexcept>
#include <string>

namespace driver {

void *library() {
    void *const found = dlopen("libcuda.so.1", RTLD_NOW);
    if (found == nullptr) throw std::runtime_error(dlerror());
    return found;
}

template <typename... Arguments> void call(const char *name, Arguments... arguments) {
    const auto function = reinterpret_cast<int (*)(Arguments...)>(dlsym(library(), name));
    if (function == nullptr) throw std::runtime_error(std::string("libcuda.so.1 has no function ") + name);
    const int result = function(arguments...);
    if (result == 0) return;
    const char *text = nullptr;
    const auto explain = reinterpret_cast<int (*)(int, const char **)>(dlsym(library(), "cuGetErrorString"));
    if (explain != nullptr) explain(result, &text);
    throw std::runtime_error(std::string(name) + " failed with error " + std::to_string(result) + ", " + (text ? text : "unknown"));
}

} // namespace driver

// `version` is the newest CUDA that the driver supports, such as 13000 for 13.0.
extern "C" const char *imgcalc_driver_open(int *version, int *gpus) {
    return guarded([&] {
        driver::call("cuDriverGetVersion", version);
        driver::call("cuInit", 0u);
        driver::call("cuDeviceGetCount", gpus);
    });
}

// `numbers` receives the count of multiprocessors, and the two parts of the compute capability.
extern "C" const char *imgcalc_driver_gpu(int position, char *name, int length, int *numbers) {
    return guarded([&] {
        int gpu = 0;
        driver::call("cuDeviceGet", &gpu, position);
        driver::call("cuDeviceGetName", name, length, gpu);
        // Values of CUdevice_attribute.
        for (const int attribute : {16, 75, 76}) driver::call("cuDeviceGetAttribute", numbers++, attribute, gpu);
    });
}
