"""Measures the CPU time that it takes to feed a device: `imgcalc predict` with a simulated GPU that takes no time, and its peers.

`files` is for photographs and a model of 224 pixels. `columns` is for a folder of `two_budgets.py run`, after `equal_files.py`.
`rows` shrinks photographs so far that hardly more than the bookkeeping of each row is left.
It needs Linux, `make set-up-gpu-sim`, and the lists pytorch, loaders and daft of cluster/setup/python.sh in PYTHONPATH.
"""

import argparse
import ctypes
import dataclasses
import io
import itertools
import json
import os
import statistics
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

os.environ["DO_NOT_TRACK"] = "true"
os.environ["DAFT_PROGRESS_BAR"] = "0"

import feeding_peers as peers
import numpy as np
import onnx
import pyarrow.parquet
from feeding_peers import Job
from PIL import Image
from predict_usage import environment, measured
from publish import publish

SIM = Path(__file__).resolve().parents[2] / ".deps/gpu-sim"
INSTANT_GPU = {"SIM_INSTANT": "1", "LD_LIBRARY_PATH": str(SIM), "ORT_DYLIB_PATH": str(SIM / "libonnxruntime.so")}
IMAGENET = ["--range=1", "--mean=0.485,0.456,0.406", "--std=0.229,0.224,0.225"]
SIDE = 224
#: The images of a peer's turn, and those whose pixels are compared.
PEER_IMAGES = 500
COMPARED = 200
#: The images of a run that shows the time to start.
FEW_IMAGES = 4096
TINY_SIDE = 8
#: mallopt's M_TRIM_THRESHOLD and M_MMAP_MAX. The peers keep freed memory, as our workers do.
KEEP_MEMORY = {-1: 2**31 - 1, -4: 0}


@dataclass
class Row:
    name: str
    #: Takes a turn, and returns the CPU seconds for an image.
    turn: Callable[[], float]
    pixels: np.ndarray | None = None
    #: Whether it competes as a peer with the same pixels.
    is_rival: bool = False
    seconds: list[float] = field(default_factory=list)


def write_model(file: Path, side: int, outputs: int | None) -> Path:
    """Without outputs, it returns its input. Otherwise they are as spread as a classifier's logits, and differ between images."""
    body = "values = Flatten(images)"
    if outputs:
        body = f"means = AveragePool<kernel_shape=[{side // 4}, {side // 4}], strides=[{side // 4}, {side // 4}]>(images) flat = Flatten(means) values = MatMul(flat, weights)"
    model = onnx.parser.parse_model(f"""
        <ir_version: 8, opset_import: ["": 17]>
        net (float[n, 3, {side}, {side}] images) => (float[n, {outputs or 3 * side * side}] values) {{ {body} }}""")
    if outputs:
        weights = np.random.default_rng(0).normal(0, 0.4, (48, outputs)).astype(np.float32)
        model.graph.initializer.append(onnx.numpy_helper.from_array(weights, "weights"))
    onnx.save(model, file)
    return file


def repeated(files: list[Path], folder: Path, count: int) -> Path:
    """Copies in one run are each answered. They are in the page cache, like the peers' files."""
    if not folder.exists():
        for nth, file in zip(range(count), itertools.cycle(files)):
            link = folder / f"{nth // len(files):03}" / f"{nth % len(files):06}.jpg"
            link.parent.mkdir(parents=True, exist_ok=True)
            link.hardlink_to(file)
    return folder


def predict(given: argparse.Namespace, source: Path, options: list[Any], variables: dict[str, str]) -> tuple[Any, pyarrow.Table]:
    with tempfile.TemporaryDirectory(dir=given.scratch) as folder:
        out = Path(folder) / "table.parquet"
        usage = measured([given.programs / "imgcalc", "--data-dir", Path(folder) / "data", "predict", source, *options, "--out", out, "--json"], variables, has_memory=False)
        if usage.summary["errors"] or usage.summary["reused"]:
            raise SystemExit(f"not every image was answered: {usage.summary}")
        return usage, pyarrow.parquet.read_table(out)


def ours(given: argparse.Namespace, source: Path, options: list[Any], images: int | None = None) -> Callable[[], float]:
    """The whole command counts, with its start and its table, but without what the simulated GPU computes."""
    count = images or given.images

    def turn() -> float:
        with tempfile.NamedTemporaryFile(dir=given.scratch) as log:
            usage, table = predict(given, source, options, INSTANT_GPU | {"SIM_COMPUTING": log.name})
            computing = sum(map(float, log))
        if len(table) != count or usage.summary["from_columns"] != count * source.name.startswith("columns"):
            raise SystemExit(f"other images were answered: {usage.summary}")
        return float((usage.cpu_seconds - computing) / count)

    return turn


def model_options(given: argparse.Namespace, job: Job, outputs: int | None, kind: str = "classifier") -> list[Any]:
    model = write_model(given.scratch / f"net-{job.side}-{outputs}.onnx", job.side, outputs)
    resize = f"crop-{job.shorter}" if job.shorter else "stretch"
    levels = IMAGENET if outputs else ["--range=255", "--mean=0", "--std=1", "--tolerance=1"]
    return ["--model", model, f"--kind={kind}", f"--resize={resize}", "--filter=bilinear", "--channel-order=rgb", *levels]


def our_pixels(given: argparse.Namespace, job: Job, *options: str) -> np.ndarray:
    """From a net that returns its input."""
    with tempfile.TemporaryDirectory(dir=given.scratch) as folder:
        source = repeated(job.files[:COMPARED], Path(folder) / "files", COMPARED)
        _, table = predict(given, source, [*model_options(given, job, None, "numbers"), *options], {})
    values = table["values"].combine_chunks().flatten().to_numpy()
    return np.asarray(values.astype(np.uint8).reshape(-1, 3, job.side, job.side).transpose(0, 2, 3, 1))


def peer_row(name: str, peer: peers.Peer, job: Job, is_rival: bool) -> Row:
    def turn() -> float:
        start = time.process_time()
        count = sum(map(len, peer(job)))
        return (time.process_time() - start) / count

    if job.is_packed():
        turn()
        return Row(name, turn, is_rival=is_rival)
    # This also warms it up. A batch may lie in a buffer that is used again.
    pixels = np.concatenate([batch.copy() for batch in peer(dataclasses.replace(job, files=job.files[:COMPARED]))])
    return Row(name, turn, pixels, is_rival)


def photographs(source: Path) -> list[Path]:
    return sorted(file for file in source.rglob("*") if file.suffix.lower() in (".jpg", ".jpeg"))


def of_files(given: argparse.Namespace) -> tuple[str, list[Row]]:
    files = photographs(given.source)[:PEER_IMAGES]
    job = Job(files, SIDE, 256)
    source = repeated(files, given.scratch / "files", given.images)
    classifier = model_options(given, job, 1000)
    pixels = our_pixels(given, job)
    rows = [
        *(peer_row(name, peer, job, is_rival=True) for name, peer in peers.SAME.items()),
        Row("`predict`", ours(given, source, classifier), pixels),
        Row("`predict`, embeddings", ours(given, source, model_options(given, job, 768, "embedder")), pixels),
        *(peer_row(f"other pixels: {name}", peer, job, is_rival=False) for name, peer in peers.OTHER.items()),
        Row("other pixels: `predict --scaled-jpeg`", ours(given, source, [*classifier, "--scaled-jpeg"]), our_pixels(given, job, "--scaled-jpeg")),
    ]
    return described(files), rows


def of_columns(given: argparse.Namespace) -> tuple[str, list[Row]]:
    answer = json.loads((given.source / "equal.json").read_text())
    everything = photographs(Path(answer["source"]) / "test")
    files = everything[:: max(1, len(everything) // PEER_IMAGES)][:PEER_IMAGES]
    job = Job(files, answer["size"])
    counts = [given.images, FEW_IMAGES]
    sources = [repeated(files, given.scratch / f"files-{count}", count) for count in counts]
    columns = [given.scratch / f"columns-{count}" for count in counts]
    for source, out in zip(sources, columns, strict=True):
        if not out.exists():
            command = [given.programs / "imgcalc", "convert", source, "--like=images", "--as", answer["format"], "--out", out]
            subprocess.run(command, check=True, env=environment({"IMGCALC_DATA_DIR": str(given.source)}))
    jpeg = min((own for kind, own in answer["kinds"].items() if kind.startswith("jpeg")), key=lambda own: own["bytes"])
    # Files that share their Huffman tables are larger, but faster to decode.
    shards = [packed(files, given.scratch / f"shards-{count}", answer["side"], count, jpeg["pillow"] | {"optimize": False}) for count in counts]
    shrunk = Job([min(shards[0].iterdir())], answer["side"])
    package = ["--model", given.source / "answer.onnx"]
    rows = [
        *(peer_row(f"the source: {name}", peer, job, is_rival=True) for name, peer in peers.SAME.items() if "centre" not in name),
        *(peer_row(f"shrunk and packed: {name}", peers.SAME[name], shrunk, is_rival=False) for name in ["DataLoader, torchvision", "DataLoader, simplejpeg and PyTorch", "DALI"]),
        *with_and_without_start(given, "shrunk and packed: `predict`", shards, ["--model", given.source / "files.onnx"]),
        *with_and_without_start(given, "shrunk and packed: `predict`, a tiny model", shards, model_options(given, shrunk, 10)),
        *with_and_without_start(given, "columns: `predict`", columns, package),
        *with_and_without_start(given, "columns: `predict --no-listing`", columns, [*package, "--no-listing"]),
    ]
    stored = [sum(file.stat().st_size for file in folder.rglob(pattern)) / given.images for folder, pattern in [(columns[0], "rg-*"), (shards[0], "*.tar")]]
    return f"{described(files)}. An image takes {stored[0]:,.0f} bytes in the columns, and {stored[1]:,.0f} in the shards of {answer['side']} pixels", rows


def of_rows(given: argparse.Namespace) -> tuple[str, list[Row]]:
    files = photographs(given.source)[:PEER_IMAGES]
    shards = [packed(files, given.scratch / f"tiny-{count}", TINY_SIDE, count, {"format": "JPEG"}) for count in (given.images, FEW_IMAGES)]
    job = Job([min(shards[0].iterdir())], TINY_SIDE)
    rows = [
        peer_row("only decoding: DataLoader, simplejpeg and PyTorch", peers.SAME["DataLoader, simplejpeg and PyTorch"], job, is_rival=True),
        *with_and_without_start(given, "`predict`", shards, model_options(given, job, 10)),
    ]
    return f"JPEG files of {TINY_SIDE} × {TINY_SIDE} pixels in tar shards", rows


def with_and_without_start(given: argparse.Namespace, name: str, sources: list[Path], options: list[Any]) -> list[Row]:
    """The second source has few images, and shows what a run takes whatever their number."""
    whole = Row(name, ours(given, sources[0], options))
    few = ours(given, sources[1], options, FEW_IMAGES)
    return [whole, Row(f"{name}, for each further image", lambda: (given.images * whole.seconds[-1] - FEW_IMAGES * few()) / (given.images - FEW_IMAGES))]


def packed(files: list[Path], folder: Path, side: int, count: int, settings: dict[str, Any]) -> Path:
    """Tar shards of 5,000 JPEG files, which Pillow saves with these settings."""
    if not folder.exists():
        folder.mkdir()
        shrunk = [io.BytesIO() for _ in files]
        for file, out in zip(files, shrunk, strict=True):
            Image.open(file).convert("RGB").resize((side, side), Image.Resampling.LANCZOS).save(out, **settings)
        for first in range(0, count, 5000):
            with tarfile.open(folder / f"{first:08}.tar", "w", format=tarfile.USTAR_FORMAT) as shard:
                for nth in range(first, min(count, first + 5000)):
                    content = shrunk[nth % len(shrunk)].getvalue()
                    member = tarfile.TarInfo(f"{nth:08}.jpg")
                    member.size = len(content)
                    shard.addfile(member, io.BytesIO(content))
    return folder


def described(files: list[Path]) -> str:
    pixels = statistics.mean(np.prod(Image.open(file).size).item() for file in files)
    return f"{len(files)} files of {statistics.mean(file.stat().st_size for file in files) / 1000:.0f} kB and {pixels:,.0f} pixels on average"


def cells(row: Row, best: float, expected: np.ndarray | None) -> list[str]:
    seconds = statistics.median(row.seconds)
    times = [f"{1e6 * seconds:,.{int(seconds < 1e-4)}f}", f"{1e6 * min(row.seconds):,.0f} to {1e6 * max(row.seconds):,.0f}", f"{10_000 * seconds:.1f}", f"{best / seconds:.2f}"]
    if row.pixels is None or expected is None:
        return [row.name, *times, "", ""]
    distance = np.abs(row.pixels.astype(np.int16) - expected)
    return [row.name, *times, f"{distance.mean():.3f}", str(distance.max())]


MEASURES = {"files": of_files, "columns": of_columns, "rows": of_rows}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measure", choices=MEASURES)
    parser.add_argument("programs", type=Path, help="the folder with imgcalc and imgcalc-worker")
    parser.add_argument("source", type=Path, help="a folder of upright JPEG files, or that of a search")
    parser.add_argument("scratch", type=Path, help="a folder on the same disk")
    parser.add_argument("--images", type=int, default=10_000, help="in a run of `predict`; the files are repeated")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--publish", metavar="CHAPTER")
    given = parser.parse_args()
    given.scratch.mkdir(parents=True, exist_ok=True)
    for setting, value in KEEP_MEMORY.items():
        ctypes.CDLL(None).mallopt(setting, value)
    peers.use_one_thread()
    title, rows = MEASURES[given.measure](given)
    for _, row in itertools.product(range(given.rounds), rows):
        row.seconds.append(row.turn())
    best = min(statistics.median(row.seconds) for row in rows if row.is_rival)
    table: dict[str, Any] = {
        "title": f"{title}. Medians of {given.rounds} alternating turns; `predict` answers {given.images:,} images in each",
        "head": ["CPU µs an image", "range", "cores for 10,000 a second", "× the best peer", "levels from Pillow's, mean", "most"],
        "rows": [cells(row, best, rows[0].pixels) for row in rows],
    }
    if given.measure != "files":
        table |= {"head": table["head"][:-2], "rows": [row[:-2] for row in table["rows"]]}
    print(table["title"], *(" | ".join(row) for row in [["", *table["head"]], *table["rows"]]), sep="\n")
    if given.publish:
        publish("feeding", given.publish, f"tests/benches/feeding.py {given.measure}", table)


if __name__ == "__main__":
    main()
