// The settings that all these libraries read from the environment, and their log.

#pragma once

#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <sstream>
#include <string>
#include <unistd.h>
#include <vector>

namespace {

std::string setting(const char *name, const char *otherwise = "") { return getenv(name) ? getenv(name) : otherwise; }

std::vector<int> numbers(const std::string &text) {
    std::vector<int> all;
    std::stringstream stream(text);
    for (std::string part; std::getline(stream, part, ',');) all.push_back(atoi(part.c_str()));
    return all;
}

// The machine's number for each GPU that this process sees.
[[maybe_unused]] std::vector<int> find_visible() {
    const int gpus = std::stoi(setting("STANDIN_GPUS", "1"));
    std::vector<int> all;
    if (!getenv("CUDA_VISIBLE_DEVICES"))
        for (int gpu = 0; gpu < gpus; ++gpu) all.push_back(gpu);
    for (int gpu : numbers(setting("CUDA_VISIBLE_DEVICES"))) {
        if (gpu < 0 || gpu >= gpus) break;
        all.push_back(gpu);
    }
    return all;
}

// The major number of the compute capability.
[[maybe_unused]] int capability() { return std::stoi(setting("STANDIN_CAPABILITY", "7")); }

// Adds a line to this process's file in the folder STANDIN_LOG.
__attribute__((unused, format(printf, 1, 2))) void note(const char *format, ...) {
    static const int file = !getenv("STANDIN_LOG") ? -1
        : open((setting("STANDIN_LOG") + "/" + std::to_string(getpid()) + ".log").c_str(),
               O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    if (file < 0) return;
    va_list arguments;
    va_start(arguments, format);
    vdprintf(file, (std::string(format) + "\n").c_str(), arguments);
    va_end(arguments);
}

} // namespace
