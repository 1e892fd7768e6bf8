"""Compares the gains that `imgcalc confirm` and `imgcalc deploy` print with one that this script measures.

It makes four small builds: on a folder and on an S3 server, with a search over nets and without. Then it times the spec's net on JPEG files
against each deployed package on converted images, from the request for a batch to its answers. The exit status is 1 unless all agree within
a fifth. It needs the Python packages imgcalc, onnxruntime, pillow and moto, and an idle machine.
"""

import argparse
import http.client
import io
import itertools
import json
import os
import random
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import imgcalc
import numpy as np
import onnxruntime
from PIL import Image
from publish import publish

CHAPTER = "Printed and measured"
HEAD = ["`confirm`", "`deploy`", "measured", "measured against Pillow and ONNX Runtime", "from the format, printed", "measured", "from the net, printed", "measured"]
TOLERANCE = 0.2
BATCH = 64
# Small batches stay in the processor's cache, which favours the plain code.
PLAIN_BATCH = 8
FORMAT = "1x1-b8-k4-q20"
SPEC = """
name = "{name}"
base = "{base}"
dataset = "images"
space = {{ samplings = ["1x1"], blocks = [8], keeps = {{ list = [4] }}, quants = [20] }}
buckets = {{ count = 1, sampled = 1, formats_per_bucket = 1 }}
baselines = {{ files = ["jpeg-source"] }}
profile = {{ batch = {batch} }}
net = {{ name = "small_resnet", width = 16, blocks = [1, 1] }}
training = {{ preset = "small-images", epochs = 3, batch_size = 16 }}
"""
# The spec's net misses this budget, so a found one is deployed.
SEARCH = """
[search.nets]
time = "0.99x fastest"
algorithm = { name = "random" }
budget = { trainings = 2 }
candidates = 4
epochs = 8
space = { names = ["resnet_like"], stem = 4, stages = [2], widths = [4, 8], depths = [1], kernels = [3] }
"""
Classify = Callable[[list[bytes]], object]


@dataclass
class Folder:
    path: Path
    title = "folder"

    def base(self) -> str:
        return str(self.path / "base")

    def put(self, key: str, contents: bytes) -> None:
        (self.path / key).write_bytes(contents)

    def get(self, key: str) -> bytes:
        return (self.path / key).read_bytes()


@dataclass
class Bucket:
    port: int
    title = "S3"

    def base(self) -> str:
        return "s3://bench/base"

    def put(self, key: str, contents: bytes) -> None:
        self._request("PUT", key, contents, {"x-amz-acl": "public-read", "Content-Type": "application/octet-stream"})

    def get(self, key: str) -> bytes:
        return self._request("GET", key, None, {})

    def _request(self, method: str, key: str, body: bytes | None, headers: dict[str, str]) -> bytes:
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, f"/bench/{key}".rstrip("/"), body, headers)
            reply = connection.getresponse()
            if reply.status != http.HTTPStatus.OK:
                sys.exit(f"{method} {key!r}: the S3 server answered {reply.status}")
            return reply.read()


@contextmanager
def s3_server(log: Path) -> Iterator[Bucket]:
    """Starts moto on a free port, and points the programs at it."""
    command = [sys.executable, "-u", "-m", "moto.server", "-H", "127.0.0.1", "-p", "0"]
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as server:
        try:
            deadline = time.monotonic() + 120
            while not (address := re.search(r"http://127\.0\.0\.1:([1-9]\d*)", log.read_text())):
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"the S3 server did not start:\n{log.read_text()}")
                time.sleep(0.1)
            for name in [name for name in os.environ if name.startswith("AWS_")]:
                del os.environ[name]
            os.environ.update(AWS_ENDPOINT=address[0], AWS_METADATA_ENDPOINT=address[0], AWS_ALLOW_HTTP="true", AWS_REGION="us-east-1")
            os.environ.update(AWS_ACCESS_KEY_ID="bench", AWS_SECRET_ACCESS_KEY="bench", NO_PROXY="127.0.0.1", no_proxy="127.0.0.1")
            bucket = Bucket(int(address[1]))
            bucket.put("", b"")
            yield bucket
        finally:
            server.kill()


def write_source(given: argparse.Namespace, folder: Path) -> None:
    """Writes the user's JPEG files to `source`, and one batch of them to `batch`."""
    files = random.Random(0).sample(sorted(given.images.glob("*/*.*")), given.count)
    for number, file in enumerate(files):
        image = Image.open(file).convert("RGB").resize((given.side, given.side))
        for place in [folder / "source" / file.parent.name] + [folder / "batch"] * (number < BATCH):
            place.mkdir(parents=True, exist_ok=True)
            image.save(place / f"{number}.jpg", quality=90)


def in_predictor(package: Path) -> Classify:
    predictor = imgcalc.Predictor(package)

    def classify(files: list[bytes]) -> None:
        for answer in predictor.predict(files):
            if answer.error:
                sys.exit(f"{package.name}: {answer.error}")

    return classify


def in_plain_code(package: Path) -> Classify:
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(package, options, providers=["CPUExecutionProvider"])
    (tensor,) = session.get_inputs()
    number_type = np.int16 if "int16" in tensor.type else np.float32

    def classify(files: list[bytes]) -> None:
        for start in range(0, len(files), PLAIN_BATCH):
            pixels = np.stack([np.asarray(Image.open(io.BytesIO(file))) for file in files[start : start + PLAIN_BATCH]])
            session.run(["probabilities"], {tensor.name: pixels.transpose(0, 3, 1, 2).astype(number_type, order="C") - 128})

    return classify


def pipeline(store: Folder | Bucket, key: str, images: Path, classify: Classify) -> Callable[[], float]:
    """Stores the files of a folder as one object. Returns a function that fetches and classifies them, and gives the seconds for that."""
    files = [file.read_bytes() for file in sorted(images.iterdir())]
    bounds = list(itertools.pairwise(itertools.accumulate(map(len, files), initial=0)))
    store.put(key, b"".join(files))

    def seconds() -> float:
        start = time.perf_counter()
        packed = store.get(key)
        fetching = time.perf_counter() - start
        # The rest runs on one thread without waiting, and its CPU time varies less than the wall clock's.
        start = time.process_time()
        classify([packed[first:end] for first, end in bounds])
        return fetching + time.process_time() - start

    return seconds


def compare(given: argparse.Namespace, store: Folder | Bucket, folder: Path) -> dict[str, list[float | None]]:
    """The figures under HEAD, for both builds on a store."""
    work = folder / store.title
    work.mkdir()

    def ask(*arguments: str | Path) -> Any:
        command = [given.programs.absolute() / "imgcalc", "--data-dir", work / "data", *arguments, "--json"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            sys.exit(f"imgcalc {arguments[0]} failed:\n{done.stderr}")
        return json.loads(done.stdout)

    ask("data", "import", folder / "source", "--base", store.base(), "--name=images", f"--size={given.side}", "--split=60/20/20")
    printed = {}
    pipelines = {}
    for name, search in [("formats", ""), ("nets", SEARCH)]:
        spec = work / f"{name}.toml"
        spec.write_text(SPEC.format(name=name, base=store.base(), batch=BATCH) + search)
        package = work / f"{name}.onnx"
        ask("build", spec)
        confirmed = ask("confirm", name, "--for=time", "--lose=30%", f"--formats={FORMAT}", "--trainings=0")
        printed[name] = confirmed["format"], ask("deploy", name, "--out", package)
        ask("encode", folder / "batch", "--codebook", package, "--out", work / name)
        pipelines[name] = pipeline(store, f"{name}.bin", work / name, in_predictor(package))
    # The build without a search has no net but the spec's.
    reference = work / "reference.onnx"
    ask("deploy", "formats", "--files=jpeg-source", "--out", reference)
    pipelines["reference"] = pipeline(store, "reference.bin", folder / "batch", in_predictor(reference))
    pipelines["plain"] = pipeline(store, "plain.bin", folder / "batch", in_plain_code(reference))
    rounds = [{name: statistics.median(seconds() for _ in range(3)) for name, seconds in pipelines.items()} for _ in range(given.rounds)]

    def measured(before: str, after: str) -> float:
        return statistics.median(times[before] / times[after] for times in rounds)

    def whole(name: str) -> list[float | None]:
        return [*(answer["speedup"] for answer in printed[name]), measured("reference", name), measured("plain", name)]

    parts = printed["nets"][0]["speedup_parts"]
    if parts["net"] is None:
        sys.exit("the search kept the spec's net; use more images")
    split = [parts["format"], measured("reference", "formats"), parts["net"], measured("formats", "nets")]
    return {f"{store.title}, the spec's net": whole("formats") + [None] * len(split), f"{store.title}, a found net": whole("nets") + split}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with imgcalc and its workers")
    parser.add_argument("images", type=Path, help="class folders of images")
    parser.add_argument("--count", type=int, default=800, help="the number of images to use")
    parser.add_argument("--side", type=int, default=64, help="their side in pixels, a multiple of 8")
    parser.add_argument("--rounds", type=int, default=15, help="how often the pipelines take turns")
    parser.add_argument("--publish", action="store_true", help="keep the rows for docs/benchmarks/search.md")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        write_source(given, folder)
        figures = compare(given, Folder(folder), folder)
        with s3_server(folder / "moto.log") as bucket:
            figures |= compare(given, bucket, folder)
    rows = [[name, *(f"{figure:.2f}" if figure else "" for figure in row)] for name, row in figures.items()]
    print("\n".join(" | ".join(row) for row in [["", *HEAD], *rows]))
    if given.publish:
        title = f"× as fast as the spec's net on JPEG files of {given.side}×{given.side} pixels"
        publish("search", CHAPTER, "tests/benches/printed_gain.py", {"title": title, "head": HEAD, "rows": rows})
    for name, confirmed, deployed, measured, *_ in rows:
        if any(abs(float(gain) / float(measured) - 1) > TOLERANCE for gain in (confirmed, deployed)):
            sys.exit(f"{name}: a printed gain is not within a fifth of the measured one")


if __name__ == "__main__":
    main()
