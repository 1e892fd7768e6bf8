"""Trains on a stored format in your own PyTorch code."""

from __future__ import annotations

import itertools
import json
import math
import operator
import os
import threading
import warnings
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any, Literal, NamedTuple

import numpy as np

from . import _imgcalc, _ranks
from .base import Base
from .dataset import SPLITS
from .image import AnyFormat, stored_format
from .pictures import IMAGENET_MEAN, IMAGENET_STD

#: The share of the area that torchvision's RandomResizedCrop removes at most.
USUAL_CROP = 0.92
#: Default number of threads, if the process has that many cores.
THREADS = 4
#: Seconds between two looks at whether a waiting thread is still needed, and seconds before a wait causes a warning.
LOOK_SECONDS, WARN_SECONDS = 0.1, 60
#: A thread packs about this many images for a GPU at a time. Handing over each small batch would take longer than packing it.
PACKED_TOGETHER = 256
STATE_VERSION = 1
#: The version of a state whose order mixes appended parts in lanes.
LANES_STATE_VERSION = 2


class _Position(NamedTuple):
    epoch: int
    #: The ranges of the epoch's order that no process has had yet; None before its first batch.
    left: list[tuple[int, int]] | None = None


class Loader:
    """Replaces a `DataLoader`: yields normalised pictures (float32, images x channels x rows x columns) and labels.

    >>> loader = imgcalc.Loader("s3://images/base", "pets", format="1x1-b16-k8-q50", batch_size=256, crop=True, flip=True)
    >>> for pictures, labels in loader: ...          # each pass is one epoch

    `imgcalc data columns` stores a dataset in a format. `base`, `name`, `format` and `split` are as for :class:`Dataset`.

    - `batch_size` is per process. `drop_last` leaves out the images that do not fill a batch in every process.
    - `device` is where the tensors are. For a GPU, only the coefficients that are not zero travel, and the pictures are made there.
    - `shuffle` is on by default for the training split. The order depends only on `seed`, the epoch and `window`, the number of row
      groups whose images are mixed.
    - `crop=True` is torchvision's RandomResizedCrop, and `flip=True` a horizontal flip of half of the images. `augment` takes the
      strengths of a spec's `[training.augment]`, such as `{"crop": 0.5, "cutout": 0.25}`.
    - `size` is that of the pictures, one number or (rows, columns); by default that of the format's planes.
    - `mean` and `std` normalise pixels from 0 to 1, by default as torchvision's weights expect.
    - `dtype=torch.uint8` gives pixels from 0 to 255 instead, rounded and clamped.
    - `ids=True` adds a third item, the numbers of the images in the dataset; :meth:`file_names` turns them into names.
    - `shard=(i, n)` takes the share of process i of n. By default these come from `torch.distributed`, if it is initialised.
    - `version` is that of the dataset, which every append raises. By default it is the latest, or that of a loaded state. The
      processes of a `torch.distributed` job agree on it; others that share an epoch should all be given the same number.
    - `threads` decode and make batches. `cache` is a folder in which up to `cache_bytes` of a remote base are kept.
    - If the base stops responding, the loader waits for `patience` seconds, and then raises :class:`StorageError`.

    If the dataset is for detection, the labels are one dictionary for each image, with `boxes` (left, top, right and bottom in
    pixels), `labels` (from 0), `iscrowd` and, if there are any, `masks`.
    """

    def __init__(
        self,
        base: str | os.PathLike[str] | Base,
        name: str | None = None,
        *,
        format: AnyFormat,
        batch_size: int,
        split: str = "train",
        device: Any = "cpu",
        shuffle: bool | None = None,
        seed: int = 0,
        window: int = 4,
        drop_last: bool = False,
        crop: bool = False,
        flip: bool = False,
        augment: Mapping[str, float] | None = None,
        size: int | tuple[int, int] | None = None,
        mean: Sequence[float] = IMAGENET_MEAN,
        std: Sequence[float] = IMAGENET_STD,
        dtype: Any = "float32",
        ids: bool = False,
        shard: tuple[int, int] | None = None,
        threads: int | None = None,
        cache: str | os.PathLike[str] | None = None,
        cache_bytes: int = 16 << 30,
        patience: float = 3600.0,
        version: int | Literal["latest"] | None = None,
    ) -> None:
        import torch

        from .batches import Buffers

        if split not in SPLITS:
            raise ValueError(f"{split!r} is not a split; use one of {', '.join(SPLITS)}")
        if not isinstance(crop, bool) or not isinstance(flip, bool):
            raise TypeError('crop and flip are True or False; for other strengths use augment={"crop": …, "horizontal_flip": …}')
        if shard is not None and not 0 <= shard[0] < shard[1]:
            raise ValueError(f"shard={shard} is invalid; use (i, n) with 0 <= i < n")
        if version is not None and version != "latest" and (isinstance(version, str) or not 0 <= version < 1 << 32):
            raise ValueError(f'version={version!r} is invalid; use a number that `imgcalc data verify` has shown, or "latest"')
        if str(dtype).removeprefix("torch.") not in ("float32", "uint8"):
            raise ValueError(f"dtype={dtype!r} is not supported; use torch.float32 or torch.uint8")
        self._has_bytes = str(dtype).endswith("uint8")
        if self._has_bytes:
            if mean is not IMAGENET_MEAN or std is not IMAGENET_STD:
                raise ValueError("8-bit pixels are not normalised, so leave out mean and std")
            mean = [0.0]
            std = [1 / 255]
        self.format = stored_format(format, _url(base), name)
        self.device = torch.device(device)
        if self.device.type == "cuda" and self.device.index is None:
            self.device = torch.device("cuda", torch.cuda.current_device())
        self.batch_size = _positive("batch_size", batch_size)
        self._threads = _positive("threads", min(THREADS, _cores()) if threads is None else threads)
        is_shuffled = split == "train" if shuffle is None else shuffle
        self._order = {"seed": operator.index(seed) % (1 << 64), "window": _positive("window", window) if is_shuffled else None}
        self._drop_last, self._has_ids, self._shard = drop_last, ids, shard
        self._augment = {"crop": USUAL_CROP * crop, "horizontal_flip": 0.5 * flip, **(augment or {})}
        self._normalisation = {"mean": _for_each_colour("mean", mean), "std": _for_each_colour("std", std)}
        sides = None if size is None else [_positive("size", side) for side in np.broadcast_to(size, 2)]
        settings = {
            "format": str(self.format),
            "split": SPLITS.index(split),
            "size": None if sides is None else {"height": sides[0], "width": sides[1]},
            "normalisation": self._normalisation,
            "augment": {name: float(strength) for name, strength in self._augment.items()},
            "threads": self._threads,
            "patience_seconds": min(patience, 1e12),
        }
        cached = None if cache is None else (Path(cache).expanduser(), cache_bytes)
        self._settings = json.dumps(settings)
        self._names: list[str] | None = None
        self._follows_state = version is None
        self._use(_imgcalc.Source(_url(base), name, self._settings, cached, None if version == "latest" else version))
        manifest = self._source.manifest()
        #: Class names. A label is an index into this tuple.
        self.classes: tuple[str, ...] = tuple(manifest.classes)
        self._planes = self.format.shape(*manifest.size, manifest.channels)
        #: Number of channels, rows and columns of a picture.
        self.shape = self._planes if sides is None else (manifest.channels, sides[0], sides[1])
        self._buffers = Buffers()
        self._painters: dict[Any, Any] = {}
        self._process = os.getpid()
        # Where the next pass starts, and a function that returns the position after the latest batch.
        self._next = _Position(0)
        self._now: Callable[[], _Position] = lambda: _Position(0)
        # What tells this loader from others of the same process, until the processes have agreed on its version.
        is_alone = shard is not None and shard[1] == 1
        self._question = None if is_alone else f"{manifest.digest} {name} {version} {split} {self.format} {batch_size}"
        self._agree()

    def __len__(self) -> int:
        """Number of batches in a whole epoch. It is the same in all processes."""
        return _imgcalc.steps(self._share(None))

    def __iter__(self) -> Iterator[Any]:
        from .batches import moved

        if self.device.type == "cpu":
            yield from self._batches(self._rendered, 1)
            return
        for batch in self.compact():
            parts = self.pictures(batch), moved(batch.labels, self.device), batch.ids
            yield parts if self._has_ids else parts[:2]

    def compact(self) -> Iterator[Any]:
        """Yields an epoch as it would travel to a GPU: tuples of `values`, `labels` and `ids`, in pinned memory for a CUDA device."""
        return self._batches(self._packed, math.ceil(PACKED_TOGETHER / self.batch_size))

    def pictures(self, batch: Any) -> Any:
        """Copies a batch from :meth:`compact` to the device, and makes its pictures there."""
        from .batches import Painter, moved

        values = moved(batch.values, self.device)
        if values.device not in self._painters:
            arguments = self.format, self._planes, self.shape[1:], self._source.places(), self._normalisation
            self._painters[values.device] = Painter(*arguments, values.device)
        pictures = self._painters[values.device](values, len(batch.ids), self._augment.get("rotation", 0) > 0)
        return pictures.round_().clamp_(0, 255).byte() if self._has_bytes else pictures

    @property
    def epoch(self) -> int:
        """The first epoch that is not complete, counted from 0."""
        return self._now().epoch

    def set_epoch(self, epoch: int) -> None:
        """Chooses the epoch of the next pass. Without this, each pass takes the next one. A loaded position in it is kept."""
        if epoch < 0:
            raise ValueError(f"epoch = {epoch}: must be at least 0")
        if epoch != self._next.epoch:
            self._go_to(_Position(operator.index(epoch)))

    def state_dict(self) -> dict[str, Any]:
        """The position after the latest batch. It is the same in all processes that have taken the same number of steps."""
        epoch, left = self._now()
        ranges = None if left is None else [list(one) for one in left]
        version = LANES_STATE_VERSION if self._has_lanes else STATE_VERSION
        return {"version": version, "dataset": self._dataset(), "images": self._identity, **self._order, "epoch": epoch, "left": ranges}

    def load_state_dict(self, state: Mapping[str, Any]) -> None:
        """Makes the next pass continue from a position. The numbers of processes and threads and the batch size may differ.

        The loader goes to the state's version of the dataset, unless it was given a `version` and the state is between two epochs.
        """
        if state.get("version") not in (STATE_VERSION, LANES_STATE_VERSION):
            raise ValueError("this is not the state of an imgcalc.Loader, or a newer release wrote it")
        if state["left"] is not None:
            self._use(self._source_of(state))
            self._question = None
        elif self._follows_state and state.get("dataset", {}).get("digest") == self._dataset()["digest"]:
            self._stay_on(state["dataset"])
        self._order = {"seed": state["seed"], "window": state["window"]}
        left = None if state["left"] is None else [(start, end) for start, end in state["left"]]
        self._go_to(_Position(state["epoch"], left))

    def file_names(self, ids: Iterable[int]) -> list[str]:
        """The names that these images had in their source. The first call reads the names of all images."""
        if self._names is None:
            self._names = self._source.names()
        return [self._names[int(number)] for number in ids]

    @property
    def bytes_read(self) -> int:
        """Bytes read from the base so far, without those that the cache served."""
        return self._source.bytes_read()

    def __reduce__(self) -> Any:
        raise TypeError("a Loader has its own threads and cannot be pickled; make one in each process, and save its state_dict()")

    def _use(self, source: _imgcalc.Source) -> None:
        self._source = source
        #: Number of images in the split, for all processes together.
        self.images, self._identity = source.images()
        #: The version of the dataset that this loader reads, whatever is appended later.
        self.version, self._appended, self._has_lanes = source.version()
        self._names = None

    def _dataset(self) -> dict[str, Any]:
        return {"digest": self._source.manifest().digest, "version": self.version, "appended": list(self._appended)}

    def _pinned(self, dataset: Mapping[str, Any], without_lanes: bool = False) -> _imgcalc.Source:
        pin = {"version": dataset["version"], "appended": dataset.get("appended"), "without_lanes": without_lanes}
        return self._source.pinned(self._settings, json.dumps(pin))

    def _agree(self) -> None:
        """An append may land between the starts of two processes."""
        if self._question is not None and _ranks.is_distributed():
            agreed = _ranks.agree(self._question, self._dataset())
            self._question = None
            if agreed != self._dataset():
                self._use(self._pinned(agreed))

    def _stay_on(self, dataset: Mapping[str, Any]) -> None:
        """Goes to the version of a state from between two epochs, if all of its images are still there."""
        if dataset["appended"] == self._appended:
            return
        try:
            self._use(self._pinned(dataset))
            self._question = None
            said = f'the loader stays on version {self.version} of the dataset, as saved; version="latest" reads appended images too'
        except _imgcalc.DataError as error:
            said = f"the loader reads version {self.version} of the dataset instead of the saved one: {error}"
        warnings.warn(said, stacklevel=3)

    def _source_of(self, state: Mapping[str, Any]) -> _imgcalc.Source:
        """The images and the order that a position within an epoch refers to."""
        without_lanes = state["version"] == STATE_VERSION
        if state["images"] == self._identity and without_lanes != self._has_lanes:
            return self._source
        if "dataset" in state:
            candidates = [state["dataset"]] if state["dataset"]["digest"] == self._dataset()["digest"] else []
        else:
            # Release e82cca72 saved only a digest of the images. They are those of the first few parts.
            counts = range(len(self._appended), -1, -1)
            candidates = [{"version": max(self.version - back, 0), "appended": self._appended[:count]} for back, count in enumerate(counts)]
        for dataset in candidates:
            source = self._pinned(dataset, without_lanes)
            if source.images()[1] == state["images"]:
                return source
        raise ValueError(
            "the state is from the middle of an epoch over other images; use set_epoch() to start one anew or, if the dataset was "
            "imported again, give the loader the name under which `imgcalc df` lists the former one"
        )

    def _go_to(self, position: _Position) -> None:
        self._next, self._now = position, lambda: position

    def _share(self, left: list[tuple[int, int]] | None) -> str:
        import torch.distributed as group

        self._agree()
        rank, ranks = self._shard or ((group.get_rank(), group.get_world_size()) if _ranks.is_distributed() else (0, 1))
        share = {"rank": rank, "ranks": ranks, "batch_size": self.batch_size, "drop_last": self._drop_last}
        return json.dumps({**share, "left": [(0, self.images)] if left is None else left})

    def _batches(self, make: Callable[[_imgcalc.Batch], Any], together: int) -> Iterator[Any]:
        """Yields the batches of the next pass. Threads make them in advance, `together` at a time, while the native code reads ahead."""
        if os.getpid() != self._process:
            raise RuntimeError("a Loader does not survive a fork; make one in each process, and do not put it into a DataLoader")
        start, share = self._next, self._share(self._next.left)
        epoch = self._source.epoch(json.dumps({**self._order, "epoch": start.epoch}), share)
        steps, taken, has_ended = _imgcalc.steps(share), 0, threading.Event()
        if steps == 0 and start.left is None:
            raise ValueError(f"drop_last leaves no batch of {self.batch_size} from {self.images} images")

        def position() -> _Position:
            if taken == steps:
                return _Position(start.epoch + 1)
            return _Position(start.epoch, epoch.left_after(taken)) if taken else start

        def when_read(batches: list[_imgcalc.Batch]) -> deque[Any]:
            for batch in batches:
                while not batch.wait(LOOK_SECONDS):
                    if has_ended.is_set() or not threading.main_thread().is_alive():
                        raise CancelledError
            return deque(map(make, batches))

        self._next, self._now = _Position(start.epoch + 1), position
        pool = ThreadPoolExecutor(self._threads, thread_name_prefix="imgcalc")
        waiting: deque[Future[deque[Any]]] = deque()
        coming = iter(epoch.next, None)
        try:
            while taken < steps:
                while len(waiting) <= self._threads and (batches := list(itertools.islice(coming, together))):
                    waiting.append(pool.submit(when_read, batches))
                if not waiting[0].done() and not wait([waiting[0]], WARN_SECONDS).done:
                    warnings.warn("the base is slow or does not respond; the loader is still waiting", RuntimeWarning, stacklevel=2)
                made = waiting.popleft().result()
                while made:
                    taken += 1
                    # No name here refers to the batch while the caller has it, so its buffer is free as soon as the caller is done.
                    yield made.popleft()
        except Exception:
            # Another pass continues where this one failed.
            self._go_to(position())
            raise
        finally:
            has_ended.set()
            pool.shutdown(wait=False, cancel_futures=True)
            if self._now is position:
                # This lets go of the epoch's row groups.
                last = position()
                self._now = lambda: last

    def _rendered(self, batch: _imgcalc.Batch) -> tuple[Any, ...]:
        import torch

        from .batches import labels_of

        ids = torch.from_numpy(batch.ids())
        pictures = self._buffers.take(len(ids) * math.prod(self.shape), np.uint8 if self._has_bytes else np.float32)
        (batch.render_bytes if self._has_bytes else batch.render)(pictures)
        parts = torch.from_numpy(pictures).view(len(ids), *self.shape), labels_of(batch, self.shape[1:]), ids
        return parts if self._has_ids else parts[:2]

    def _packed(self, batch: _imgcalc.Batch) -> Any:
        import torch

        from .batches import CompactBatch, labels_of

        if self.device.type == "cuda":
            # PyTorch uses pinned memory again once the copy from it has finished. Without the device, each thread would open GPU 0.
            with torch.cuda.device(self.device):
                values = torch.empty(batch.packed_length(), dtype=torch.int32, device="cpu", pin_memory=True)
        else:
            values = torch.from_numpy(self._buffers.take(batch.packed_length(), np.int32))
        batch.pack(values.numpy().view(np.uint32))
        return CompactBatch(values, labels_of(batch, self.shape[1:]), torch.from_numpy(batch.ids()))


def _url(base: str | os.PathLike[str] | Base) -> str:
    if isinstance(base, Base):
        return base.url
    return base if isinstance(base, str) else _imgcalc.folder_url(Path(base).absolute())


def _cores() -> int:
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def _positive(name: str, number: Any) -> int:
    if not 1 <= operator.index(number) < 1 << 16:
        raise ValueError(f"{name} = {number}: must be from 1 to 65535")
    return int(number)


def _for_each_colour(name: str, values: Sequence[float]) -> list[float]:
    if np.size(values) not in (1, 3):
        raise ValueError(f"{name} needs one number each for red, green and blue, or one for all")
    return [float(value) for value in np.broadcast_to(values, 3)]
