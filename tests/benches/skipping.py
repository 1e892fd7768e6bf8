"""Measures a detector whose students skip empty images: `skipping.py TILES PACKAGE DETECTOR.onnx [--publish]`; see `tiles.py`."""

import random
import sys
import time
from collections.abc import Callable
from pathlib import Path

import imgcalc
import numpy as np
import onnxruntime
from PIL import Image
from publish import publish

# The rows take turns after this many images, so that a busy machine slows all alike.
CHUNK = 128


def main(folder: str, package: str, detector: str, *options: str) -> None:
    files = sorted(Path(folder).glob("test-*.jpg"))
    random.Random(0).shuffle(files)
    predictor = imgcalc.Predictor(package)
    threshold = predictor.package["model"]["threshold"]
    settings = onnxruntime.SessionOptions()
    settings.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(detector, settings, providers=["CPUExecutionProvider"])

    def objects(file: Path) -> int:
        pixels = np.asarray(Image.open(file)).transpose(2, 0, 1)[None].astype(np.float32) / 255
        return int((session.run(["scores"], {"images": pixels})[0] >= threshold).sum())

    rows: dict[str, Callable[[list[Path]], list[int]]] = {
        "the model, Pillow": lambda some: list(map(objects, some)),
        "with students, predictor": lambda some: [len(answer.objects) for answer in predictor.predict(some)],
    }
    seconds = dict.fromkeys(rows, 0.0)
    counts: dict[str, list[int]] = {name: [] for name in rows}
    for first in range(0, len(files), CHUNK):
        for name, work in rows.items():
            start = time.process_time()
            counts[name] += work(files[first : first + CHUNK])
            seconds[name] += time.process_time() - start
    model = next(iter(rows))
    cells = [
        [name, f"{1e6 * own / len(files):,.0f}", f"{seconds[model] / own:.1f}", f"{np.count_nonzero(counts[name])}"]
        for name, own in seconds.items()
    ]
    print("\n".join(map(" | ".join, cells)))
    if "--publish" in options:
        table = {"title": f"{len(files):,} unseen tiles", "head": ["CPU, µs", "× as fast", "tiles with objects"], "rows": cells}
        publish("faster", "Empty tiles", "tests/benches/skipping.py", table)


if __name__ == "__main__":
    main(*sys.argv[1:])
