"""Finds out why a format leads shrunk JPEG files in `papers_protocol.py`: for their filter, or because the net reads coefficients.

All rows have that protocol's net, training and images, at 32 pixels. It takes about a quarter of an hour on one thread.
"""

import argparse
import json
import math
import re
import statistics
from pathlib import Path

from papers_protocol import BUILD, SPEC, SPLITS, Experiment
from PIL import Image
from publish import publish

SEEDS = range(3)
#: Student's t for a two-sided 95 % interval from so many seeds.
T = 4.303
FORMAT = "blocks = [8], keeps = { list = [4] }, quants = [20]"
#: All frequencies of the shrunk files, undivided: what a fixed DCT layer would give a net.
TRANSFORM = "blocks = [4], keeps = { list = [7] }, quants = [1]"
FILES = {"jpeg444-95/2": "JPEG, bilinear filter, as pixels", "jpeg444-95/2-lanczos": "JPEG, Lanczos filter, as pixels"}


def shrunk(images: Path, folder: Path) -> Path:
    if not folder.exists():
        for file in images.glob("*/*.jpg"):
            out = folder / file.relative_to(images)
            out.parent.mkdir(parents=True, exist_ok=True)
            Image.open(file).resize((32, 32), Image.Resampling.LANCZOS).save(out, quality=95, subsampling=0)
    return folder


def accuracies(experiment: Experiment, space: str, net_input: str, files: list[str], seed: int) -> list[float]:
    """In percent of the validation images, which choose nothing here: the format's, and then the files'."""
    text = re.sub(r"blocks = \[8.*quants = \[20\]", space, SPEC)
    text = re.sub(r"files = \[.*\]", f"files = {json.dumps(files)}", text)
    text = text.replace(f'"{BUILD}"', f'"{net_input}-{seed}"').replace('input = "coefficients"', f'input = "{net_input}"\nseed = {seed}')
    spec = experiment.work / "spec.toml"
    spec.write_text(re.sub(r"validation_images = \d+", f"validation_images = {SPLITS['validation']}", text))
    answer = experiment.ask("build", spec)
    of_files = {baseline["files"]: baseline["accuracy"] for baseline in answer["baselines"]}
    return [100 * accuracy for accuracy in [answer["recommendations"][0]["recommended"]["accuracy"], *(of_files[name] for name in files)]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with imgcalc and its workers")
    parser.add_argument("images", type=Path, help="EuroSAT's class folders of JPEG files")
    parser.add_argument("work", type=Path, help="a folder for the trainings; another run reuses them")
    parser.add_argument("--publish", action="store_true", help="keep the rows for docs/benchmarks/papers.md")
    given = parser.parse_args()
    whole, small = (Experiment(given.programs.absolute(), given.work.absolute() / name) for name in ("whole", "small"))
    whole.import_sample(given.images, 64)
    small.import_sample(shrunk(given.images, given.work / "shrunk"), 32)
    builds = [(whole, FORMAT, "coefficients", []), (whole, FORMAT, "picture", list(FILES)), (small, TRANSFORM, "coefficients", [])]
    names = ["the format, as coefficients", "the format, as pixels", *FILES.values(), "JPEG, Lanczos filter, as coefficients"]
    runs = [[accuracy for build in builds for accuracy in accuracies(*build, seed)] for seed in SEEDS]

    def row(nth: int) -> list[str]:
        differences = [run[nth] - run[0] for run in runs]
        difference = f"{statistics.fmean(differences):+.1f} ± {T * statistics.stdev(differences) / math.sqrt(len(runs)):.1f}"
        return [names[nth], f"{statistics.fmean(run[nth] for run in runs):.1f}", ", ".join(f"{run[nth]:.1f}" for run in runs), difference if nth else "–"]

    title = f"Means of {len(SEEDS)} seeds on {SPLITS['validation']:,} unseen images, with 95 % intervals over pairs of seeds"
    table = {"title": title, "head": ["accuracy, %", "by seed", "difference, points"], "rows": [row(nth) for nth in range(len(names))]}
    print("\n".join(" | ".join(cells) for cells in [["", *table["head"]], *table["rows"]]))
    if given.publish:
        publish("papers", "Two controls", "tests/benches/papers_controls.py", table)


if __name__ == "__main__":
    main()
