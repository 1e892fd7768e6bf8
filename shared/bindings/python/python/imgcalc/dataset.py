"""A split of a dataset in one format."""

from __future__ import annotations

import operator
import os
import re
import warnings
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Literal, TypeVar

import numpy as np
import numpy.typing as npt

from . import _imgcalc
from ._imgcalc import DataError, Format, Manifest
from .base import Base, Lock, open_base
from .columns import Columns, Planes, named
from .image import AnyFormat, stored_format

Labels = npt.NDArray[np.int64]
Item = TypeVar("Item")
Made = TypeVar("Made")

SPLITS = ("train", "validation", "test")
#: Default size of the cache for decoded row groups, in bytes.
CACHE_BYTES_MAX = 1 << 30
#: The cache counts as too small if the last AGAIN_COUNT row groups that were decoded again served, on average, fewer than
#: AGAIN_IMAGES_MIN images each.
AGAIN_COUNT, AGAIN_IMAGES_MIN = 32, 16


class Dataset:
    """A split of a dataset in one format: planes and labels, read from columns in whole row groups.

    >>> ds = imgcalc.Dataset("file:///data/imgcalc", "photos", format="1x1-b32-k8-q50")
    >>> planes, label = ds[0]                        # int16 of ds.shape, int
    >>> planes, labels = ds.arrays()                 # all images: int16 of (len(ds), *ds.shape), int64 of (len(ds),)
    >>> for planes, labels in ds.row_groups(): ...   # the same, about a thousand images at a time

    `base` is a folder or the URL of a store, as described in :func:`open_base`. `name` is the name or digest of a
    dataset; it can be omitted if the base contains only one. `format` can also be the result of :meth:`Build.best`,
    or the name of a build that was given to `imgcalc data columns --format`.
    `split` is train, validation or test. `images=n` selects n consecutive images that are a representative sample of the
    split. `images="stored"` selects all images that have columns; a build creates columns only for the images that it
    uses. `ds[i]` decodes a whole row group; as many row groups as fit into `cache_bytes` are cached. A warning is issued
    if the cache is too small for the order of access.

    Raises :class:`DataError` if data is missing or damaged, and :class:`StorageError` if the base is not responding.
    """

    def __init__(
        self,
        base: str | os.PathLike[str] | Base,
        name: str | None = None,
        *,
        format: AnyFormat,
        split: str = "train",
        images: int | Literal["stored"] | None = None,
        cache_bytes: int = CACHE_BYTES_MAX,
    ) -> None:
        self.base = open_base(base)
        self.format = stored_format(format, self.base.url, name)
        self.split = split
        self._manifest = find(self.base, name)
        #: Number of channels, rows and columns of the planes of an image.
        self.shape: tuple[int, int, int] = self.format.shape(*self._manifest.size, self._manifest.channels)
        self._first, count = _first_and_count(self._manifest, split)
        self._count = count if images is None or images == "stored" else min(count, operator.index(images))
        if self._count < 1:
            wanted = "" if images in (None, "stored") else f", but {images} were requested"
            raise DataError(f"the {split} split of {self.name} in {self.base.url} has {count} images{wanted}")
        labels = self._labels()
        if self._count < count or (images == "stored" and split != "train"):
            self._first = self._start(labels[self._first : self._first + count], images == "stored")
        end = min(self._first + self._count, sum(self._manifest.splits[: SPLITS.index(split) + 1]))
        self._columns = Columns(self.base, self._manifest, self.format, self._first, end, images != "stored")
        self._count = self._columns.images
        #: Class names. A label is an index into this tuple.
        self.classes: tuple[str, ...] = tuple(self._manifest.classes)
        #: int64, one per image.
        self.labels: Labels = labels[self._first : self._first + self._count].copy()
        self._cache = _Cache(cache_bytes)
        #: A list or tensor with one element: whether the cache warning has been issued.
        self.warned: Any = [False]

    @property
    def name(self) -> str:
        """Name of the dataset."""
        return self._manifest.name

    @property
    def digest(self) -> str:
        """Digest of the dataset's contents."""
        return self._manifest.digest

    @property
    def image_size(self) -> tuple[int, int]:
        """Height and width of every image in pixels."""
        return self._manifest.size

    @property
    def fit(self) -> str:
        """How the images were brought to that size; :func:`imgcalc.encode` does the same with this value."""
        return self._manifest.fit

    @property
    def stored(self) -> Format:
        """The format in which the columns are stored. It can have a larger keep or undivided values."""
        return self._columns.stored

    def __len__(self) -> int:
        return self._count

    def __getitem__(self, index: int) -> tuple[Planes, int]:
        """Returns the planes of an image (int16 of `shape`) and its label."""
        place = operator.index(index)
        if not -self._count <= place < self._count:
            raise IndexError(f"image {place} of {self._count}")
        place %= self._count
        group = (self._first + place) // self._manifest.row_group - self._first // self._manifest.row_group
        planes = self._cache.get(group, self._columns.planes)
        if self._cache.too_small and not self.warned[0]:
            self.warned[0] = True
            warnings.warn(self._advice(planes[0].nbytes), RuntimeWarning, stacklevel=2)
        return planes[place - self._images(group)[0]].copy(), int(self.labels[place])

    def __iter__(self) -> Iterator[tuple[Planes, int]]:
        for planes, labels in self.row_groups():
            yield from zip(planes, labels.tolist())

    def row_groups(self, order: Iterable[int] | None = None, *, ahead: int = 1) -> Iterator[tuple[Planes, Labels]]:
        """Yields the planes (int16 of `(images, *shape)`) and the labels of each row group.

        `order` lists the row groups to read, numbered from 0 to `row_group_count` - 1 within the split. Background
        threads read and decode the next `ahead` row groups in advance. Nothing is cached.
        """
        groups = range(self.row_group_count)
        return _ahead(self._part, groups if order is None else [groups[group] for group in order], ahead)

    @property
    def row_group_count(self) -> int:
        """Number of row groups that contain the split. The first and last can also contain images from other splits."""
        each = self._manifest.row_group
        return (self._first + self._count - 1) // each - self._first // each + 1

    @property
    def row_group_lengths(self) -> list[int]:
        """Number of this split's images in each row group."""
        return [end - start for start, end in map(self._images, range(self.row_group_count))]

    def arrays(self, *, threads: int | None = None) -> tuple[Planes, Labels]:
        """Reads the whole split: planes (int16 of `(len, *shape)`) and labels (int64 of (len,))."""
        planes = np.empty((self._count, *self.shape), np.int16)

        def fill(group: int) -> None:
            start, end = self._images(group)
            planes[start:end] = self._part(group)[0]

        threads = threads if threads is not None else min(os.cpu_count() or 1, 16)
        for _ in _ahead(fill, range(self.row_group_count), threads):
            pass
        return planes, self.labels.copy()

    def torch(
        self,
        *,
        iterable: bool = False,
        shuffle: bool = False,
        seed: int | None = None,
        batch_size: int | None = None,
        drop_last: bool = False,
        buffer: int = 4,
        shard: tuple[int, int] = (0, 1),
        transform: Callable[[Any], Any] | None = None,
    ) -> Any:
        """Returns the split as a dataset for PyTorch's `DataLoader`, with items (int16 tensor of `shape`, label).

        By default it is map-style, for splits whose planes fit into the cache (`cache_bytes` per loader worker).
        With `iterable`, it is an `IterableDataset` that reads each row group in one request, once per epoch, and
        distributes the images over the loader's workers. Only a row group on the boundary between two workers is
        read by both. The other arguments except `transform` require `iterable`:

        - `shuffle` shuffles the row groups, and then the images within `buffer` row groups at a time. The order depends
          on `seed` and `set_epoch(n)`. Without a seed, torch's random generator determines it for each epoch.
        - `batch_size` yields whole batches, for a loader with `batch_size=None`. `len()` counts the batches, however many
          workers there are. The last batch can be smaller. Batch normalisation rejects a single image, so if only one
          is left, the images are spread evenly over all batches instead.
        - `drop_last` leaves out the images after the last full batch. With `shuffle`, they differ from epoch to epoch.
        - `shard=(i, n)` yields shard i of n, counted from 0, for training on n machines. All shards have the same number
          of batches.

        `transform` is called with the tensor of each image or batch.
        """
        from . import loaders

        if iterable:
            return loaders.Stream(self, shuffle, seed, batch_size, drop_last, buffer, shard, transform)
        if shuffle or seed is not None or batch_size is not None or drop_last or shard != (0, 1):
            raise ValueError(
                "shuffle, seed, batch_size, drop_last and shard need iterable=True; otherwise set them in the loader"
            )
        return loaders.Indexed(self, transform)

    def __repr__(self) -> str:
        shape = " x ".join(str(side) for side in self.shape)
        return f"<imgcalc.Dataset {self.name} {self.split} {self.format}: {self._count} of {shape}>"

    def _advice(self, image_bytes: int) -> str:
        needed = self.row_group_count * self._manifest.row_group * image_bytes
        return (
            f"cache_bytes={self._cache.bytes_max} is too small to read {self.name} in this order: whole row groups "
            f"are being decoded repeatedly. For shuffled images use ds.torch(iterable=True, shuffle=True), which "
            f"decodes each row group once per epoch, or set cache_bytes={needed}"
        )

    def _part(self, group: int) -> tuple[Planes, Labels]:
        start, end = self._images(group)
        return self._columns.planes(group), self.labels[start:end]

    def _images(self, group: int) -> tuple[int, int]:
        """Range of the images in one of the split's row groups, relative to the start of the split."""
        each = self._manifest.row_group
        first = (self._first // each + group) * each - self._first
        return max(first, 0), min(first + each, self._count)

    def _labels(self) -> Labels:
        key = self._manifest.labels_key
        with named(f"the labels {key} in {self.base.url}", "are"):
            return self._manifest.labels(self.base.get_range(key, 0, self._manifest.labels_bytes))

    def _start(self, labels: Labels, is_stored: bool) -> int:
        """The first image to use from the split, which has these labels. A build chooses its images in the same way."""
        first, manifest = self._first, self._manifest
        start = first if is_stored or self.split == "train" else first + manifest.sample_start(labels.tolist(), self._count)
        if start == first and not is_stored:
            return first
        keys = list(self.base.list(manifest.columns_folder))
        if is_stored:
            return manifest.first_stored(keys, self.format, first, first + len(labels)) or first
        chosen = manifest.choose_columns(keys, self.format, start, start + self._count)
        if chosen is not None and chosen[1] == self._count:
            return start
        warnings.warn(
            f"the first {self._count} images of the {self.split} split are not a fair sample of its classes, but no others have "
            "columns; make columns for the whole dataset, or import it again",
            stacklevel=3,
        )
        return first


def find(base: Base, name: str | None) -> Manifest:
    """Reads the manifest of the dataset with this name or digest. Without a name, there must be only one dataset."""
    if name is None:
        name = _only_name(base)
    if len(name) == 64 and all(digit in "0123456789abcdef" for digit in name):
        digest = name
    elif (".more-" in name or ".was-" in name) and name not in _names(base):
        from .store import digest_of

        digest = digest_of(base, name)
    else:
        key = _imgcalc.name_key(name)
        known = _names(base)
        if name not in known:
            raise DataError(f"there is no dataset {name} in {base.url}: {_listed(known)}")
        with named(f"the name {key} in {base.url}", "is"):
            digest = _imgcalc.named_digest(base.get(key))
    key = _imgcalc.manifest_key(digest)
    found = base.get(key)
    if re.search(rb'"skipped_count": \d+,\s+"source_bytes"', found.tobytes()):  # later ones have notes in between
        raise DataError(f"{base.url} was written by the first release (commit 87673cb); convert it with `imgcalc migrate --base OLD NEW`")
    with named(f"the manifest {key} in {base.url}", "is"):
        manifest = Manifest(found.tobytes())
        if manifest.digest != digest:
            raise DataError(f"it belongs to dataset {manifest.digest}")
    return manifest


def _only_name(base: Base) -> str:
    names = _names(base)
    if len(names) != 1:
        raise DataError(f"no name was given, but {base.url} does not hold exactly one dataset: {_listed(names)}")
    return names[0]


def _names(base: Base) -> list[str]:
    folder = _imgcalc.name_key("")
    return sorted(key.removeprefix(folder) for key in base.list(folder))


def _listed(names: list[str]) -> str:
    return f"it holds {', '.join(names)}" if names else "it holds none; make one with `imgcalc data import`"


def _first_and_count(manifest: Manifest, split: str) -> tuple[int, int]:
    """Returns the index of the first image in a split, and the number of images in the split."""
    if split not in SPLITS:
        raise ValueError(f"{split!r} is not a split; use one of {', '.join(SPLITS)}")
    place = SPLITS.index(split)
    return sum(manifest.splits[:place]), manifest.splits[place]


def _ahead(work: Callable[[Item], Made], items: Iterable[Item], ahead: int) -> Iterator[Made]:
    """Yields `work(item)` for each item in order. Threads compute up to `ahead` results in advance."""
    if ahead < 1:
        yield from map(work, items)
        return
    with ThreadPoolExecutor(ahead, thread_name_prefix="imgcalc") as pool:
        waiting: deque[Any] = deque()
        try:
            for item in items:
                waiting.append(pool.submit(work, item))
                if len(waiting) > ahead:
                    yield waiting.popleft().result()
            while waiting:
                yield waiting.popleft().result()
        finally:
            for future in waiting:
                future.cancel()


class _Cache:
    """The most recently used row groups: as many as fit, but at least one."""

    def __init__(self, bytes_max: int) -> None:
        self.bytes_max = bytes_max
        self._bytes = 0
        self._kept: OrderedDict[int, Planes] = OrderedDict()
        self._lock = Lock()
        #: Number of images served, and the value of that count each time a row group had to be decoded again.
        self._served = 0
        self._again: deque[int] = deque(maxlen=AGAIN_COUNT)
        self._evicted: set[int] = set()

    @property
    def too_small(self) -> bool:
        """Whether row groups are being decoded repeatedly for only a few images each."""
        often = len(self._again) == AGAIN_COUNT
        return often and self._served - self._again[0] < AGAIN_COUNT * AGAIN_IMAGES_MIN

    def get(self, group: int, make: Callable[[int], Planes]) -> Planes:
        with self._lock:
            self._served += 1
            if group in self._kept:
                self._kept.move_to_end(group)
                return self._kept[group]
            planes = make(group)
            if group in self._evicted:
                self._again.append(self._served)
            self._kept[group] = planes
            self._bytes += planes.nbytes
            while self._bytes > self.bytes_max and len(self._kept) > 1:
                evicted, evicted_planes = self._kept.popitem(last=False)
                self._evicted.add(evicted)
                self._bytes -= evicted_planes.nbytes
            return planes

    def __reduce__(self) -> tuple[Any, ...]:
        return _Cache, (self.bytes_max,)
