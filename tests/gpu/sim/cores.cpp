// With this library in LD_PRELOAD, a process seems to have SIM_CORES cores.

#include "../settings.h"

#include <sched.h>

extern "C" int sched_getaffinity(pid_t, size_t bytes, cpu_set_t *cores) noexcept {
    CPU_ZERO_S(bytes, cores);
    for (int core = std::stoi(setting("SIM_CORES", "1")); core-- > 0;) CPU_SET_S(core, bytes, cores);
    return 0;
}
