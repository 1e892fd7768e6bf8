"""Measures `imgcalc predict --faster` against `imgcalc predict` on eight simulated GPUs, by the elapsed time of whole commands.

No real GPU takes part: the model's times are assumed delays. All else really runs on this machine's cores, also what a GPU would do
for a student. It needs `make set-up-gpu-sim set-up-gpu-stand-in`, and the packages onnx and pillow.
"""

import argparse
import json
import shutil
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from publish import publish

sys.path.append(str(Path(__file__).parents[1] / "gpu"))
from node import MODEL_OPTIONS, Node, read_table, total, write_images, write_model

GPUS = 8
MODEL_SIDE = 224
FILE_SIDE = 64
DELAYS = {"SIM_OPEN_MS": 500, "SIM_PLAN_MS": 300, "SIM_IMAGE_MS": 6}
HEAD = ["seconds", "× the plain run's time", "by the model, %", "padding, %", "kB for an image", "sessions of the model", "changed, %"]


@dataclass
class Run:
    seconds: float
    classes: list[str]
    #: The number of images that the model has answered.
    answered: int
    node: Node

    def cells(self, plain: "Run") -> list[str]:
        batches = self.node.on_gpus("run")
        computed = total(batches, "images")
        changed = sum(own != other for own, other in zip(self.classes, plain.classes, strict=True))
        return [
            f"{self.seconds:.1f}",
            f"{self.seconds / plain.seconds:.2f}",
            f"{100 * self.answered / len(self.classes):.1f}",
            # All that is computed beyond the answers counts, also warm-ups.
            f"{100 * (computed / self.answered - 1):.1f}",
            f"{total(batches, 'bytes') / computed / 1000:.1f}",
            str(len(self.node.on_gpus("open"))),
            f"{100 * changed / len(self.classes):.2f}",
        ]


def images(scratch: Path, count: int) -> Path:
    """They are kept for the next call."""
    folder = scratch / f"images-{count}"
    if not folder.exists():
        unfinished = folder.with_suffix(".part")
        shutil.rmtree(unfinished, ignore_errors=True)
        write_images(unfinished, count, FILE_SIDE)
        unfinished.rename(folder)
    return folder


def predicted(given: argparse.Namespace, source: Path, *options: str) -> Run:
    """Every run has a new table and data directory, so all set-up counts."""
    node = Node(given.scratch, GPUS, **DELAYS, SIM_CPU_MS=given.cpu_ms)
    table = node.folder / "table.csv"
    command = [given.programs / "imgcalc", "--data-dir", node.folder / "data", "predict", source, "--model", given.scratch / "model.onnx"]
    start = time.perf_counter()
    done = subprocess.run([*command, *MODEL_OPTIONS, *options, "--json", "--out", table], env=node.environment, stdout=subprocess.PIPE, check=True)
    seconds = time.perf_counter() - start
    (node.folder / "summary.json").write_bytes(done.stdout)
    print(f"{seconds:.1f} s; the table, the summary and the logs are in {node.folder}", file=sys.stderr)
    if json.loads(done.stdout)["errors"]:
        raise SystemExit("some images have no answer")
    rows = read_table(table)
    return Run(seconds, [row["class"] for row in rows], sum(row.get("step", "model") == "model" for row in rows), node)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder of `imgcalc`")
    parser.add_argument("scratch", type=Path, help="a folder for the images and the tables")
    parser.add_argument("--files", type=int, nargs="+", default=[10_000, 100_000])
    parser.add_argument("--lose", default="5%")
    parser.add_argument("--cpu-ms", type=float, default=80, help="what the model is assumed to take for an image on one core")
    parser.add_argument("--publish", metavar="CHAPTER")
    given = parser.parse_args()
    given.scratch.mkdir(parents=True, exist_ok=True)
    write_model(given.scratch / "model.onnx", MODEL_SIDE)
    rows = []
    for count in given.files:
        source = images(given.scratch, count)
        plain = predicted(given, source)
        faster = predicted(given, source, "--faster", "--lose", given.lose)
        rows.append([f"{count:,} files, `predict`", *plain.cells(plain)])
        rows.append([f"{count:,} files, `--faster --lose {given.lose}`", *faster.cells(plain)])
    title = "{} simulated GPUs, with an assumed {SIM_OPEN_MS} ms to open a net, {SIM_PLAN_MS} ms to plan, and {SIM_IMAGE_MS} ms for an image"
    title = title.format(GPUS, **DELAYS) + f" ({given.cpu_ms:g} ms on a core)"
    print(title, *(" | ".join(row) for row in [["", *HEAD], *rows]), sep="\n")
    if given.publish:
        publish("predict", given.publish, "tests/benches/gpu_node.py", {"title": title, "head": HEAD, "rows": rows})


if __name__ == "__main__":
    main()
