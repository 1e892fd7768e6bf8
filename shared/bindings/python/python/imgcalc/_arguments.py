"""Checks and converts a loader's arguments."""

from __future__ import annotations

import operator
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np

from . import _imgcalc
from .base import Base


def url_of(base: str | os.PathLike[str] | Base) -> str:
    if isinstance(base, Base):
        return base.url
    return base if isinstance(base, str) else _imgcalc.folder_url(Path(base).absolute())


def cores() -> int:
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def positive(name: str, number: Any) -> int:
    if not 1 <= operator.index(number) < 1 << 16:
        raise ValueError(f"{name} = {number}: must be from 1 to 65535")
    return int(number)


def as_size(name: str, size: int | tuple[int, int] | None) -> dict[str, int] | None:
    if size is None:
        return None
    return {key: positive(name, side) for key, side in zip(("height", "width"), np.broadcast_to(size, 2), strict=True)}


def for_each_colour(name: str, values: Sequence[float]) -> list[float]:
    if np.size(values) not in (1, 3):
        raise ValueError(f"{name} needs one number each for red, green and blue, or one for all")
    return [float(value) for value in np.broadcast_to(values, 3)]
