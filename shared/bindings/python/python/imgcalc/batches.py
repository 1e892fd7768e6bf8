"""Turns the native batches of :class:`Loader` into tensors: pictures on the CPU, or a few values for a GPU to make them from."""

from __future__ import annotations

import math
import threading
import weakref
from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt
import torch

from ._imgcalc import Batch, Format
from .pictures import RGB

#: The numbers that describe the augmentation of one image; `loader/batch.rs` lists them.
VIEW_NUMBERS = 14
#: Pictures start at a multiple of this many bytes, so that no vector store straddles two cache lines.
ALIGNMENT = 64


class CompactBatch(NamedTuple):
    """A batch as it travels to a GPU. :meth:`Loader.pictures` makes its pictures."""

    #: int32: the coefficients that are not zero, and the augmentation of each image.
    values: Any
    #: int64 labels, or a dictionary for each image if the dataset is for detection.
    labels: Any
    ids: Any


class Buffers:
    """Memory for batches. A buffer is used again once no tensor refers to it: new pages cost more than the pictures in them."""

    def __init__(self) -> None:
        self._free: list[npt.NDArray[np.uint8]] = []
        self._lock = threading.Lock()

    def take(self, count: int, dtype: type[Any]) -> npt.NDArray[Any]:
        """Returns `count` numbers."""
        length = np.dtype(dtype).itemsize * count + ALIGNMENT
        with self._lock:
            buffer = self._free.pop() if self._free else np.empty(0, np.uint8)
        if len(buffer) < length:
            # Compact batches differ in length.
            buffer = np.empty(length + (count if dtype is np.int32 else 0), np.uint8)
        # NumPy would make the buffer itself the base of every slice, and the array below could die before them.
        array: npt.NDArray[Any] = np.frombuffer(buffer.data, dtype, count, -buffer.ctypes.data % ALIGNMENT)
        weakref.finalize(array, self._free.append, buffer).atexit = False
        return array


def labels_of(batch: Batch, size: tuple[int, int]) -> Any:
    """Returns the labels, or the targets of a detector in torchvision's form."""
    objects = batch.objects()
    if objects is None:
        return torch.from_numpy(batch.labels())
    targets = []
    for boxes, labels, crowds, masks in objects:
        arrays: dict[str, Any] = {"boxes": boxes.reshape(-1, 4), "labels": labels, "iscrowd": np.array(crowds, bool)}
        if masks is not None:
            arrays["masks"] = masks.reshape(-1, *size)
        targets.append({name: torch.from_numpy(array) for name, array in arrays.items()})
    return targets


def moved(tensors: Any, device: torch.device) -> Any:
    """Copies a tensor, or the targets of a detector, to a device without waiting for it."""
    if isinstance(tensors, list):
        return [{name: moved(tensor, device) for name, tensor in target.items()} for target in tensors]
    if device.type == "cuda" and not tensors.is_cuda and not tensors.is_pinned():
        tensors = tensors.pin_memory()
    return tensors.to(device, non_blocking=device.type == "cuda")


class Painter:
    """Makes the pictures of compact batches on a device, with the same arithmetic as the native code. It never waits for the device."""

    def __init__(
        self,
        format: Format,
        planes: tuple[int, int, int],
        size: tuple[int, int],
        places: Sequence[int],
        normalisation: dict[str, list[float]],
        device: torch.device,
    ) -> None:
        self._planes, self._size, self._side, self._block = planes, size, format.side, format.block
        # The lowest bits of an entry choose one of these places in the planes, and the others are its value.
        self._places, self._bits = torch.tensor(places, device=device), (len(places) - 1).bit_length()
        channels, side = planes[0], format.side
        mean, std = (np.array(normalisation[name]) for name in ("mean", "std"))
        if channels == 1:
            mean, std = mean.mean(keepdims=True), std.mean(keepdims=True)
        pixel, frequency = np.arange(side)[:, None], np.arange(side)
        waves = np.cos(np.pi * frequency * (2 * pixel + 1) / (2 * side)) * np.sqrt(np.where(frequency, 2, 1) / format.block)
        constants = (
            waves,
            np.array(format.factors())[:channels, None, :, None, :],
            (RGB if channels == 3 else np.eye(1)) / (255 * std[:, None]),
            ((128 / 255 - mean) / std)[:, None, None],
        )
        self._waves, self._steps, self._colours, self._offsets = (
            torch.tensor(constant, dtype=torch.float32, device=device) for constant in constants
        )

    def __call__(self, values: Any, images: int, may_transpose: bool) -> Any:
        """`values` are those of a :class:`CompactBatch`, on the device."""
        counts, views, entries = values.split([images, images * VIEW_NUMBERS, len(values) - images * (1 + VIEW_NUMBERS)])
        views = views.view(torch.float32).view(images, VIEW_NUMBERS)
        contrast, chroma, brightness, transposed = views[:, :4].unbind(1)
        # A training loop may run under autocast, whose 16 bits are too few for coefficients.
        with torch.autocast(values.device.type, enabled=False):
            blocks = self._blocks(counts, entries) * self._steps
            constants = blocks[:, 0, :, 0, :, 0]
            addend = ((1 - contrast) * constants.mean((1, 2)) + brightness * self._block) / contrast
            constants += addend[:, None, None]
            planes = blocks.view(images, *self._planes)
            if may_transpose:
                planes = torch.where(transposed[:, None, None, None] > 0, planes.transpose(2, 3), planes)
            (down, rows), (across, columns) = (self._axis(axis, views[:, 4 + 5 * axis : 9 + 5 * axis]) for axis in (0, 1))
            levels = down[:, None] @ planes @ across.transpose(1, 2)[:, None]
            gains = torch.stack([contrast, contrast * chroma, contrast * chroma], 1)[:, None, : self._planes[0]]
            pictures = ((self._colours * gains) @ levels.flatten(2)).view_as(levels)
            return pictures.masked_fill_(rows[:, None, :, None] & columns[:, None, None, :], 0).add_(self._offsets)

    def _blocks(self, counts: Any, entries: Any) -> Any:
        """All coefficients: images x channels x rows of blocks x i x columns of blocks x j."""
        (channels, height, width), side = self._planes, self._side
        images = torch.arange(len(counts), device=entries.device)
        places = torch.repeat_interleave(images * math.prod(self._planes), counts.long(), output_size=len(entries))
        places += self._places.index_select(0, entries & ((1 << self._bits) - 1))
        blocks = torch.zeros(len(counts) * math.prod(self._planes), dtype=torch.float32, device=entries.device)
        return blocks.index_add_(0, places, (entries >> self._bits).float()).view(-1, channels, height // side, side, width // side, side)

    def _axis(self, axis: int, numbers: Any) -> tuple[Any, Any]:
        """For each image, the map from coefficients to pixels (result x stored), and which pixels are cut out."""
        start, length, flipped, cut_start, cut_end = numbers[:, :, None].unbind(1)
        stored, made = self._planes[1 + axis], self._size[axis]
        pixels = torch.arange(made, dtype=torch.float32, device=numbers.device)
        taps = torch.arange(stored, dtype=torch.float32, device=numbers.device)
        scale = length / made
        centres = (torch.where(flipped > 0, made - 1 - pixels, pixels) + 0.5) * scale - 0.5

        def weights(taps: Any) -> Any:
            near = 1 - (taps[:, None, :] - centres[:, :, None]).abs() / scale.clamp(min=1)[:, :, None]
            return near.clamp(min=0) * ((taps >= 0) & (taps < length))[:, None, :]

        scaling = weights(taps - start) / weights(taps.expand(len(start), -1)).sum(2, keepdim=True)
        matrix = (scaling.view(-1, self._side) @ self._waves).view(-1, made, stored)
        return matrix, (pixels >= cut_start) & (pixels < cut_end)


def transformed(pixels: Any, transform: Any, normalisation: dict[str, list[float]] | None) -> Any:
    """Applies a user's transform to each 8-bit image, and normalises the results."""
    pictures = torch.stack([transform(image) for image in pixels]) if len(pixels) else pixels
    if normalisation is None:
        return pictures
    if pictures.dtype == torch.uint8:
        pictures = pictures / 255
    elif pictures.min() < -0.5 or pictures.max() > 1.5:
        raise ValueError("the transform must return 8-bit pixels or floats from 0 to 1; leave Normalize to the loader's mean and std")
    mean, std = (torch.tensor(normalisation[name]).view(3, 1, 1) for name in ("mean", "std"))
    return pictures.sub_(mean).div_(std) if pictures.shape[1] == 3 else pictures.sub_(mean.mean()).div_(std.mean())
