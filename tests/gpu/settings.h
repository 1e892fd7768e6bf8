// The settings that both libraries read from the environment.

#pragma once

#include <cstdlib>
#include <sstream>
#include <string>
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
std::vector<int> find_visible() {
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

} // namespace
