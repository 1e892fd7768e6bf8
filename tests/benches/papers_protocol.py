"""Runs the papers' protocol in small: one net, trained equally from scratch on JPEG files, on formats and on shrunk JPEG files.

For each allowed loss, validation images choose the fastest format and the fastest shrunk files. The results are those on test images,
which the build never gets. It needs the Python packages imgcalc and onnxruntime, and about 15 minutes on one thread.
"""

import argparse
import json
import math
import random
import shutil
import statistics
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import imgcalc
from publish import publish

COMMAND = "tests/benches/papers_protocol.py"
BUILD = "protocol"
SPLITS = {"train": 4000, "validation": 3000, "test": 5000}
LOSSES = [1, 3, 5]
BATCH = 64
ROUNDS = 21
REFERENCE = "jpeg-source"
# Each name has the side of the net's input.
FORMATS = {f"1x1-b{block}-k{keep}-q20": 64 * keep // block for block in (8, 16) for keep in (4, 3, 2)}
SHRUNK = {"jpeg444-95/2": 32, "jpeg444-95x3/8": 24, "jpeg444-95/4": 16, "jpeg444-95x3/16": 12, "jpeg444-95/8": 8}
SIDES = {REFERENCE: 64} | FORMATS | SHRUNK
SPEC = f"""
name = "{BUILD}"
base = "base"
dataset = "images"
space = {{ samplings = ["1x1"], blocks = [8, 16], keeps = {{ list = [2, 3, 4] }}, quants = [20] }}
buckets = {{ count = 1, sampled = 1, formats_per_bucket = {len(FORMATS)} }}
baselines = {{ files = {json.dumps([REFERENCE, *SHRUNK])} }}
net = {{ name = "small_resnet", width = 8, blocks = [1, 1, 1] }}

[training]
preset = "small-images"
strategy = "scratch"
input = "coefficients"
epochs = 12
warmup_epochs = 1
batch_size = 32
learning_rate = 0.05
validation_images = 256
augment = {{ horizontal_flip = 0.5, vertical_flip = 0.5 }}
"""


@dataclass
class Experiment:
    programs: Path
    work: Path

    def ask(self, *arguments: str | Path) -> Any:
        command = [self.programs / "imgcalc", "--data-dir", self.work / "data", *arguments, "--json"]
        return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)

    def originals(self, split: str) -> Path:
        return self.work / ("unseen" if split == "test" else "source") / split

    def package(self, name: str) -> Path:
        return self.work / f"{name.replace('/', '-')}.onnx"

    def import_sample(self, images: Path, size: int) -> None:
        files = random.Random(0).sample(sorted(images.glob("*/*.jpg")), sum(SPLITS.values()))
        splits = [split for split, count in SPLITS.items() for _ in range(count)]
        for file, split in zip(files, splits, strict=True):
            folder = self.originals(split) / file.parent.name
            folder.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, folder)
        self.ask("data", "import", self.work / "source", "--base", self.work / "base", "--name=images", f"--size={size}")

    def train(self, images: Path) -> None:
        self.import_sample(images, 64)
        spec = self.work / "spec.toml"
        spec.write_text(SPEC)
        self.ask("build", spec)
        # Without a confirmation, `deploy` would train the nets on formats further.
        confirmed = self.ask("confirm", BUILD, "--for=time", f"--formats={','.join(FORMATS)}", "--trainings=0", "--images=128")
        tasks = {finalist["name"]: finalist["task"] for finalist in confirmed["finalists"]}
        for name in SIDES:
            if not self.package(name).exists():
                deployed = self.ask("deploy", BUILD, "--format" if name in FORMATS else "--files", name, "--out", self.package(name))
                if name in FORMATS and deployed["package"]["task"] != tasks[name]:
                    self.package(name).unlink()
                    sys.exit(f"{name}: the deployed net is not the one that was trained equally")

    def files(self, name: str, split: str) -> list[Path]:
        """The images of a split as they are stored under `name`, always in the same order."""
        originals = self.originals(split)
        folder = originals if name == REFERENCE else self.package(name).with_suffix(f".{split}")
        if not folder.exists():
            how = ["encode", "--codebook", self.package(name)] if name in FORMATS else ["convert", "--like", BUILD, "--as", name]
            self.ask(*how, originals, "--out", folder)
        suffix = ".ic" if name in FORMATS else ".jpg"
        return [folder / file.relative_to(originals).with_suffix(suffix) for file in sorted(originals.glob("*/*.jpg"))]

    def scores(self, name: str, split: str) -> list[int]:
        """100 for each right answer, and 0 for each wrong one."""
        files = self.files(name, split)
        answers = imgcalc.Predictor(self.package(name)).predict([file.read_bytes() for file in files])
        if errors := [answer.error for answer in answers if answer.error]:
            sys.exit(f"{name}: {errors[0]}")
        return [100 * (answer.name == file.parent.name) for answer, file in zip(answers, files, strict=True)]

    def microseconds(self) -> dict[str, float]:
        """CPU time for an image, from its file in memory to the answer. The packages take turns."""
        predictors = {name: imgcalc.Predictor(self.package(name)) for name in SIDES}
        batches = {name: [file.read_bytes() for file in random.Random(0).sample(self.files(name, "validation"), BATCH)] for name in SIDES}

        def seconds(name: str) -> float:
            start = time.process_time()
            predictors[name].predict(batches[name])
            return time.process_time() - start

        rounds = [{name: statistics.median(seconds(name) for _ in range(3)) for name in SIDES} for _ in range(ROUNDS)]
        return {name: 1e6 * statistics.median(times[name] for times in rounds) / BATCH for name in SIDES}


def paired_difference(scores: list[int], reference: list[int]) -> str:
    """The mean difference, with its two-sided 95 % interval."""
    differences = [score - other for score, other in zip(scores, reference, strict=True)]
    margin = 1.96 * statistics.stdev(differences) / math.sqrt(len(differences))
    return f"{statistics.fmean(differences):+.1f} ± {margin:.1f}"


def tables(experiment: Experiment) -> list[dict[str, Any]]:
    times = experiment.microseconds()
    validation = {name: statistics.fmean(experiment.scores(name, "validation")) for name in SIDES}
    test = {name: experiment.scores(name, "test") for name in SIDES}

    def gain_and_difference(name: str) -> list[str]:
        return [f"{times[REFERENCE] / times[name]:.1f}", "–" if name == REFERENCE else paired_difference(test[name], test[REFERENCE])]

    def choice(names: dict[str, int], loss: int) -> list[str]:
        fastest = min((name for name in names if validation[name] >= validation[REFERENCE] - loss), key=times.__getitem__, default=None)
        return [f"`{fastest}`", *gain_and_difference(fastest)] if fastest else ["none", "–", "–"]

    def details(name: str) -> list[str]:
        figures = [validation[name], statistics.fmean(test[name]), times[name]]
        return [f"`{name}`", str(SIDES[name]), *(f"{figure:.1f}" for figure in figures), *gain_and_difference(name)]

    compared = ["× faster", "difference, points"]
    return [
        {
            "title": f"The fastest within a loss on {SPLITS['validation']:,} validation images; differences on {SPLITS['test']:,} test images, with paired 95 % intervals",
            "head": ["format", *compared, "shrunk JPEG", *compared],
            "rows": [[f"loss of {loss}", *choice(FORMATS, loss), *choice(SHRUNK, loss)] for loss in LOSSES],
        },
        {"title": "All trainings", "head": ["side of the input", "validation, %", "test, %", "CPU µs", *compared], "rows": [details(name) for name in SIDES]},
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with imgcalc and its workers")
    parser.add_argument("images", type=Path, help="EuroSAT's class folders of JPEG files")
    parser.add_argument("work", type=Path, help="a folder for the trainings; another run reuses them")
    parser.add_argument("--publish", action="store_true", help="keep the rows for docs/benchmarks/papers.md")
    given = parser.parse_args()
    experiment = Experiment(given.programs.absolute(), given.work.absolute())
    experiment.train(given.images)
    for chapter, table in zip(["The papers' protocol", "Trainings of the protocol"], tables(experiment), strict=True):
        print("\n".join(" | ".join(row) for row in [["", *table["head"]], *table["rows"]]))
        if given.publish:
            publish("papers", chapter, COMMAND, table)


if __name__ == "__main__":
    main()
