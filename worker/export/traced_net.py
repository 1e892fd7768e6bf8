"""Turns a net from the Hub into a TorchScript file for workers.

Few of these nets can be scripted, so they are traced: once in training and once in evaluation, with the same parameters. A scripted
`forward` chooses between the two. A trace follows only one path through the net's code, so it is compared with the net at other
sizes, and refuses those at which the two differ.
"""

import json
import sys
from collections.abc import Iterable

import export_net
import torch
from hub_nets import HubNet
from net_sources import Refused

# Version 2 lets workers resize the head.
VERSION = 2
# The largest difference between the logits of the trace and of the net, as a share of the largest logit.
TOLERANCE = 1e-4
# Nets without batch normalisation, such as ViT and ConvNeXt, forget what they have learned at the usual rate.
GENTLE_LEARNING_RATE = 5e-5
# DINOv2 does so even at that rate. It is known by its LayerScale modules, in timm as in transformers.
GENTLEST_LEARNING_RATE = 1e-5


class Passes(torch.nn.Module):  # type: ignore[misc]
    def __init__(self, net: HubNet) -> None:
        super().__init__()
        self.model = net.module
        self.source = net

    def in_training(self, pictures: torch.Tensor) -> torch.Tensor:
        return self.logits(pictures, training=True)

    def in_evaluation(self, pictures: torch.Tensor) -> torch.Tensor:
        return self.logits(pictures, training=False)

    def logits(self, pictures: torch.Tensor, training: bool) -> torch.Tensor:
        # Some nets adjust their settings to a picture, which must not affect the next one.
        settings = {part: vars(part).copy() for part in self.model.train(training).modules()}
        try:
            return self.source.logits(pictures)
        finally:
            for part, earlier in settings.items():
                vars(part).update(earlier)


class Traced(torch.nn.Module):  # type: ignore[misc]
    def __init__(self, passes: torch.jit.ScriptModule, channels: int, sides: list[int], only_squares: bool, interleaves: bool) -> None:
        super().__init__()
        self.net = passes
        self.channels = channels
        self.sides = sides
        self.only_squares = only_squares
        self.interleaves = interleaves

    def forward(self, pictures: torch.Tensor) -> torch.Tensor:
        height, width = pictures.size(2), pictures.size(3)
        if height not in self.sides or width not in self.sides:
            raise ValueError("the net does not take pictures of this size")
        if self.only_squares and height != width:
            raise ValueError("the net takes only square pictures")
        pictures = pictures.expand(-1, self.channels, -1, -1)
        if self.interleaves:
            pictures = pictures.contiguous(memory_format=torch.channels_last)
        if self.training:
            return self.net.in_training(pictures)
        return self.net.in_evaluation(pictures)


def converted(net: HubNet, side_max: int) -> bytes:
    """The file for a net, which is changed in place. It takes sides of up to `side_max` pixels."""
    export_net.prepare(net.module)
    passes = Passes(net)
    # At the size that a net was trained on, its code may skip resizing the position embeddings.
    unit = net.patch if net.patch > 8 else 32
    shapes = [(2 * unit, 3 * unit), (7 * unit, 7 * unit), (4 * unit, 2 * unit), (5 * net.patch + unit, 3 * net.patch + unit)]
    sides = list(range(net.patch, side_max + 1, net.patch))
    trace = traced(passes, shapes[0]) if all(logits_of(passes, net, shape) is not None for shape in shapes) else None
    only_squares = trace is None or not all(agree(passes, trace, shape) for shape in shapes)
    if only_squares:
        trace = traced(passes, (net.side, net.side))
        sides = [side for side in sides if agree(passes, trace, (side, side))]
        print("this net's code depends on the size of the picture, so it takes only some square sizes", file=sys.stderr)
    if not sides:
        raise Refused(f"it takes no side of up to {side_max} pixels; it was trained on {net.side}, so try --side-max {net.side}")

    has_batch_norm = any(isinstance(part, torch.nn.BatchNorm2d) for part in net.module.modules())
    # Convolutions are faster with channels last, but a view of such a tensor may fail.
    interleaves = has_batch_norm and trace is not None and not trace.in_training.graph.findAllNodes("aten::view")
    script = torch.jit.script(Traced(trace, net.channels, sides, only_squares, interleaves))
    head = {id(parameter) for layer in net.head for parameter in layer.parameters()}
    names = [f"net.{name}" for name, parameter in passes.named_parameters() if id(parameter) in head]
    script.define(f"def imgcalc_export(self) -> int:\n    return {VERSION}\n")
    if names and net.channels == 3:
        script.define(f"def imgcalc_head(self) -> str:\n    return {' '.join(names)!r}\n")
        if net.classes:
            # Hexadecimal digits keep a name from being read as code.
            script.define(f"def imgcalc_classes(self) -> str:\n    return {json.dumps(net.classes).encode().hex()!r}\n")
    if not has_batch_norm:
        is_scaled = any(type(part).__name__.endswith("LayerScale") for part in net.module.modules())
        rate = GENTLEST_LEARNING_RATE if is_scaled else GENTLE_LEARNING_RATE
        script.define(f"def imgcalc_learning_rate(self) -> float:\n    return {rate}\n")
    return bytes(export_net.without_paths(export_net.saved(export_net.with_normalisation(script, net.normalisation))))


def traced(passes: Passes, shape: tuple[int, int]) -> torch.jit.ScriptModule:
    statistics = {parameter: parameter.clone() for parameter in passes.parameters() if not parameter.requires_grad}
    examples = dict.fromkeys(["in_training", "in_evaluation"], torch.randn(2, passes.source.channels, *shape))
    trace = torch.jit.trace_module(passes, examples, check_trace=False)
    # Tracing the training has moved the running statistics towards those of noise.
    for parameter, value in statistics.items():
        parameter.copy_(value)
    follow_device(getattr(trace, name).graph for name in examples)
    return trace


def follow_device(graphs: Iterable[torch.Graph]) -> None:
    """A trace records the device of every new tensor as a constant. This puts the device of the pictures in its place.

    It also records numbers as tensors. Those would be loaded onto a GPU, and every size that is computed from them would wait for it.
    """
    for graph in graphs:
        torch._C._jit_pass_inline(graph)
        _, pictures = graph.inputs()
        device = graph.prependNode(graph.create("prim::device", [pictures])).output().setType(torch.DeviceObjType.get())
        for constant in graph.findAllNodes("prim::Constant"):
            if constant.output().type() == device.type():
                constant.output().replaceAllUsesWith(device)
            value = constant.t("value") if isinstance(constant.output().type(), torch.TensorType) else None
            if value is not None and value.dim() == 0 and value.dtype in (torch.int64, torch.float64):
                with graph.insert_point_guard(constant):
                    number = graph.insertNode(graph.create("prim::NumToTensor", [graph.insertConstant(value.item())]))
                constant.output().replaceAllUsesWith(number.output())
        torch._C._jit_pass_dce(graph)


def logits_of(passes: torch.nn.Module, net: HubNet, shape: tuple[int, int]) -> torch.Tensor | None:
    """The logits for some noise; `None` if pictures of this shape are refused."""
    pictures = torch.randn(1, net.channels, *shape, generator=torch.Generator().manual_seed(0))
    try:
        with torch.no_grad(), torch.jit.optimized_execution(False):
            return passes.in_evaluation(pictures)
    except (AssertionError, RuntimeError, ValueError):
        return None


def agree(passes: Passes, trace: torch.jit.ScriptModule, shape: tuple[int, int]) -> bool:
    found = logits_of(trace, passes.source, shape)
    expected = None if found is None else logits_of(passes, passes.source, shape)
    return expected is not None and bool((found - expected).abs().max() <= TOLERANCE * expected.abs().max())
