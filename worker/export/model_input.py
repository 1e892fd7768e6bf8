"""ONNX nodes that make a format's values, or a smaller picture, of a model's input."""

from typing import Any

import numpy as np
import onnx
from graphs import Builder
from onnx import TensorProto

# The other inputs that shared/infer/src/model.rs knows.
MASK = "pixel_mask"
SIZES = "orig_target_sizes"
# The same as in shared/src/model/students.rs.
STRIDE = 32
LUMA = np.array([0.299, 0.587, 0.114])
YCBCR = np.array([LUMA, ([0, 0, 1] - LUMA) / (2 - 2 * LUMA[2]), ([1, 0, 0] - LUMA) / (2 - 2 * LUMA[0])])
# The mean of a grey block is often an exact tie. This many levels exceed the error of float32, so ties go away from zero.
TIE_MARGIN = 2**-14


def sides(size: dict[str, int]) -> list[int]:
    return [size["height"], size["width"]]


def picked(add: Builder, x: str, axis: int, count: int) -> str:
    """`Picture::picked` of shared/codec/src/resample.rs, along one axis."""
    centres = add("Mul", 2 * np.arange(count) + 1, add("Shape", x, start=axis, end=axis + 1))
    return add("Gather", x, add("Div", centres, 2 * count), axis=axis)


class ModelInput:
    """`settings` is a `Model` of shared/src/model.rs."""

    def __init__(self, graph: onnx.GraphProto, settings: dict[str, Any]) -> None:
        self.settings = settings
        self.shapes = {value.name: [max(side.dim_value, 0) for side in value.type.tensor_type.shape.dim] for value in graph.input}
        (image,) = (value for value in graph.input if value.name not in (MASK, SIZES))
        self.name: str = image.name
        self.element: int = image.type.tensor_type.elem_type
        shape = self.shapes[self.name]
        self.has_batch = len(shape) == 4
        self.takes_any_batch = self.has_batch and not shape[0]
        self.is_interleaved = shape[-3] not in (1, 3) and shape[-1] in (1, 3)
        self.height_axis = len(shape) - 2 - self.is_interleaved

    def size(self, add: Builder) -> str:
        return add("Shape", self.name, start=self.height_axis, end=self.height_axis + 2)

    def has_usual_size(self, add: Builder) -> str:
        equal = add("Equal", self.size(add), sides(self.settings.get("padded") or self.settings["size"]))
        return add("And", add("Gather", equal, 0), add("Gather", equal, 1))

    def planes(self, add: Builder, images: str, keep: int, cascade: dict[str, Any]) -> str:
        """Section 1 of shared/codec/FORMAT.md. All steps before the rounding are linear, so the one that drops most goes first."""
        block = cascade["block"]
        channels = self.settings["channels"]
        height, width = sides(self.settings["size"])
        mean, std = (np.array(self.settings[name][:channels], float) for name in ("mean", "std"))
        x = images if self.element == TensorProto.FLOAT else add("Cast", images, to=TensorProto.FLOAT)
        if self.settings.get("padded"):
            x = add("Slice", x, [0, 0], [height, width], [1, 2] if self.is_interleaved else [2, 3])
        if self.element == TensorProto.FLOAT16:
            # Rounding to levels removes the error of this type.
            shape = [-1] if self.is_interleaved else [-1, 1, 1]
            x = add("Round", add("Add", add("Mul", x, std.reshape(shape)), mean.reshape(shape)))
            mean = np.zeros(channels)
            std = np.ones(channels)

        dct = np.sqrt(2 / block) * np.cos(np.outer(np.arange(keep), np.arange(block) + 0.5) * np.pi / block)
        dct[0] /= np.sqrt(2)
        whole = self.settings.get("whole")
        height, width = sides(whole or self.settings["size"])
        rows = height // block * keep
        columns = width // block * keep
        down = 2 - self.is_interleaved
        own_width = add("Shape", x, start=down + 1, end=down + 2) if whole else add.constant([width])
        if whole:
            x = picked(add, x, down, height)
        line = add("Mul", own_width, channels if self.is_interleaved else 1)
        x = add("MatMul", dct, add("Reshape", x, add("Concat", [-1, block], line, axis=0)))
        if self.is_interleaved:
            x = add("Transpose", add("Reshape", x, add("Concat", [-1, rows], own_width, [channels], axis=0)), perm=[0, 3, 1, 2])
        if whole:
            x = picked(add, x, 2 + self.is_interleaved, width)
        x = add("MatMul", add("Reshape", x, [-1, block]), dct.T)

        colours = np.eye(1) if channels == 1 else YCBCR[:, ::-1] if self.settings["bgr"] else YCBCR
        is_mean = np.outer(np.arange(rows) % keep == 0, np.arange(columns) % keep == 0).ravel()
        x = add("MatMul", colours * std, add("Reshape", x, [-1, channels, rows * columns]))
        x = add("Add", x, np.outer(block * (colours @ mean - [128, 0, 0][:channels]), is_mean))

        factor = cascade["factor"]
        offsets = 0.5 + np.where(is_mean, factor // 2 + block * TIE_MARGIN, (100 - cascade["dead_zone"]) * factor // 200)
        x = add("Div", add("Add", x, add("Mul", add("Sign", x), offsets)), float(factor))
        # The cast rounds towards zero.
        return add("Cast", add("Reshape", x, [-1, channels, rows, columns]), to=TensorProto.INT16)

    def shrunk(self, add: Builder, inputs: dict[str, str]) -> dict[str, str]:
        """The inputs at the size of `Model::shrunk`."""
        percent = self.settings.get("rules", {}).get("shrink")
        if not percent:
            return inputs
        if self.settings.get("padded") or any(self.shapes[self.name][self.height_axis :][:2]):
            raise ValueError("the model's input is padded or has a fixed size, so it cannot be made smaller")
        own = self.size(add)
        strides = add("Div", add("Add", add("Mul", own, percent), 50 * STRIDE), 100 * STRIDE)
        size = add("Min", own, add("Mul", add("Max", strides, 1), STRIDE))

        def resized(name: str, has_batch: bool, is_interleaved: bool, mode: str) -> str:
            x = add("Cast", inputs[name], to=TensorProto.FLOAT)
            x = x if has_batch else add("Unsqueeze", x, [0])
            axis = 2 - is_interleaved
            shape = add("Concat", add("Shape", x, end=axis), size, add("Shape", x, start=axis + 2), axis=0)
            x = add("Resize", x, "", "", shape, mode=mode)
            return x if has_batch else add("Squeeze", x, [0])

        image = resized(self.name, self.has_batch, self.is_interleaved, "linear")
        if self.element in (TensorProto.UINT8, TensorProto.INT8, TensorProto.INT32):
            image = add("Floor", add("Add", image, 0.5))
        smaller = {self.name: add("Cast", image, to=self.element)}
        if MASK in inputs and not any(self.shapes[MASK][1:]):
            smaller[MASK] = add("Cast", resized(MASK, False, False, "nearest"), to=TensorProto.INT64)
        return inputs | smaller
