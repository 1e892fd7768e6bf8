"""Small files: `.ic` files that leave out everything that their writer and their reader both know."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

import numpy as np
import numpy.typing as npt

from . import _imgcalc
from .image import AnyFormat, as_format, as_pixels, load


class Codebook:
    """A format, a size, and the probabilities of the entropy coder. `imgcalc deploy` writes one next to each package.

    `source` is the path or the contents of a `.codebook` file; `bytes(codebook)` returns the contents.
    Raises :class:`DataError` if it is damaged or is not a codebook.
    """

    def __init__(self, source: bytes | str | os.PathLike[str]) -> None:
        self._bytes = source if isinstance(source, bytes) else Path(source).read_bytes()
        self._native = _imgcalc.Codebook(self._bytes)
        self.format, self.size, self.channels = self._native.images()
        #: What happens to an image of other proportions, as in :func:`imgcalc.encode`.
        self.image_fit: str = self._native.image_fit

    @classmethod
    def fit(
        cls,
        images: Iterable[npt.ArrayLike | bytes | str | os.PathLike[str]],
        format: AnyFormat,
        *,
        size: tuple[int, int],
        channels: int = 3,
        fit: str = "stretch",
    ) -> Codebook:
        """Returns the codebook that suits images like these. A few hundred are enough. The blocks must tile `size`."""
        pixels, known = [as_pixels(load(image), size, channels, fit) for image in images], as_format(format)
        return cls(_imgcalc.fit_codebook(_imgcalc.values(pixels, known, size, channels), known, size, channels, fit))

    def encode(self, image: npt.ArrayLike | bytes | str | os.PathLike[str]) -> bytes:
        """Encodes an image as a small file. It is scaled and converted as in :func:`imgcalc.encode`."""
        return self._native.encode(as_pixels(load(image), self.size, self.channels, self.image_fit))

    def decode_image(self, file: bytes) -> npt.NDArray[np.uint8]:
        """Decodes a small file to the pixels that a model gets: rows x columns x 3 (RGB) or rows x columns (grey).

        Raises :class:`DataError` if the file is damaged or was written with another codebook.
        """
        pixels = self._native.decode_image(file)
        return pixels[:, :, 0] if self.channels == 1 else pixels

    def expand(self, file: bytes) -> bytes:
        """Returns the self-contained file with the same values, for :func:`decode` and :func:`decode_image`.

        Raises :class:`DataError` if the file is damaged or was written with another codebook.
        """
        return self._native.expand(file)

    def __bytes__(self) -> bytes:
        return self._bytes

    def __reduce__(self) -> tuple[type[Codebook], tuple[bytes]]:
        return Codebook, (self._bytes,)
