// A stand-in for libcuda.so.1, NVIDIA's driver, with the few functions that describe the GPUs.

#include "settings.h"

#include <cstdio>

constexpr int NO_DEVICE = 100;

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
}
