"""Training in PyTorch as its performance guide recommends: channels last, fused optimiser steps, images as tensors in
memory, and `torch.compile` for nets that are faster with it. Compiling is part of the warm-up."""

import copy
import json
import math
import time

import torch

import nets

DEVICE = torch.device("cuda" if torch.cuda.is_available() else "cpu")
# Maximum number of steps between two reads of the loss, as in our program. Each read waits for the device.
STEPS_UNSEEN_MAX = 16
# Seconds spent timing a net, both with and without compilation.
TRY = 1.0

# Each net is compiled for each image shape, and all compiled versions are kept.
torch._dynamo.config.recompile_limit = 64

settings = {"compile": True}
_nets = {}
_images = {}


def synchronize():
    if DEVICE.type == "cuda":
        torch.cuda.synchronize()


class Training:
    """A net with new weights and its optimiser. The learning rate follows half a cosine."""

    def __init__(self, net, shape, classes, hyper, steps):
        self.net, self.forward, weights = fastest(net, shape, classes, hyper)
        self.net.load_state_dict(weights)
        self.optimizer = nets.optimizer(self.net, hyper)
        self.rate, self.done, self.steps = hyper["learning_rate"], 0, steps
        self.losses = []

    def step(self, images, labels):
        for group in self.optimizer.param_groups:
            group["lr"] = self.rate * 0.5 * (1 + math.cos(math.pi * self.done / self.steps))
        self.losses.append(step(self.forward, self.optimizer, images, labels))
        self.done += 1
        if self.done % min(max(self.steps // 8, 1), STEPS_UNSEEN_MAX) == 0 or self.done == self.steps:
            # The speed of a diverged training is meaningless.
            assert math.isfinite(sum(loss.item() for loss in self.losses)), "the loss is not a number"
            self.losses.clear()


def step(forward, optimizer, images, labels):
    optimizer.zero_grad(set_to_none=True)
    loss = torch.nn.functional.cross_entropy(forward(images), labels)
    loss.backward()
    optimizer.step()
    return loss.detach()


def fastest(net, shape, classes, hyper):
    """Returns the net, its faster version for this shape (compiled or not), and its initial weights."""
    key = json.dumps([net, shape, classes, hyper["batch_size"]])
    if key not in _nets:
        built = nets.build(net, shape[0], classes).to(DEVICE, memory_format=torch.channels_last).train()
        weights = copy.deepcopy(built.state_dict())
        ways = [built, torch.compile(built, dynamic=False)] if settings["compile"] else [built]
        _nets[key] = built, min(ways, key=lambda way: seconds_per_step(way, built, shape, classes, hyper)), weights
    return _nets[key]


def seconds_per_step(forward, net, shape, classes, hyper):
    images, labels = images_of(shape, classes, hyper["batch_size"])
    optimizer = nets.optimizer(net, {**hyper, "learning_rate": 0.0})
    batch = images.permute(0, 3, 1, 2)
    for _ in range(3):
        step(forward, optimizer, batch, labels).item()
    steps, start = 0, time.perf_counter()
    while time.perf_counter() - start < TRY:
        step(forward, optimizer, batch, labels).item()
        steps += 1
    return (time.perf_counter() - start) / steps


def images_of(shape, classes, count):
    """Synthetic standardised images, channels last. The time an operation takes does not depend on the values."""
    key = (*shape, classes, count)
    if key not in _images:
        # Keeps only one set in memory.
        _images.clear()
        generator = torch.Generator().manual_seed(1)
        channels, height, width = shape
        images = torch.randn(count, height, width, channels, generator=generator).to(DEVICE)
        _images[key] = images, torch.randint(0, classes, (count,), generator=generator).to(DEVICE)
    return _images[key]


def resident(net, shape, classes, count, hyper):
    """Images per second over all epochs of a training. As in our program, the time for shuffling is excluded."""
    steps = count // hyper["batch_size"]
    training = Training(net, shape, classes, hyper, hyper["epochs"] * steps)
    images, labels = images_of(shape, classes, count)
    generator = torch.Generator().manual_seed(hyper["seed"])
    seconds = 0.0
    for _ in range(hyper["epochs"]):
        order = torch.randperm(count, generator=generator).to(DEVICE)
        synchronize()
        start = time.perf_counter()
        for batch in order.split(hyper["batch_size"]):
            training.step(images.index_select(0, batch).permute(0, 3, 1, 2), labels.index_select(0, batch))
        synchronize()
        seconds += time.perf_counter() - start
    return {"images_per_second": hyper["epochs"] * count / seconds}
