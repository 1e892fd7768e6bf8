"""Datasets for PyTorch's `DataLoader`. Only `Dataset.torch` imports this module, so the rest works without torch."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import TYPE_CHECKING, Any

import numpy as np
import torch
from torch.utils.data import Dataset, IterableDataset, get_worker_info

if TYPE_CHECKING:
    from . import dataset

Transform = Callable[[Any], Any]


class Indexed(Dataset[Any]):
    """A map-style dataset: returns images by index."""

    def __init__(self, source: dataset.Dataset, transform: Transform | None) -> None:
        self.source = source
        self.transform = transform
        if isinstance(source.warned, list):
            # Shared with the workers of a loader, so that only one of them warns.
            source.warned = _shared()

    def __len__(self) -> int:
        return len(self.source)

    def __getitem__(self, index: int) -> tuple[Any, int]:
        planes, label = self.source[index]
        tensor = torch.from_numpy(planes)
        return (tensor if self.transform is None else self.transform(tensor)), label


class Stream(IterableDataset[Any]):
    """An iterable dataset: reads one row group after another and distributes the images over a loader's workers.

    An epoch is one sequence of images. It is cut into shards, then into batches, and each worker yields some of a
    shard's batches. So batch sizes and counts do not depend on how many workers there are or where row groups
    end. Where two workers' ranges meet within a row group, both read it.
    """

    def __init__(
        self,
        source: dataset.Dataset,
        shuffle: bool,
        seed: int | None,
        batch_size: int | None,
        drop_last: bool,
        buffer: int,
        shard: tuple[int, int],
        transform: Transform | None,
    ) -> None:
        index, count = shard
        if not 0 <= index < count:
            raise ValueError(f"shard=({index}, {count}) is invalid; use (i, n) with 0 <= i < n")
        if shuffle and seed is None and count > 1:
            raise ValueError("all shards must be shuffled in the same way: give them the same seed")
        if buffer < 1 or (batch_size is not None and batch_size < 1):
            raise ValueError("buffer and batch_size must be at least 1")
        if drop_last and batch_size is None:
            raise ValueError("drop_last needs batch_size; without it, the loader makes the batches: set drop_last there")
        self.source = source
        self.shuffle = shuffle
        self.seed = seed
        self.batch_size = batch_size
        self.drop_last = drop_last
        self.buffer = buffer if shuffle else 1
        self.shard = shard
        self.transform = transform
        self._start, self._end, self._batches = _cut(len(source), batch_size or 1, drop_last, index, count)
        # Shared with the workers of a loader, which may outlive an epoch.
        self._epoch = _shared()
        self._begun = 0

    def set_epoch(self, epoch: int) -> None:
        """Selects the order of the next epoch. It depends on the seed and on this number."""
        self._epoch[0] = epoch

    def __len__(self) -> int:
        """Number of batches per epoch, or of images if `batch_size` is not set, across all of the loader's workers."""
        return self._batches

    def __iter__(self) -> Iterator[tuple[Any, Any]]:
        info = get_worker_info()
        worker, workers = (0, 1) if info is None else (info.id, info.num_workers)
        mine = range(self._batches * worker // workers, self._batches * (worker + 1) // workers)
        images = self._images(self._place(mine.start), self._place(mine.stop), self._seed_now(info))
        if self.batch_size is None:
            return self._one_by_one(images)
        return self._grouped(images, (self._place(batch + 1) - self._place(batch) for batch in mine))

    def __setstate__(self, state: dict[str, Any]) -> None:
        self.__dict__.update(state)
        # A copy made by plain `pickle` or `copy` has its own memory, which must be shared again.
        self._epoch.share_memory_()

    def _place(self, batch: int) -> int:
        """Position in the epoch at which a batch of this shard starts."""
        size, images = self.batch_size or 1, self._end - self._start
        if size > 1 and images - (self._batches - 1) * size < 2:
            # The last batch would have one image or none, so the images are spread evenly over all batches.
            return self._start + images * batch // self._batches
        return self._end if batch == self._batches else self._start + batch * size

    def _one_by_one(self, images: Iterator[tuple[Any, int]]) -> Iterator[tuple[Any, int]]:
        for planes, label in images:
            yield self._transformed(torch.from_numpy(planes.copy())), label

    def _grouped(self, images: Iterator[tuple[Any, int]], sizes: Iterable[int]) -> Iterator[tuple[Any, Any]]:
        for size in sizes:
            planes, labels = zip(*islice(images, size))
            yield self._transformed(torch.from_numpy(np.stack(planes))), torch.tensor(labels)

    def _transformed(self, tensor: Any) -> Any:
        return tensor if self.transform is None else self.transform(tensor)

    def _images(self, start: int, end: int, seed: int) -> Iterator[tuple[Any, int]]:
        """Yields views of the planes of the images from `start` to `end` in the epoch, and their labels."""
        lengths = np.array(self.source.row_group_lengths)
        order = np.arange(len(lengths))
        if self.shuffle:
            # The order is the same in every worker and every shard.
            np.random.default_rng([seed, 0]).shuffle(order)
        ends = np.cumsum(lengths[order])
        starts = ends - lengths[order]
        mine = np.flatnonzero((starts < end) & (ends > start))
        # Each worker's range has its own generator for the order of the images within the buffer.
        dice = np.random.default_rng([seed, 1, start])
        window: list[tuple[Any, Any, Any]] = []
        for place, (planes, labels) in zip(mine.tolist(), self.source.row_groups(order[mine].tolist())):
            rows = np.arange(len(labels))
            if self.shuffle:
                # Otherwise `drop_last` would leave out the same images of a small dataset in every epoch.
                np.random.default_rng([seed, 2, place]).shuffle(rows)
            rows = rows[max(start - int(starts[place]), 0) : end - int(starts[place])]
            window.append((planes, labels, rows.tolist()))
            if len(window) == self.buffer:
                yield from self._of_window(window, dice)
                window = []
        yield from self._of_window(window, dice)

    def _of_window(self, window: list[tuple[Any, Any, Any]], dice: np.random.Generator) -> Iterator[tuple[Any, int]]:
        places = [(group, row) for group, (_, _, rows) in enumerate(window) for row in rows]
        order = dice.permutation(len(places)) if self.shuffle else np.arange(len(places))
        for place in order.tolist():
            group, row = places[place]
            planes, labels, _ = window[group]
            yield planes[row], int(labels[row])

    def _seed_now(self, info: Any) -> int:
        """Returns the seed for the epoch that is starting. It is the same in all workers."""
        if not self.shuffle:
            return 0
        if self.seed is not None:
            return _combined(self.seed, int(self._epoch[0]))
        if info is not None:
            # The loader draws a seed when it starts its workers and adds each worker's id to it. Persistent
            # workers keep their seeds, so the epochs are counted as well.
            self._begun += 1
            return _combined(info.seed - info.id, self._begun)
        return int(torch.empty((), dtype=torch.int64).random_()) % (1 << 64)


def _cut(images: int, size: int, drop_last: bool, index: int, count: int) -> tuple[int, int, int]:
    """Returns where a shard starts and ends in an epoch, and its number of batches of this size.

    All shards have the same number of batches, because distributed training waits for every shard at each step. The
    exception is a size of 1: some shards may then have one extra image.
    """
    fewest, most = images // count, -(-images // count)
    if fewest == 0:
        raise ValueError(f"{images} images cannot be divided into {count} shards")
    if drop_last:
        batches = fewest // size
        if batches == 0:
            raise ValueError(f"drop_last leaves no batches: there are only {fewest} images, but batch_size={size}")
        return index * batches * size, (index + 1) * batches * size, batches
    start, end = images * index // count, images * (index + 1) // count
    if size == 1:
        return start, end, end - start
    # Batch normalisation rejects a batch of one image, so each batch gets two or more if there are enough.
    return start, end, max(min(-(-most // size), fewest // 2), 1)


def _shared() -> Any:
    """A number, initially 0, in memory that all workers of a loader share."""
    return torch.zeros(1, dtype=torch.int64).share_memory_()


def _combined(seed: int, number: int) -> int:
    """Combines two numbers of any size into a seed."""
    words = [seed % (1 << 64), number % (1 << 64)]
    return int(np.random.SeedSequence(words).generate_state(1, np.uint64)[0])
