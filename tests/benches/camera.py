"""Measures a student's answer to a large JPEG file against Pillow's decoding alone: `camera.py PACKAGE FOLDER [--publish]`."""

import sys
import time
from collections.abc import Callable
from pathlib import Path

import imgcalc
from PIL import Image
from publish import publish

ROUNDS = 2


def main(package: str, folder: str, *options: str) -> None:
    predictor = imgcalc.Predictor(package, audit=0)
    size = predictor.package["size"]
    sides = (size["width"], size["height"])
    first = f"keep-{predictor.package['students']['keeps'][0]}"
    files = sorted(Path(folder).iterdir())
    files = [file for file, answer in zip(files, predictor.predict(files), strict=True) if answer.step == first]

    def draft(file: Path) -> None:
        image = Image.open(file)
        image.draft("RGB", (1, 1))
        image.load()

    rows: dict[str, Callable[[Path], object]] = {
        "Pillow, decoding and resizing for the model": lambda file: Image.open(file).resize(sides, Image.Resampling.BILINEAR),
        "Pillow's `draft` alone, at an eighth": draft,
        "a student's answer, in the predictor": lambda file: predictor.predict([file]),
    }
    seconds = dict.fromkeys(rows, 0.0)
    for file in ROUNDS * files:
        for name, work in rows.items():
            start = time.process_time()
            work(file)
            seconds[name] += time.process_time() - start
    cells = [[name, f"{1e3 * own / ROUNDS / len(files):.1f}", f"{own / list(seconds.values())[1]:.2f}"] for name, own in seconds.items()]
    print("\n".join(map(" | ".join, cells)))
    if "--publish" in options:
        width, height = Image.open(files[0]).size
        megabytes = sum(file.stat().st_size for file in files) / len(files) / 1e6
        title = f"{len(files)} files of {width}×{height} pixels and {megabytes:.1f} MB"
        publish("faster", "Camera files", "tests/benches/camera.py", {"title": title, "head": ["CPU, ms", "÷ `draft`"], "rows": cells})


if __name__ == "__main__":
    main(*sys.argv[1:])
