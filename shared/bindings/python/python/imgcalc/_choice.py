"""Which images of a split a loader takes, and how often."""

from __future__ import annotations

import hashlib
from typing import Any

import numpy as np
import numpy.typing as npt


class Choice:
    def __init__(self, stored: int, indices: Any, weights: Any) -> None:
        self.indices = np.arange(stored) if indices is None else np.array(np.asarray(indices))
        if self.indices.dtype == bool and self.indices.shape == (stored,):
            self.indices = np.flatnonzero(self.indices)
        are_numbers = self.indices.ndim == 1 and self.indices.size and self.indices.dtype.kind in "iu"
        if not are_numbers or self.indices.min() < 0 or self.indices.max() >= stored:
            raise ValueError(f"indices must be one or more whole numbers from 0 to {stored - 1}, or a mask for all {stored} images")
        self.indices = self.indices.astype(np.uint64)
        self._ends = None
        digest = hashlib.sha256(self.indices.tobytes())
        if weights is not None:
            weights = np.asarray(weights, np.float64)
            if weights.shape != self.indices.shape or not (weights.min() >= 0 and 0 < weights.sum() < np.inf):
                raise ValueError(f"weights must be {len(self.indices)} numbers, one for each image, none negative and not all 0")
            self._ends = np.cumsum(weights)
            digest.update(weights.tobytes())
        self.digest = digest.hexdigest()

    def of_epoch(self, seed: int, epoch: int) -> npt.NDArray[np.uint64]:
        """The places of its images in the split, in ascending order."""
        if self._ends is None:
            return np.sort(self.indices)
        # Unlike a Generator, RandomState gives the same numbers in every version of NumPy.
        draws = np.random.RandomState([*divmod(seed, 1 << 32), *divmod(epoch, 1 << 32)]).random_sample(len(self._ends))
        return np.sort(self.indices[np.searchsorted(self._ends, np.sort(draws) * self._ends[-1], side="right")])
