"""Makes a loader's batches in advance, and counts the time that its caller waits for them."""

from __future__ import annotations

import threading
import time
import warnings
from collections import deque
from collections.abc import Callable
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor, wait
from typing import Any

from . import _imgcalc

#: Seconds between two looks at whether a waiting thread is still needed.
LOOK_SECONDS = 0.1
#: Seconds before a wait causes a warning.
WARN_SECONDS = 60

#: When the images had arrived, and their batches.
Job = Future[tuple[float, deque[Any]]]


class Threads:
    def __init__(self, count: int, make: Callable[[_imgcalc.Batch], Any], waits: dict[str, float]) -> None:
        self._pool = ThreadPoolExecutor(count, thread_name_prefix="imgcalc")
        self._make = make
        self._waits = waits
        self._has_ended = threading.Event()
        self._given_at: float | None = None

    def start(self, batches: list[_imgcalc.Batch]) -> Job:
        return self._pool.submit(self._when_read, batches)

    def result(self, job: Job) -> deque[Any]:
        asked_at = time.perf_counter()
        self._waits["training"] += asked_at - (self._given_at or asked_at)
        if not job.done() and not wait([job], WARN_SECONDS).done:
            warnings.warn("the base is slow or does not respond; the loader is still waiting", RuntimeWarning, stacklevel=3)
        read_at, made = job.result()
        self._given_at = time.perf_counter()
        self._waits["store"] += max(read_at - asked_at, 0)
        self._waits["decoding"] += self._given_at - max(read_at, asked_at)
        return made

    def end(self) -> None:
        self._has_ended.set()
        self._pool.shutdown(wait=False, cancel_futures=True)

    def _when_read(self, batches: list[_imgcalc.Batch]) -> tuple[float, deque[Any]]:
        read_at = 0.0
        for batch in batches:
            while not batch.wait(0):
                if self._has_ended.is_set() or not threading.main_thread().is_alive():
                    raise CancelledError
                batch.wait(LOOK_SECONDS)
                read_at = time.perf_counter()
        return read_at, deque(map(self._make, batches))
