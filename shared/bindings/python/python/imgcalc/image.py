"""Single images: the `.ic` files of deployed applications."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from . import _imgcalc
from ._imgcalc import Format

#: A format, its name, or the result of :meth:`Build.best`.
AnyFormat = Format | str | Mapping[str, Any]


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
    image: npt.ArrayLike | bytes | str | os.PathLike[str],
    format: AnyFormat,
    *,
    size: tuple[int, int] | None = None,
    channels: int | None = None,
    fit: str = "stretch",
) -> bytes:
    """Encodes an image in a format and returns the contents of an `.ic` file.

    `image` is a path, the contents of an image file as `bytes`, or pixels: uint8, rows x columns x 3 (RGB) or rows x
    columns (grey). It is first scaled to `size` (rows, columns) and converted to 1 (grey) or 3 `channels`, if these are
    given, exactly as an import does. `fit` is "stretch", "crop", "pad", or what the package of the net says.
    If the blocks do not tile it, it is padded by repeating its last row and column.
    Raises :class:`DataError` if the file cannot be decoded or the shape is not supported.
    """
    return _imgcalc.encode(as_pixels(load(image), size, channels, fit), as_format(format), size, channels)


def load(image: Any) -> bytes | npt.NDArray[Any]:
    """Returns the contents of an image file, or pixels."""
    if isinstance(image, str | os.PathLike):
        with open(image, "rb") as file:
            return file.read()
    return bytes(image) if isinstance(image, bytes | bytearray | memoryview) else np.asarray(image)


def as_pixels(
    image: bytes | npt.NDArray[Any], size: tuple[int, int] | None, channels: int | None, fit: str = "stretch"
) -> npt.NDArray[np.uint8]:
    """Returns an image as rows x columns x channels. Files are decoded to `size` and `channels`; pixels are only fitted."""
    if isinstance(image, bytes):
        return _imgcalc.read_image(image, size, channels, fit)
    if image.dtype != np.uint8:
        raise TypeError(f"an image must have uint8 values, not {image.dtype}")
    if image.ndim not in (2, 3):
        raise TypeError(f"an image must have the shape rows x columns or rows x columns x 3, not {image.shape}")
    pixels = np.ascontiguousarray(np.atleast_3d(image))
    return pixels if size is None else _imgcalc.fit_image(pixels, size, fit)


def as_format(format: AnyFormat) -> Format:
    """Returns the format, after parsing it if necessary."""
    name = format["format"] if isinstance(format, Mapping) else format
    return name if isinstance(name, Format) else Format(name)


def stored_format(format: AnyFormat, base: str, dataset: str | None) -> Format:
    """Like :func:`as_format`, but also takes the name of a build, as it was given to `imgcalc data columns`."""
    return _imgcalc.named_format(base, dataset, format) if isinstance(format, str) else as_format(format)


def _bytes(data: Any) -> npt.NDArray[np.uint8]:
    view = memoryview(data)
    return np.frombuffer(view, np.uint8) if view.nbytes else np.empty(0, np.uint8)
