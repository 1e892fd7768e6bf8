"""Compares the speed-ups that `imgcalc` prints with those of plain Python code, for 1, 32 and 256 images at once.

The spec is that of `imgcalc find --faster --spec-only`, for a classifier that `faster_plain.py` can run. All times are CPU times.
"""

import argparse
import json
import random
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import imgcalc
from faster_plain import BATCHES, Plain, Predicted
from publish import RESULTS, publish

CHAPTER = "Printed and measured"
HEAD = ["predictor, printed", "measured", "drop-in file, printed", "measured"]
MODEL_SHARE = 0.5
Classify = Callable[[list[Path]], list[str]]


def speedup(own: Classify, model: Classify, files: list[Path], at_once: int, model_at_once: int, seconds: float) -> float:
    """The two take turns. The model's time varies less, so it gets only a share of the other's."""
    used = [0.0, 0.0]
    images = [0, 0]
    queues: list[list[Path]] = [[], []]

    def run(side: int, classify: Classify, count: int) -> None:
        # Each pass has another order, because with a fixed batch it matters which unsure images come together.
        while len(queues[side]) < count:
            queues[side] += random.sample(files, len(files))
        part = [queues[side].pop() for _ in range(count)]
        start = time.process_time()
        classify(part)
        used[side] += time.process_time() - start
        images[side] += count

    own(files[:at_once])
    while images[0] < len(files) or used[0] < seconds:
        run(0, own, max(at_once, 32))
        while used[1] < MODEL_SHARE * used[0]:
            run(1, model, model_at_once)
    return used[1] / images[1] / (used[0] / images[0])


def row(given: argparse.Namespace, files: list[Path], at_once: int, folder: Path) -> list[str]:
    def ask(*arguments: str | Path) -> Any:
        return json.loads(subprocess.check_output(["imgcalc", "--data-dir", given.data_dir, *arguments, "--json"]))

    spec = folder / "spec.toml"
    spec.write_text(given.spec.read_text().replace("[faster]", f"[faster]\nbatch = {at_once}"))
    answer = ask("build", spec)
    name = f"{given.name}; {at_once} at once"
    if not (best := answer["faster"]["best"]):
        return [name, "no gain", "", "", ""]
    package = folder / f"package-{at_once}.onnx"
    drop_in = folder / f"drop-in-{at_once}.onnx"
    ask("deploy", answer["build"], "--out", package)
    times = ask("deploy", answer["build"], "--drop-in", drop_in)["times"]["rows"][0]
    described = imgcalc.Predictor(package).package
    fixed = Plain(given.model, described, files[:1], (1,)).net.input.shape[0]
    sizes = (min(at_once, fixed),) if isinstance(fixed, int) else tuple(size for size in BATCHES if size <= at_once)
    # Against the predictor, the model has its best batch size. A drop-in file replaces it in code that stays as it is.
    fastest = Plain(given.model, described, files[: max(sizes)], sizes)
    same = Plain(given.model, described, files[:1], (min(at_once, fixed if isinstance(fixed, int) else 32),))
    figures = [
        best["on_source"]["speedup"],
        speedup(Predicted(package, at_once), fastest, files, at_once, fastest.batch, given.seconds),
        times["model"]["time_us"] / times["drop_in"]["time_us"],
        speedup(Plain(drop_in, described, files[:1], (same.batch if isinstance(fixed, int) else at_once,)), same, files, at_once, same.batch, given.seconds),
    ]
    return [name, *(f"{figure:.1f}" for figure in figures)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", help="that of the rows")
    parser.add_argument("spec", type=Path)
    parser.add_argument("model", type=Path, help="the model's ONNX file")
    parser.add_argument("images", type=Path, help="class folders of JPEG files")
    parser.add_argument("--data-dir", required=True)
    parser.add_argument("--limit", type=int, help="use only so many images, a multiple of 256")
    parser.add_argument("--seconds", type=float, default=20, help="the least time for each figure")
    parser.add_argument("--at-once", type=int, nargs="+", default=[1, 32, 256], help="the numbers of images of the rows")
    parser.add_argument("--publish", action="store_true", help="keep the rows for docs/benchmarks/faster.md")
    given = parser.parse_args()
    files = sorted(given.images.glob("*/*.*"))
    random.seed(0)
    random.shuffle(files)
    rows = []
    with tempfile.TemporaryDirectory() as folder:
        for at_once in given.at_once:
            rows.append(row(given, files[: given.limit], at_once, Path(folder)))
            print(" | ".join(rows[-1]), flush=True)
    if given.publish:
        earlier = json.loads((RESULTS / "faster.json").read_text()).get(CHAPTER, {"tables": [{"rows": []}]})["tables"][0]["rows"]
        by_name = {own[0]: own for own in earlier + rows}
        publish("faster", CHAPTER, "tests/benches/printed.py", {"title": "× as fast as the model", "head": HEAD, "rows": list(by_name.values())})


if __name__ == "__main__":
    main()
