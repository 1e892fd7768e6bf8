"""Runs the commands of the benchmarks with tiny images, and takes their time, memory and reads from Linux."""

import argparse
import contextlib
import json
import os
import resource
import select
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pyarrow.parquet
import tiny_images
from publish import publish

SAMPLE_SECONDS = 0.1


@dataclass
class Usage:
    seconds: float
    cpu_seconds: float
    #: The peak of each program.
    mebibytes: dict[str, float]
    #: Unlike those samples, this includes a peak just before a process ends, if it is above the benchmark's own.
    largest_mebibytes: float
    #: By all its processes, from any file or pipe.
    bytes_read: int
    summary: Any


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("programs", type=Path, help="the folder with imgcalc and imgcalc-worker")
    parser.add_argument("--publish", metavar="CHAPTER")
    return parser


def environment(more: dict[str, str]) -> dict[str, str]:
    """Without the caller's group, store and proxy."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "IMGCALC_")) and not name.lower().endswith("_proxy")}
    return kept | {"IMGCALC_PYTHON": sys.executable} | more


def predict_command(programs: Path, source: Path | str, model: Path, out: Path | str) -> list[Any]:
    options = ["--model", model, *tiny_images.MODEL_OPTIONS, "--out", out, "--json"]
    return [programs / "imgcalc", "--data-dir", model.with_name("data"), "predict", source, *options]


def process_facts(process: int | str, file: str) -> dict[str, str]:
    lines = Path(f"/proc/{process}/{file}").read_text().splitlines()
    return {words[0].rstrip(":"): words[1] for words in map(str.split, lines) if len(words) > 1}


def note_peaks(process: int, mebibytes: dict[str, float]) -> None:
    """Also those of its descendants. Any of them may end meanwhile."""
    with contextlib.suppress(OSError, KeyError):
        status = process_facts(process, "status")
        mebibytes[status["Name"]] = max(mebibytes.get(status["Name"], 0), int(status["VmHWM"]) / 1024)
        for children in Path(f"/proc/{process}/task").glob("*/children"):
            for child in children.read_text().split():
                note_peaks(int(child), mebibytes)


def measured(command: list[Any], variables: dict[str, str], seconds_max: float = 86_400, has_memory: bool = True) -> Usage:
    """The command must print JSON. Sampling its memory takes some CPU time."""
    mebibytes: dict[str, float] = {}
    with tempfile.TemporaryFile("w+") as printed, tempfile.TemporaryFile("w+") as messages:
        start = time.perf_counter()
        process = subprocess.Popen(list(map(str, command)), stdout=printed, stderr=messages, env=environment(variables), start_new_session=True)
        ended = os.pidfd_open(process.pid)
        try:
            while not select.select([ended], [], [], SAMPLE_SECONDS)[0]:
                if time.perf_counter() - start > seconds_max:
                    raise TimeoutError(command)
                if has_memory:
                    note_peaks(process.pid, mebibytes)
            seconds = time.perf_counter() - start
        finally:
            os.killpg(process.pid, signal.SIGKILL)
            os.close(ended)
            # A process inherits the counts of the children that it waits for.
            read_before = int(process_facts("self", "io")["rchar"])
            _, process.returncode, used = os.wait4(process.pid, 0)
        bytes_read = int(process_facts("self", "io")["rchar"]) - read_before
        printed.seek(0)
        messages.seek(0)
        if process.returncode:
            raise ChildProcessError(f"{command} has failed:\n{messages.read()}")
        # A child starts with its parent's peak.
        is_own_peak = used.ru_maxrss > resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        largest = max([*mebibytes.values(), used.ru_maxrss / 1024 if is_own_peak else 0])
        return Usage(seconds, used.ru_utime + used.ru_stime, mebibytes, largest, bytes_read, json.load(printed))


def check_shard_table(parts: list[Any], shards: int, shard_images: int) -> None:
    """Compares every name and class in these Parquet files with those that `tiny_images` computes."""
    batches = (batch for part in parts for batch in pyarrow.parquet.ParquetFile(part).iter_batches(columns=["file", "class"]))
    rows = (row for batch in batches for row in zip(batch["file"].to_pylist(), batch["class"].to_pylist(), strict=True))
    classes = (name for shard in range(shards) for name in tiny_images.classes(tiny_images.pixels(shard, shard_images, tiny_images.SHARD_SIDE)))
    for position, (row, name) in enumerate(zip(rows, classes, strict=True)):
        if row != (f"{position // shard_images:06}.tar/{position:010}.png", name):
            raise SystemExit(f"row {position} is {row}, and should have class {name}")


def report(chapter: str | None, title: str, head: list[str], rows: list[list[str]], options: str = "") -> None:
    print(title, *(" | ".join(row) for row in [["", *head], *rows]), sep="\n")
    if chapter:
        publish("predict", chapter, f"tests/benches/{Path(sys.argv[0]).name} {options}".strip(), {"title": title, "head": head, "rows": rows})
