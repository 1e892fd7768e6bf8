"""Stores a dataset in the form that each loader reads.

The folder `format` is our base. One for each kind of file has `chunks` (LitData). Those for JPEG also have `files` (a folder for each
class), `files.txt` (their list, for DALI) and `shard.tar` (WebDataset).
"""

import io
import json
import os
import random
import shutil
import subprocess
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from litdata.streaming import Cache
from PIL import Image

#: These are repeated. AVIF files take long to write.
DISTINCT = 512
#: Shards and chunks hold the dataset this many times, to reach the sizes that their authors advise. Otherwise WebDataset and
#: LitData would wait for the store at the start of each short epoch, and look slower than they are.
COPIES = 2
NAME = "photos"
SUFFIXES = (".jpg", ".jpeg", ".png", ".webp")

#: A label, and a file.
Sample = tuple[int, bytes]


def store(answer: dict[str, Any], out: Path, images: int, program: Path) -> None:
    """What an earlier run has stored is kept, unless the files, the answer or the program have changed."""
    source = Path(answer["source"]) / "train"
    files = sorted(file for file in source.glob("*/*") if file.suffix.lower() in SUFFIXES)
    if not files:
        raise ValueError(f"{source} has no images in class folders")
    stamp = out / "stamp.json"
    wanted = json.dumps([str(source), len(files), max(file.stat().st_mtime_ns for file in [*files, program, Path(__file__)]), images, answer])
    if stamp.exists() and stamp.read_text() == wanted:
        return
    shutil.rmtree(out, ignore_errors=True)
    labels = {folder: label for label, folder in enumerate(sorted({file.parent for file in files}))}
    files = random.Random(1).sample(files, min(DISTINCT, len(files)))

    def samples(side: int, **settings: Any) -> list[Sample]:
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            distinct = list(pool.map(lambda file: (labels[file.parent], saved(file, side, settings)), files))
        return [distinct[nth % len(distinct)] for nth in range(images)]

    for kind, equal in answer["kinds"].items():
        own = samples(answer["side"], **equal["pillow"])
        write_chunks(out / kind / "chunks", own * COPIES)
        if kind.startswith("jpeg"):
            names = write_files(out / kind / "files", own, "jpg")
            (out / kind / "files.txt").write_text("".join(f"{name} {name.partition('/')[0]}\n" for name in names))
            write_shard(out / kind / "shard.tar", own * COPIES)
    store_ours(out, samples(answer["size"], format="BMP"), answer, program)
    stamp.write_text(wanted)


def saved(file: Path, side: int, settings: dict[str, Any]) -> bytes:
    written = io.BytesIO()
    image = Image.open(file).convert("RGB").resize((side, side), Image.Resampling.BILINEAR)
    image.info.clear()
    image.save(written, **settings)
    return written.getvalue()


def write_files(folder: Path, samples: list[Sample], suffix: str) -> list[str]:
    for label in dict(samples):
        (folder / str(label)).mkdir(parents=True)
    names = [f"{label}/{nth}.{suffix}" for nth, (label, _) in enumerate(samples)]
    for name, (_, jpeg) in zip(names, samples, strict=True):
        (folder / name).write_bytes(jpeg)
    return names


def write_shard(path: Path, samples: list[Sample]) -> None:
    """WebDataset's authors advise shards of 100 MB to 1 GB, so there is only one.

    Parsing headers takes much of its time. The label is therefore part of the name, and the headers are the simplest kind.
    """
    with tarfile.open(path, "w", format=tarfile.USTAR_FORMAT) as tar:
        for nth, (label, jpeg) in enumerate(samples):
            member = tarfile.TarInfo(f"{label}/{nth}.jpg")
            member.size = len(jpeg)
            tar.addfile(member, io.BytesIO(jpeg))


def write_chunks(folder: Path, samples: list[Sample]) -> None:
    """Uses the writer behind `litdata.optimize`, whose processes take long to start, with the advised size of chunks."""
    folder.mkdir(parents=True)
    cache = Cache(str(folder), chunk_bytes="64MB")
    for nth, sample in enumerate(samples):
        cache[nth] = sample
    cache.done()
    cache.merge()


def store_ours(out: Path, samples: list[Sample], answer: dict[str, Any], program: Path) -> None:
    # Decoders ignore the added bytes, but they make the import treat each copy as a different image.
    write_files(out / "source/train", [(label, file + nth.to_bytes(4, "little")) for nth, (label, file) in enumerate(samples)], "bmp")
    # Without this split, the import would take it from the training images.
    write_files(out / "source/validation", list(dict(samples).items()), "bmp")
    options = [f"--base={out / 'format'}", f"--name={NAME}", f"--size={answer['size']}", f"--columns={answer['format']}"]
    subprocess.run([program, "data", "import", out / "source", *options], check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    shutil.rmtree(out / "source")
