"""Converts images with Pillow, and measures commands."""

import os
import subprocess
import time
from pathlib import Path
from typing import Any

import peer
from PIL import Image, ImageOps

CORES = sorted(os.sched_getaffinity(0))


def pillow(source: str, out: str, settings: dict[str, Any], is_exact: bool) -> dict[str, float]:
    """Unless a model's own pixels are needed, it takes the short cuts of Pillow's `thumbnail`."""
    os.sched_setaffinity(0, CORES[:1])
    files = sorted(Path(source).glob("*/*"))
    start = time.perf_counter()
    for nth, file in enumerate(files):
        with Image.open(file) as opened:
            if not is_exact:
                opened.draft("RGB", (224, 224))
            ImageOps.exif_transpose(opened, in_place=True)
            image = opened if opened.mode == "RGB" else opened.convert("RGB")
            image = image.resize((224, 224), Image.Resampling.BILINEAR, reducing_gap=None if is_exact else 2.0)
        image.save(f"{out}/{nth}", quality=75, **settings)
    return {"seconds": time.perf_counter() - start}


def run(command: list[str], folder: str, variables: list[tuple[str, str]], cores: int | None) -> dict[str, float]:
    os.sched_setaffinity(0, CORES[:cores])
    start = time.perf_counter()
    child = subprocess.Popen(command, cwd=folder, env={**os.environ, **dict(variables)}, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(child.pid, 0)
    if status:
        raise RuntimeError(f"{command} failed")
    return {"seconds": time.perf_counter() - start, "memory": usage.ru_maxrss / 1024}


peer.serve(pillow=pillow, run=run)
