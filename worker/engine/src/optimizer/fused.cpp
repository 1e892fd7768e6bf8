// libtorch's fused optimiser steps over many tensors, which tch does not expose. They take the gradients as
// the backward pass left them; removing them afterwards is faster than setting them to zero.

#include "../native.h"

#include <ATen/core/Tensor.h>
#include <ATen/ops/_amp_foreach_non_finite_check_and_unscale.h>
#include <ATen/ops/_amp_update_scale.h>
#include <ATen/ops/_foreach_copy.h>
#include <ATen/ops/_foreach_norm.h>
#include <ATen/ops/_fused_adamw.h>
#include <ATen/ops/_fused_sgd.h>
#include <ATen/ops/full.h>
#include <ATen/ops/norm.h>
#include <ATen/ops/stack.h>
#include <cstddef>
#include <vector>

namespace {

using Tensors = std::vector<at::Tensor>;

// The leaves that have a gradient, and their indices in each list.
struct Reached {
    Tensors leaves, gradients;
    std::vector<size_t> places;

    Reached(at::Tensor *const *all, size_t count) {
        for (size_t place = 0; place < count; ++place) {
            const at::Tensor &gradient = all[place]->grad();
            if (gradient.defined()) {
                leaves.push_back(*all[place]);
                gradients.push_back(gradient);
                places.push_back(place);
            }
        }
    }

    Tensors of(at::Tensor *const *all) const {
        Tensors subset;
        for (const size_t place : places) subset.push_back(*all[place]);
        return subset;
    }
};

std::optional<at::Tensor> optional(const at::Tensor *tensor) {
    return tensor ? std::optional(*tensor) : std::nullopt;
}

} // namespace

extern "C" const char *imgcalc_forget_gradients(at::Tensor *const *leaves, size_t count) {
    return guarded([&] {
        for (size_t place = 0; place < count; ++place) leaves[place]->mutable_grad().reset();
    });
}

// Sets `norm` to the Euclidean norm of all gradients. Without gradients, it stays as it is.
extern "C" const char *imgcalc_gradient_norm(at::Tensor *const *leaves, size_t count, at::Tensor *norm) {
    return guarded([&] {
        const Reached reached(leaves, count);
        if (!reached.gradients.empty()) *norm = at::norm(at::stack(at::_foreach_norm(reached.gradients)));
    });
}

// Scales all gradients down if their Euclidean norm is above `most`. It does not wait for the device.
extern "C" const char *imgcalc_clip_gradients(at::Tensor *const *leaves, size_t count, double most) {
    return guarded([&] {
        const Reached reached(leaves, count);
        if (reached.gradients.empty()) return;
        const at::Tensor norm = at::norm(at::stack(at::_foreach_norm(reached.gradients)));
        at::_foreach_mul_(reached.gradients, most / norm.clamp_min(most));
    });
}

// Divides the gradients by `scale`, and sets `overflow` to whether any is not finite. Then halves the scale if so, or doubles it after
// `interval` steps without an overflow, which `good_steps` counts. It does not wait for the device.
extern "C" const char *imgcalc_unscale_gradients(at::Tensor *const *leaves, size_t count, at::Tensor *scale,
                                                 at::Tensor *good_steps, at::Tensor *overflow, int64_t interval) {
    return guarded([&] {
        const Reached reached(leaves, count);
        overflow->zero_();
        if (reached.gradients.empty()) return;
        at::_amp_foreach_non_finite_check_and_unscale_(reached.gradients, *overflow, scale->reciprocal());
        at::_amp_update_scale_(*scale, *good_steps, *overflow, 2.0, 0.5, interval);
    });
}

extern "C" const char *imgcalc_copy_each(at::Tensor *const *to, at::Tensor *const *from, size_t count) {
    return guarded([&] {
        Tensors targets, sources;
        for (size_t place = 0; place < count; ++place) {
            targets.push_back(*to[place]);
            sources.push_back(*from[place]);
        }
        at::_foreach_copy_(targets, sources);
    });
}

// Both steps change nothing if `overflow` is given and holds 1. If `schedule` is given, the learning rate and the step's number are
// read from it, on the device.
extern "C" const char *imgcalc_sgd(at::Tensor *const *leaves, at::Tensor *const *momenta, size_t count,
                                   double weight_decay, double momentum, double learning_rate,
                                   const at::Tensor *schedule, const at::Tensor *overflow) {
    return guarded([&] {
        Reached reached(leaves, count);
        // libtorch refuses a state if there is no momentum.
        Tensors states = momentum == 0.0 ? Tensors() : reached.of(momenta);
        const auto step = [&](const auto &rate) {
            at::_fused_sgd_(reached.leaves, reached.gradients, states, weight_decay, momentum, rate,
                            /*dampening=*/0.0, /*nesterov=*/false, /*maximize=*/false, /*is_first_step=*/false,
                            /*grad_scale=*/std::nullopt, optional(overflow));
        };
        schedule ? step(schedule->select(0, 0)) : step(learning_rate);
    });
}

extern "C" const char *imgcalc_adamw(at::Tensor *const *leaves, at::Tensor *const *first,
                                     at::Tensor *const *second, size_t count, double number,
                                     double weight_decay, double first_decay, double second_decay,
                                     double epsilon, double learning_rate, const at::Tensor *schedule,
                                     const at::Tensor *overflow) {
    return guarded([&] {
        Reached reached(leaves, count);
        if (reached.leaves.empty()) return;
        Tensors firsts = reached.of(first), seconds = reached.of(second);
        const Tensors steps(reached.leaves.size(),
                            schedule ? schedule->select(0, 1) : at::full({}, number, reached.leaves.front().options()));
        const auto step = [&](const auto &rate) {
            at::_fused_adamw_(reached.leaves, reached.gradients, firsts, seconds, {}, steps, rate,
                              first_decay, second_decay, weight_decay, epsilon, /*amsgrad=*/false,
                              /*maximize=*/false, /*grad_scale=*/std::nullopt, optional(overflow));
        };
        schedule ? step(schedule->select(0, 0)) : step(learning_rate);
    });
}
