"""Runs work in a forked process, and measures the time and memory of that process and all that it starts."""

import contextlib
import json
import os
import select
import signal
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

Figures = dict[str, float]

#: The clock starts after the first batch and this share of the measured time, so that batches made ahead do not count.
WARM_UP = 0.2


def forked(work: Callable[[], Figures], limit: float | None = None) -> Figures:
    """Returns the result of work in a new process group, which is then killed. Forking saves importing torch again."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            os.setpgid(0, 0)
            os.write(writing, json.dumps(work()).encode())
        except BaseException:  # noqa: BLE001
            traceback.print_exc()
            os.write(writing, b"null")
        finally:
            os.killpg(os.getpid(), signal.SIGKILL)
    os.close(writing)
    try:
        if not select.select([reading], [], [], limit)[0]:
            raise TimeoutError(f"there is no result after {limit} s")
        result = json.loads(os.read(reading, select.PIPE_BUF) or "null")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child, signal.SIGKILL)
        os.waitpid(child, 0)
        os.close(reading)
    if result is None:
        raise RuntimeError("the process has failed; see above")
    return result


def measured(batches: Iterator[int], seconds: float) -> Figures:
    """Takes batches from a generator that has not started yet. Call it through `forked`."""
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:1])
    memory = pss([os.getppid(), os.getpid()])
    next(batches)
    taken(batches, WARM_UP * seconds)
    began = time.perf_counter()
    images = taken(batches, seconds)
    wall = time.perf_counter() - began
    now = group()
    # Sampling the memory would slow the loader down, so the kernel's record of each process's peak is used.
    freed = sum(kibibytes(process, "status", "VmHWM") - kibibytes(process, "status", "VmRSS") for process in now)
    memory = pss([os.getppid(), *now]) + freed - memory
    return {"wall": images / wall, "memory": memory / 1024}


def taken(batches: Iterator[int], seconds: float) -> int:
    images, end = 0, time.perf_counter() + seconds
    while time.perf_counter() < end:
        images += next(batches)
    return images


def stat(process: int) -> list[str]:
    """The fields of /proc/PID/stat after the name; none if the process has ended."""
    return read(process, "stat").rpartition(")")[2].split()


def group() -> list[int]:
    """The processes in the group of this one."""
    processes = [int(name) for name in os.listdir("/proc") if name.isdigit()]
    return [process for process in processes if process == os.getpid() or stat(process)[2:3] == [str(os.getpid())]]


def pss(processes: list[int]) -> int:
    return sum(kibibytes(process, "smaps_rollup", "Pss") for process in processes)


def kibibytes(process: int, file: str, field: str) -> int:
    lines = read(process, file).splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith(f"{field}:"))


def read(process: int, file: str) -> str:
    try:
        return Path(f"/proc/{process}/{file}").read_text(errors="replace")
    except OSError:
        return ""
