"""Compares `imgcalc predict` with Daft on loose objects in a slow mock of S3, and checks every row of both.

Daft's settings are tuned first, one at a time. It needs Linux, and the packages daft, onnx, onnxruntime and pyarrow.
"""

import importlib.metadata
import json
import math
import resource
import statistics
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pyarrow.parquet
import tiny_images
from mock_store import BUCKET, URL, MockStore
from predict_usage import Usage, argument_parser, measured, predict_command, report

PEERS = [sys.executable, Path(__file__).with_name("predict_store_peers.py")]
SOURCE = f"{URL}/images"
SIDE = 32
LATENCY_SECONDS = 0.03
REFUSED_SHARE = 0.02
#: Tuning starts from the first value of each.
DAFT_SETTINGS: dict[str, list[Any]] = {
    "max_connections": [128, 32, 512],
    "into_batches": [1000, 100, 4000, None],
    "retry_initial_backoff_ms": [10, 1000],
    "retry_mode": ["standard", "adaptive"],
    "use_process": [False, True],
}


@dataclass
class Run:
    usage: Usage
    requests: int
    store_cpu_seconds: float


class Comparison:
    def __init__(self, programs: Path, folder: Path, count: int) -> None:
        self.programs = programs
        self.folder = folder
        self.model = tiny_images.write_model(folder, SIDE)
        self.store = MockStore(LATENCY_SECONDS, REFUSED_SHARE)
        images = tiny_images.pixels(0, count, SIDE)
        names = [f"{number:07}.png" for number in range(count)]
        self.expected = list(zip(names, tiny_images.classes(images), strict=True))
        for name, file in zip(names, tiny_images.png_files(images), strict=True):
            self.store.put(f"images/{name}", file)

    def new_table(self) -> Path:
        """In a folder of its own, because `predict` would reuse the answers of a table beside it."""
        return Path(tempfile.mkdtemp(dir=self.folder), "table.parquet")

    def run(self, command: list[Any], table: Path | None, seconds_max: float = math.inf) -> Run:
        self.store.take_requests()
        start = time.process_time()
        usage = measured(command, self.store.environment(), seconds_max, has_memory=False)
        run = Run(usage, len(self.store.requests), time.process_time() - start)
        if table:
            rows = pyarrow.parquet.read_table(table).to_pylist()
            if sorted((row["file"].removeprefix(f"{SOURCE}/"), str(row["class"])) for row in rows) != self.expected:
                raise SystemExit(f"{command} has written a wrong table")
        return run

    def predict(self) -> Run:
        table = self.new_table()
        return self.run(predict_command(self.programs, SOURCE, self.model, table), table)

    def daft(self, settings: dict[str, Any], seconds_max: float = math.inf) -> Run:
        table = self.new_table()
        return self.run([*PEERS, "daft", SOURCE, self.model, table, SIDE, json.dumps(settings)], table, seconds_max)

    def fetch(self) -> Run:
        return self.run([*PEERS, "fetch", f"/{BUCKET}/{self.store.sorted_keys[0]}", len(self.expected)], None)

    def tune_daft(self) -> dict[str, Any]:
        """A trial ends once it has taken longer than the best."""
        best = {name: values[0] for name, values in DAFT_SETTINGS.items()}
        # The first run fills the caches.
        seconds = min(self.daft(best).usage.seconds for _ in range(2))
        for name, values in DAFT_SETTINGS.items():
            for value in values[1:]:
                try:
                    trial_seconds = self.daft(best | {name: value}, seconds).usage.seconds
                except TimeoutError:
                    trial_seconds = math.inf
                if trial_seconds < seconds:
                    seconds = trial_seconds
                    best[name] = value
                print(f"after trying {name}={value}: {seconds:.1f} s with {best}", file=sys.stderr)
        return best


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--objects", type=int, default=20_000)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--daft", type=json.loads, metavar="JSON", help="its settings, in place of tuning; {} for its defaults")
    given = parser.parse_args()
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with tempfile.TemporaryDirectory() as folder:
        comparison = Comparison(given.programs, Path(folder), given.objects)
        settings = comparison.tune_daft() if given.daft is None else given.daft
        daft, predict = zip(*((comparison.daft(settings), comparison.predict()) for _ in range(given.runs)), strict=True)
        fetch = comparison.fetch()

    def rates(seconds: list[float]) -> list[str]:
        median = statistics.median(seconds)
        spread = f"{given.objects / max(seconds):,.0f} to {given.objects / min(seconds):,.0f}" if len(seconds) > 1 else ""
        return [f"{given.objects / median:,.0f}", spread, f"{statistics.median(run.usage.seconds for run in daft) / median:.2f}"]

    rows = []
    for name, runs in [("Daft", daft), ("`predict`", predict), ("only requests, once", (fetch,))]:
        costs = zip(*((run.usage.cpu_seconds, run.store_cpu_seconds, run.requests / given.objects) for run in runs), strict=True)
        rows.append([name, *rates([run.usage.seconds for run in runs]), *(f"{statistics.median(cost):.2f}" for cost in costs)])
    rows.insert(1, ["Daft, without its start and imports", *rates([run.usage.summary for run in daft]), "", "", ""])
    chosen = ", ".join(f"`{name}={value}`" for name, value in settings.items()) or "its defaults"
    title = (
        f"{given.objects:,} objects, {1000 * LATENCY_SECONDS:.0f} ms of latency and {100 * REFUSED_SHARE:.0f} % of 503s; "
        f"medians of {given.runs} alternating runs. Daft {importlib.metadata.version('daft')} has {chosen}"
    )
    report(given.publish, title, ["images a second", "range", "× Daft", "CPU seconds", "the mock's CPU seconds", "requests for an image"], rows)


if __name__ == "__main__":
    main()
