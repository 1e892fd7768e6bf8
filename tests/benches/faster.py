"""Measures a classifier from `imgcalc find --faster`, from stored files to answers, or tries the host's audit.

It needs Linux, the packages imgcalc, onnx, onnxruntime and pillow, and ORT_DYLIB_PATH for the hosts. Times are the CPU time of this
process and the host together, with one thread for each net. Bytes read are those that this process gets from files, cached or not.
"""

import argparse
import contextlib
import http.client
import json
import random
import re
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import imgcalc
import numpy as np
from faster_plain import Drafts, Plain, Predicted
from PIL import Image, ImageFilter
from publish import publish

# The rows take turns after this many images, so that a busy machine slows all alike.
CHUNK = 256
WARM_UP = 32
AUDIT_IMAGES = 20_000
AUDIT_CHUNK = 100
SIGMA = 1.5


class Counting(http.client.HTTPConnection):
    sent = 0

    def send(self, data: bytes) -> None:
        Counting.sent += len(data)
        super().send(data)


class Served:
    """A host and its client."""

    def __init__(self, process: int, address: str) -> None:
        # What clock_getcpuclockid returns.
        self.clock = ~process << 3 | 2
        self.address = address
        self.client = imgcalc.Host(address)

    def __call__(self, images: list[Any]) -> list[str]:
        return [answer.name for answer in self.client.classify(images)]

    def metrics(self) -> dict[str, float]:
        """The audit's metrics, and the number of answers of each step."""
        with contextlib.closing(http.client.HTTPConnection(self.address)) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        lines = re.findall(r'(?m)^imgcalc_host_(?:(audit_\w+)|answers_total.*step="([^"]+)").* (\S+)$', text)
        return {name or step: float(value) for name, step, value in lines}


@contextlib.contextmanager
def serving(program: str, package: Path) -> Iterator[Served]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    with subprocess.Popen([program, package, "--listen", address, "--threads", "1"], stdout=subprocess.DEVNULL) as process:
        try:
            yield Served(process.pid, address)
        finally:
            process.kill()


class Row:
    def __init__(self, name: str, classify: Callable[[list[Path]], list[str]], files: list[Path]) -> None:
        self.name = name
        self.classify = classify
        self.files = files
        self.answers: list[str] = []
        self.used = np.zeros(4)
        classify(files[-WARM_UP:])

    def counters(self) -> np.ndarray:
        host = time.clock_gettime(self.classify.clock) if isinstance(self.classify, Served) else 0
        read = int(Path("/proc/self/io").read_text().split()[1])
        return np.array([1e6 * (time.process_time() + host), 1e6 * host, read, Counting.sent])

    def run(self, start: int) -> None:
        before = self.counters()
        self.answers += self.classify(self.files[start : start + CHUNK])
        self.used += self.counters() - before

    def result(self, model: "Row") -> dict[str, Any]:
        labels = [file.parent.name for file in self.files]
        own = np.array(self.answers)
        reference = np.array(model.answers)
        gains = (own == labels).astype(int) - (reference == labels)
        # Bonett and Price's interval for paired proportions adds one pair of each discordant kind.
        adjusted = np.append(gains, [1, -1])
        margin = 1.96 * adjusted.std() / np.sqrt(len(adjusted))
        return {
            "name": self.name,
            **dict(zip(["cpu_us", "host_us", "bytes_read", "bytes_sent"], self.used / len(own), strict=True)),
            "ratio": model.used[0] / self.used[0],
            "changed": 100 * np.mean(own != reference),
            "accuracy": 100 * np.mean(own == labels),
            "points": 100 * gains.mean(),
            "interval": [100 * (adjusted.mean() + side * margin) for side in (-1, 1)],
            "metrics": self.classify.metrics() if isinstance(self.classify, Served) else {},
        }


def compare(given: argparse.Namespace, files: list[Path]) -> list[dict[str, Any]]:
    http.client.HTTPConnection = Counting
    with contextlib.ExitStack() as hosts:

        def served(package: Path) -> Served:
            return hosts.enter_context(serving(given.host, package))

        cascade = served(given.package)
        package = cascade.client.package
        if unknown := {file.parent.name for file in files} - set(package["classes"]):
            raise SystemExit(f"the model has no classes {sorted(unknown)}")
        model = Plain(given.model, package, files[-WARM_UP:])
        rows = [Row("the model, Pillow", model, files)]
        if given.int8:
            rows.append(Row("the model in int8, Pillow", Plain(given.int8, package, files[-WARM_UP:]), files))
        rows.append(Row("with students, predictor", Predicted(given.package, CHUNK), files))
        if not given.brief:
            rows.append(Row("with students, predictor, single images", Predicted(given.package, 1), files))
            rows.append(Row("with students, host", cascade, files))
        if given.converted:
            converted = [given.converted / file.relative_to(given.images).with_suffix(".ic") for file in files]
            rows.append(Row("with students on converted files, predictor", Predicted(given.package, CHUNK), converted))
            rows.append(Row("with students on converted files, host", served(given.package), converted))
        if given.drop_in:
            rows.append(Row("the drop-in file, Pillow", Plain(given.drop_in, package, files[-WARM_UP:]), files))
        if "students" in package:
            last = Plain(given.package, package, files[-WARM_UP:])
            rows.append(Row("the same students with Pillow's `draft`", Drafts(given.package, package, last), files))
        for start in range(0, len(files), CHUNK):
            for row in rows:
                row.run(start)
        results = [row.result(rows[0]) for row in rows]
    columns = {
        "CPU, µs": "{cpu_us:,.0f}",
        "× as fast": "{ratio:.1f}",
        "changed, %": "{changed:.2f}",
        "accuracy, %": "{accuracy:.1f}",
        "difference, points": "{points:+.2f} ({interval[0]:+.2f} to {interval[1]:+.2f})",
        "bytes read": "{bytes_read:,.0f}",
    }
    cells = [[result["name"], *(cell.format_map(result) for cell in columns.values())] for result in results]
    print("\n".join(map(" | ".join, [["", *columns], *cells])))
    if given.publish:
        table = {"title": f"{len(files):,} unseen images", "head": list(columns), "rows": cells}
        publish("faster", given.publish, "tests/benches/faster.py", table)
    return results


def blurred(file: Path) -> np.ndarray:
    return np.asarray(Image.open(file).convert("RGB").filter(ImageFilter.GaussianBlur(SIGMA)))


def audit(given: argparse.Namespace, files: list[Path]) -> list[dict[str, Any]]:
    """Each trial has a fresh host, whose images change after it has seen many unchanged ones."""
    print("| trial | images | sent | audited | changed | alarm |\n|---:|---|---:|---:|---:|---|")
    results = []
    for trial in range(1, given.audit + 1):
        with serving(given.host, given.package) as host:
            for name, prepare in [("unchanged", Path), ("blurred", blurred)]:
                before = now = host.metrics()
                sent = 0
                while sent < AUDIT_IMAGES and not now["audit_alarm"]:
                    sent += len(host([prepare(file) for file in random.choices(files, k=AUDIT_CHUNK)]))
                    now = host.metrics()
                audited, changed = (int(now[key] - before[key]) for key in ("audit_images_total", "audit_changes_total"))
                print(f"| {trial} | {name} | {sent:,} | {audited} | {changed} | {'yes' if now['audit_alarm'] else 'no'} |")
                results.append({"trial": trial, "images": name, "sent": sent, "metrics": now})
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("images", type=Path, help="class folders of JPEG files for the test")
    parser.add_argument("package", type=Path, help="the package with students")
    mode = parser.add_mutually_exclusive_group(required=True)
    mode.add_argument("--model", type=Path, help="the model's ONNX file; `find` keeps it under `models` in its base")
    mode.add_argument("--audit", type=int, metavar="TRIALS", help="try the audit instead")
    parser.add_argument("--int8", type=Path, help="the model in int8; `imgcalc status --json` has its key in the base")
    parser.add_argument("--converted", type=Path, help="the same folders with .ic files")
    parser.add_argument("--drop-in", type=Path, help="the drop-in file")
    parser.add_argument("--brief", action="store_true", help="leave out the host and single images, for a slow model")
    parser.add_argument("--host", default="imgcalc-host", help="the program")
    parser.add_argument("--limit", type=int, help="use only so many images")
    parser.add_argument("--publish", metavar="CHAPTER", help="keep the table for this chapter of docs/benchmarks/faster.md")
    given = parser.parse_args()
    files = sorted(given.images.glob("*/*.*"))
    random.seed(0)
    random.shuffle(files)
    results = (compare if given.model else audit)(given, files[: given.limit])
    print(f"\n{json.dumps(results)}")


if __name__ == "__main__":
    main()
