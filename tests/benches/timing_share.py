"""Measures what the timings of `imgcalc find --time --budget 30min` take, on photographs and on the same ones at ten megapixels.

The trainings are cut to one epoch, which changes no timing. It needs numpy and pillow, and the shelf's weights from the Hub.
"""

import argparse
import json
import re
import subprocess
import tempfile
import time
from itertools import pairwise
from pathlib import Path

import numpy as np
from PIL import Image
from publish import publish

BUDGET_SECONDS = 1800
CLASS_IMAGES = 60
CAMERA_SIZE = (3872, 2592)
#: The start of a task's description, and its column.
KINDS = {
    "profile access": "formats",
    "profile jpeg": "files",
    "profile execute": "the spec's net",
    "time the finalists": "whole packages",
    "time ": "candidates",
}
HEAD = [*KINDS.values(), "candidates timed", "all", "share of the budget, %"]


def write_images(source: Path, folder: Path, is_large: bool) -> None:
    """Two classes. Enlarged images get the noise of a sensor, so that their files are as large as a camera's."""
    noise = np.random.default_rng(0).normal(0, 4, (CAMERA_SIZE[1], CAMERA_SIZE[0], 1)).astype(np.int16)
    for class_folder in sorted(path for path in source.iterdir() if path.is_dir())[:2]:
        (folder / class_folder.name).mkdir(parents=True)
        for file in sorted(class_folder.iterdir())[:CLASS_IMAGES]:
            image = Image.open(file).convert("RGB")
            if is_large:
                image = Image.fromarray(np.clip(np.asarray(image.resize(CAMERA_SIZE)) + noise, 0, 255).astype(np.uint8))
            image.save(folder / class_folder.name / f"{file.stem}.jpg", quality=92)


def measure(imgcalc: Path, folder: Path) -> list[str]:
    def run(*arguments: str) -> str:
        return subprocess.check_output([imgcalc, "--data-dir", folder / "data", *arguments], cwd=folder, text=True)

    spec = Path(run("find", "photos", "--time=0.25x jpeg", f"--budget={BUDGET_SECONDS}s", "--workers=1", "--spec-only").strip())
    spec.write_text(re.sub(r"(?m)^(time = .*\nepochs = )\d+", r"\g<1>1", spec.read_text()))
    run("build", str(spec))
    ended_ms = 1000 * time.time()
    seconds = dict.fromkeys(KINDS.values(), 0.0)
    candidates = 0
    status = json.loads(run("status", "--json"))
    starts = sorted((task["attempts"][0]["started_at_ms"], task["what"]) for task in status["attempts"])
    # There is one worker, so a task lasts until the next one starts.
    for (start_ms, what), (end_ms, _) in pairwise([*starts, (ended_ms, "")]):
        kind = next((kind for words, kind in KINDS.items() if what.startswith(words)), None)
        if kind:
            seconds[kind] += (end_ms - start_ms) / 1000
            candidates += kind == "candidates"
    whole = sum(seconds.values())
    return [*(f"{part:.1f}" for part in seconds.values()), str(candidates), f"{whole:.0f}", f"{100 * whole / BUDGET_SECONDS:.1f}"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with imgcalc and its workers")
    parser.add_argument("images", type=Path, help="class folders of photographs")
    parser.add_argument("--publish", action="store_true", help="keep the rows for docs/benchmarks/gpus.md")
    given = parser.parse_args()
    rows = []
    for name, is_large in [("photographs", False), ("ten megapixels", True)]:
        with tempfile.TemporaryDirectory() as folder:
            write_images(given.images, Path(folder) / "photos", is_large)
            rows.append([name, *measure(given.programs.resolve() / "imgcalc", Path(folder))])
            print(dict(zip(["", *HEAD], rows[-1], strict=True)), flush=True)
    if given.publish:
        title = "Worker seconds for the timings of a search with a budget of 30 minutes, on a CPU"
        publish("gpus", "Timings", "tests/benches/timing_share.py", {"title": title, "head": HEAD, "rows": rows})


if __name__ == "__main__":
    main()
