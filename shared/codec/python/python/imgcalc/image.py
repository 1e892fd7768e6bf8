"""Single images: the `.ic` files of deployed applications."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from . import _imgcalc
from ._imgcalc import Format


class Image(NamedTuple):
    """The decoded contents of an `.ic` file."""

    #: int16, channels x rows x columns. The image is padded to whole blocks.
    planes: npt.NDArray[np.int16]
    format: Format
    #: Number of rows and columns of the image before padding.
    size: tuple[int, int]


def decode(data: Any) -> Image:
    """Decodes an `.ic` file, given as `bytes` or any other object that supports the buffer protocol, to planes.

    The values are the same as in a dataset: int16, channels x rows x columns.
    Raises :class:`DataError` if the data is damaged or is not an `.ic` file.
    """
    return Image(*_imgcalc.decode(_bytes(data)))


def decode_image(data: Any) -> npt.NDArray[np.uint8]:
    """Decodes an `.ic` file to pixels for display: uint8, rows x columns x 3 (RGB) or rows x columns (grey).

    Raises :class:`DataError` if the data is damaged or is not an `.ic` file.
    """
    pixels = _imgcalc.decode_image(_bytes(data))
    return pixels[:, :, 0] if pixels.shape[2] == 1 else pixels


def encode(
    image: npt.ArrayLike, format: Format | str, *, size: tuple[int, int] | None = None, channels: int | None = None
) -> bytes:
    """Encodes an image in a format and returns the contents of an `.ic` file.

    `image` is uint8, rows x columns x 3 (RGB) or rows x columns (grey). It is first scaled to `size` (rows, columns) and
    converted to 1 (grey) or 3 `channels`, if these are given, exactly as an import does. If the blocks do not tile it, it is
    padded by repeating its last row and column. Raises :class:`DataError` if the shape is not supported.
    """
    return _imgcalc.encode(as_pixels(image), as_format(format), size, channels)


def as_pixels(image: npt.ArrayLike) -> npt.NDArray[np.uint8]:
    """Returns an image as rows x columns x channels, after checking it."""
    pixels = np.asarray(image)
    if pixels.dtype != np.uint8:
        raise TypeError(f"an image must have uint8 values, not {pixels.dtype}")
    if pixels.ndim == 2:
        pixels = pixels[:, :, np.newaxis]
    if pixels.ndim != 3:
        raise TypeError(f"an image must have the shape rows x columns or rows x columns x 3, not {pixels.shape}")
    return np.ascontiguousarray(pixels)


def as_format(format: Format | str) -> Format:
    """Returns the format, after parsing it if it is a string."""
    return format if isinstance(format, Format) else Format(format)


def _bytes(data: Any) -> npt.NDArray[np.uint8]:
    view = memoryview(data)
    return np.frombuffer(view, np.uint8) if view.nbytes else np.empty(0, np.uint8)
