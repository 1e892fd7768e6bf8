"""Reads the columns that serve a format, and decodes them to planes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import numpy as np
import numpy.typing as npt

from ._imgcalc import DataError, Footer, Format, Manifest
from .base import Base

#: int16, images x channels x rows x columns.
Planes = npt.NDArray[np.int16]


class Columns:
    """Column objects that serve a format for a range of images, one per row group. Reads each footer only once."""

    def __init__(self, base: Base, manifest: Manifest, format: Format, start: int, end: int, all_of_them: bool) -> None:
        """Selects columns for all images from `start` to `end`. Without `all_of_them`, stops at the first gap."""
        self._base = base
        self._manifest = manifest
        self._format = format
        self._start = start
        there = base.list(manifest.columns_folder)
        chosen = manifest.choose_columns(list(there), format, start, end)
        if chosen is None or chosen[1] == 0 or (all_of_them and chosen[1] < end - start):
            raise self._lacking(list(there), start, end)
        #: The format in which the selected columns are stored, and the number of images that can be read.
        self.stored, self.images, objects = chosen
        #: For each object: its key, the start and end of its image range, and its length.
        self._objects = [(key, first, last, there[key]) for key, first, last in objects]
        self._footers: dict[int, Footer] = {}

    def planes(self, group: int) -> Planes:
        """Reads the planes of the selected images in a row group. `group` is relative to the first selected row group."""
        key, first, last, length = self._objects[group]
        with named(f"the columns {key} in {self._base.url}", "are"):
            footer = self._footers.get(group)
            if footer is None:
                footer = self._footer(key, length)
                footer.check(self._manifest, self.stored, first, last)
                self._footers[group] = footer
            planes = footer.planes(self._base.get_range(key, 0, footer.prefix(self._format.keep)), self._format)
        return planes[max(self._start - first, 0) : self._start + self.images - first]

    def _footer(self, key: str, length: int) -> Footer:
        tail = max(0, length - Footer.tail_bytes(self._manifest, self.stored))
        try:
            return Footer.read(length, self._base.get_range(key, tail, length))
        except DataError as error:
            if not _is_newer(error):
                raise
        # Only the whole object shows whether its version is newer or altered.
        return Footer.read(length, self._base.get_range(key, 0, length))

    def _lacking(self, there: list[str], start: int, end: int) -> DataError:
        format, url = self._format, self._base.url
        keep, _, quant = str(format).rpartition("-k")[2].partition("-q")
        wanted = f"keep {keep} or more, divided by {quant} or undivided,"
        what = f"there are no columns of {format.family} with {wanted}"
        advice = f"`imgcalc data columns {self._manifest.name} --base {url} --format {format}` stores all images"
        chosen = self._manifest.choose_columns(there, format, start, end)
        if chosen is not None and chosen[1] > 0:
            missing = self._manifest.columns_key(chosen[0], (start + chosen[1]) // self._manifest.row_group)
            return DataError(
                f"{what} for all of these images: {missing} is not in {url}; "
                f'with images="stored" the split ends where the columns do, and {advice}'
            )
        known = ", ".join(sorted({str(stored) for stored in map(self._manifest.stored_format, there) if stored}))
        listed = f"it holds {known}" if known else "it holds none of this dataset"
        return DataError(f"{what} for these images in {self._manifest.columns_folder} in {url}: {listed}; {advice}")

    def __getstate__(self) -> dict[str, object]:
        # The new process reads the footers again when it needs them.
        return {**self.__dict__, "_footers": {}}


@contextmanager
def named(subject: str, verb: str) -> Iterator[None]:
    """Names the object in the message of a `DataError`. `verb` is "is" or "are"."""
    try:
        yield
    except DataError as error:
        state = "cannot be read" if _is_newer(error) else f"{verb} damaged"
        raise DataError(f"{subject} {state}: {error}") from None


def _is_newer(error: DataError) -> bool:
    return "written by a newer release" in str(error)
