"""Small pictures made from planes, for nets that were trained on pictures."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from ._imgcalc import DataError
from .image import AnyFormat, as_format

#: Mean and standard deviation of red, green and blue that torchvision's weights expect.
IMAGENET_MEAN, IMAGENET_STD = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)
#: Matrix that converts Y, Cb and Cr to red, green and blue (JFIF, BT.601).
RGB = np.array([[1, 0, 1.402], [1, -0.114 * 1.772 / 0.587, -0.299 * 1.402 / 0.587], [1, 1.772, 0]])


class Pictures:
    """Turns planes into small pictures of the same shape, which pretrained nets can read.

    >>> pictures = imgcalc.Pictures(ds.format)
    >>> logits = net(pictures(planes))               # planes as an int16 tensor on any device, or as a NumPy array

    A picture is the inverse transform of the coefficients, in RGB. Its pixels are scaled to 0..1 and normalised with
    `mean` and `std`, by default as torchvision's weights expect. The result consists of 32-bit floats. Workers do the same for
    trainings with `input = "picture"`.
    """

    def __init__(
        self,
        format: AnyFormat,
        *,
        mean: Sequence[float] = IMAGENET_MEAN,
        std: Sequence[float] = IMAGENET_STD,
    ) -> None:
        format = as_format(format)
        if format.is_mirrored:
            raise DataError(f"{format} keeps high frequencies, which do not make a picture; use its planes as they are")
        side = format.side
        factors = np.float32(format.factors()) / np.float32(format.quant)
        # Channels x 1 x side x 1 x side; `_inverse` undoes the first factor.
        self._factors = None if (factors == 1).all() else factors[:, None, :, None, :]
        frequency, pixel = np.arange(side)[:, None], np.arange(side)[None]
        waves = np.cos(np.pi * frequency * (2 * pixel + 1) / (2 * side)) * np.where(frequency == 0, 1, np.sqrt(2))
        # This matrix is applied to both rows and columns, so √q undoes the factor, and √(1 / block) preserves brightness.
        self._inverse = (waves * np.sqrt(format.quant / format.block)).astype(np.float32)
        self._mean, self._std = np.asarray(mean, float), np.asarray(std, float)

    def __call__(self, planes: Any) -> Any:
        """Converts planes (images x channels x rows x columns, or those of one image) to float32 of the same shape."""
        channels, rows, columns = planes.shape[-3:]
        mean, std = self._mean, self._std
        if channels != 3:
            mean, std = np.full(channels, mean.mean()), np.full(channels, std.mean())
        colours = (RGB if channels == 3 else np.eye(channels)) / (255 * std[:, None])
        offsets = ((128 / 255 - mean) / std)[:, None]
        if isinstance(planes, np.ndarray):
            values = planes.astype(np.float32)
            colours, offsets, inverse = colours.astype(np.float32), offsets.astype(np.float32), self._inverse
        else:
            values = planes.float()
            inverse, colours, offsets = (values.new_tensor(of) for of in (self._inverse, colours, offsets))
        side = inverse.shape[0]
        if self._factors is not None:
            factors = self._factors[:channels]
            factors = factors if isinstance(values, np.ndarray) else values.new_tensor(factors)
            values = values.reshape(-1, channels, rows // side, side, columns // side, side) * factors
        values = values.reshape(-1, side) @ inverse
        values = inverse.T @ values.reshape(-1, side, columns)
        values = colours @ values.reshape(-1, channels, rows * columns) + offsets
        return values.reshape(planes.shape)
