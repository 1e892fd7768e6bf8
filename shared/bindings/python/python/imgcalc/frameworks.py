"""What training frameworks expect of a `DataLoader`."""

from __future__ import annotations

import json
import weakref
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from torch.utils.data import Dataset, Sampler

from ._threads import Job, Threads

if TYPE_CHECKING:
    from .loader import Loader

NO_SINGLE_IMAGES = (
    "a Loader makes whole batches: iterate over it, give it indices= or weights=, or use loader.dataloader() for Accelerate and the Trainer"
)


class Images(Dataset[Any]):  # type: ignore[misc]
    """The `dataset` of a loader. Its `__getitems__` serves only the `DataLoader` from :meth:`Loader.dataloader`."""

    def __init__(self, loader: Loader, keys: Sequence[str] | None = None) -> None:
        self.loader = loader
        self.classes = loader.classes
        self._keys = keys
        self._epoch: int | None = None
        self._pass: _Pass | None = None

    def __len__(self) -> int:
        return self.loader.images

    @property
    def targets(self) -> Any:
        return self.loader.labels

    def set_epoch(self, epoch: int) -> None:
        self.loader.set_epoch(epoch)

    def begin(self) -> None:
        self._epoch = self.loader._take_whole_epoch()
        self._pass = None

    def __getitem__(self, index: int) -> Any:
        raise TypeError(NO_SINGLE_IMAGES)

    def __getitems__(self, indices: list[int]) -> Any:
        if self._epoch is None:
            raise TypeError(NO_SINGLE_IMAGES)
        self._pass = self._pass or _Pass(self.loader, self._epoch, indices[0])
        batch = self._pass.batch(indices)
        return batch if self._keys is None else dict(zip(self._keys, batch, strict=True))

    def __reduce__(self) -> Any:
        return Images, (self.loader, self._keys)


class Order(Sampler[int]):  # type: ignore[misc]
    """Counts through an epoch, which the loader has shuffled."""

    def __init__(self, images: Images) -> None:
        self.images = images

    def __len__(self) -> int:
        return len(self.images)

    def __iter__(self) -> Iterator[int]:
        self.images.begin()
        yield from range(len(self))

    def set_epoch(self, epoch: int) -> None:
        self.images.set_epoch(epoch)


def unchanged(batch: Any) -> Any:
    return batch


class _Pass:
    """Makes the batches that a framework asks for, and in advance those that it will ask for if it keeps its stride."""

    def __init__(self, loader: Loader, epoch: int, first: int) -> None:
        self._loader = loader
        self._ranks = loader._rank_and_ranks()[1]
        self._latest = first - self._ranks * loader.batch_size
        rest = {"rank": 0, "ranks": 1, "batch_size": 1, "drop_last": False, "left": [(self._position(first), loader.images)]}
        self._epoch = loader._epoch(epoch, json.dumps(rest))
        self._threads = Threads(loader._threads, loader._packed if loader._is_packed else loader._rendered, loader.waits)
        self._jobs: dict[tuple[int, ...], Job] = {}
        weakref.finalize(self, self._threads.end)

    def batch(self, indices: list[int]) -> Any:
        stride = indices[0] - self._latest
        self._latest = indices[0]
        coming = [tuple(index + ahead * stride for index in indices) for ahead in range(self._loader._threads + 1 if stride > 0 else 1)]
        self._jobs = {one: self._jobs.get(one) or self._start(one) for one in coming if max(one) < self._loader.images}
        return self._loader._on_device(self._threads.result(self._jobs.pop(coming[0])).pop())

    def _start(self, indices: tuple[int, ...]) -> Job:
        return self._threads.start([self._epoch.at([self._position(index) for index in indices])])

    def _position(self, index: int) -> int:
        """Processes take batches in turns. This gives each a consecutive part of a shuffled epoch, and so its own row groups."""
        size = self._loader.batch_size
        steps = self._loader.images // (self._ranks * size)
        step, rank = divmod(index // size, self._ranks)
        return (rank * steps + step) * size + index % size if step < steps and self._loader._order["window"] else index
