"""Measures what a prediction costs on one coordinator and one worker, with its shards and its table in a mock of S3.

A small source is enlarged once by larger shards, and once by more shards. That separates the cost of a shard from that of an image.
It needs Linux, and the packages onnx, onnxruntime and pyarrow.
"""

import contextlib
import io
import re
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import tiny_images
from mock_store import URL, MockStore, Request
from predict_usage import (
    argument_parser,
    check_shard_table,
    environment,
    measured,
    note_peaks,
    predict_command,
    process_facts,
    report,
)

#: Shards of under 2 MiB would share their bookkeeping, which real ones do not.
SHARD_IMAGES = 2500
GROWTH = 4
HIDDEN = "table/.imgcalc"
START_SECONDS_MAX = 120

Costs = dict[str, float]


@contextlib.contextmanager
def running(command: list[Any], log: Path, store: MockStore) -> Iterator[int]:
    variables = environment(store.environment())
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output, env=variables, cwd=log.parent) as process:
        try:
            yield process.pid
        finally:
            process.terminate()


def address_in(log: Path) -> str:
    for _ in range(10 * START_SECONDS_MAX):
        if found := re.search("listens on (.*?);", log.read_text()):
            return found[1]
        time.sleep(0.1)
    raise SystemExit(f"the coordinator has not started:\n{log.read_text()}")


def log_bytes(data: Path) -> int:
    """A segment is created full of zeros."""
    return sum(len(file.read_bytes().rstrip(b"\0")) for file in data.glob("ledger/segment-*"))


def step_costs(status: Any, requests: list[Request]) -> Costs:
    """With one worker, a task lasts until the next one starts. The last one ends with the last request that changes the store."""
    starts = sorted((attempt["started_at_ms"] / 1000, task["what"].split()[0]) for task in status["attempts"] for attempt in task["attempts"])
    ends = [*(start for start, _ in starts[1:]), max(request.time for request in requests if request.kind in ("PUT", "DELETE")) + 0.001]
    costs: Costs = defaultdict(float)
    for (start, step), end in zip(starts, ends, strict=True):
        during = [request for request in requests if start <= request.time < end]
        costs[f"{step}: tasks"] += 1
        costs[f"{step}: seconds"] += end - start
        costs[f"{step}: requests"] += len(during)
        costs[f"{step}: kB read and written"] += sum(request.bytes_read + request.bytes_written for request in during) / 1000
    return costs


def store_costs(store: MockStore, requests: list[Request]) -> Costs:
    costs: Costs = {f"{kind} requests": sum(request.kind == kind for request in requests) for kind in ["GET", "HEAD", "LIST", "PUT", "DELETE"]}
    of_shards = [request for request in requests if request.key.startswith("source/")]
    costs["requests for shards"] = len(of_shards)
    costs["read from shards, kB"] = sum(request.bytes_read for request in of_shards) / 1000
    for name, prefix in {"shards": "source/", "table": "table/part-", "kept answers": f"{HIDDEN}/answers/", "catalog": f"{HIDDEN}/catalog"}.items():
        costs[f"{name}, kB"] = sum(stored.size for stored in store.below(prefix)) / 1000
    costs["files of kept answers"] = len(store.below(f"{HIDDEN}/answers/"))
    return costs


def measure(programs: Path, cache: Path, shards: int, shard_images: int, latency_seconds: float) -> tuple[Costs, Costs]:
    """The costs of the whole run, and those of its steps."""
    store = MockStore(latency_seconds)
    for shard in tiny_images.shards(cache, shards, shard_images):
        store.put(f"source/{shard.name}", shard)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        data = folder / "coordinator"
        log = folder / "coordinator.log"
        coordinator = stack.enter_context(running([programs / "imgcalc", "--data-dir", data, "coordinator", "--listen=127.0.0.1:0"], log, store))
        address = address_in(log)
        worker = stack.enter_context(running([programs / "imgcalc-worker", "--coordinators", address, "--threads=1"], folder / "worker.log", store))
        model = tiny_images.write_model(folder, tiny_images.SHARD_SIDE)
        command = [*predict_command(programs, f"{URL}/source", model, f"{URL}/table"), "--to", address]
        empty_log_bytes = log_bytes(data)
        usage = measured(command, store.environment())
        requests = store.take_requests()
        peaks: Costs = {}
        note_peaks(worker, peaks)
        coordinator_peak = int(process_facts(coordinator, "status")["VmHWM"]) / 1024
        status = measured([programs / "imgcalc", "status", "--tasks", "--json", "--to", address], {}).summary
        if status["failed_attempts"]:
            raise SystemExit(f"some attempts have failed: {status['failures']}")
        costs = {
            "seconds": usage.seconds,
            "tasks": status["tasks_done"],
            **store_costs(store, requests),
            "ledger's log, kB": (log_bytes(data) - empty_log_bytes) / 1000,
            "coordinator, MiB": coordinator_peak,
            "worker's largest process, MiB": max(peaks.values()),
            "command, MiB": usage.mebibytes["imgcalc"],
        }
        costs["nothing to do: seconds"] = measured(command, store.environment()).seconds
        costs["nothing to do: requests"] = len(store.take_requests())
    check_shard_table([io.BytesIO(part.read(0, part.size)) for part in store.below("table/part-")], shards, shard_images)
    return costs, step_costs(status, requests)


def figure(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{round(value, 4):.3g}"


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("cache", type=Path, help="a folder that keeps the shards")
    parser.add_argument("--shards", type=int, default=100, help="in the small source")
    parser.add_argument("--latency-ms", type=int, default=0)
    given = parser.parse_args()
    sizes = [(given.shards, SHARD_IMAGES), (given.shards, GROWTH * SHARD_IMAGES), (GROWTH * given.shards, SHARD_IMAGES)]
    totals, steps = zip(*(measure(given.programs.resolve(), given.cache, *size, given.latency_ms / 1000) for size in sizes), strict=True)
    added_shards = (GROWTH - 1) * given.shards

    def row(name: str, columns: tuple[Costs, ...]) -> list[str]:
        small, larger, more = (costs[name] for costs in columns)
        return [name, *map(figure, [small, larger, more, (more - larger) / added_shards, 1e6 * (larger - small) / (added_shards * SHARD_IMAGES)])]

    head = [*(f"{shards:,} shards of {images:,}" for shards, images in sizes), "a further shard", "a further million images"]
    title = f"One worker with one thread, a model of one layer, and {given.latency_ms} ms of latency"
    for_task = ["ledger's log for a task, kB", *(figure(costs["ledger's log, kB"] / costs["tasks"]) for costs in totals), "", ""]
    report(given.publish, title, head, [*(row(name, totals) for name in totals[0]), for_task])
    report(given.publish and f"{given.publish}, by step", title, head, [row(name, steps) for name in steps[-1]])


if __name__ == "__main__":
    main()
