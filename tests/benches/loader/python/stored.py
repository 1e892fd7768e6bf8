"""Stores a dataset in the form that each loader reads.

For each size, a folder has `files` (one folder of JPEG files per class), `files.txt` (their list, for DALI), `shard.tar`
(WebDataset), `chunks` (LitData) and `base` (ours).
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

from litdata.streaming import Cache
from PIL import Image

#: The side of the imported images, and our format for each side of the pictures.
IMPORTED = 224
FORMATS = {112: "1x1-b16-square-k8-q50", 224: "1x1-b16-square-k16-q50"}
#: Shards and chunks hold the dataset this many times, to reach the sizes that their authors advise. Otherwise WebDataset and
#: LitData would wait for the store at the start of each short epoch, and look slower than they are.
COPIES = {112: 4, 224: 2}
NAME = "photos"
QUALITY = 75
#: The quality of the files that we import. They stand in for the originals, which take longer to import.
SOURCE_QUALITY = 95
SUFFIXES = (".jpg", ".jpeg", ".png", ".webp")

#: A label, and a JPEG file.
Sample = tuple[int, bytes]


def store(source: Path, out: Path, images: int, program: Path) -> dict[str, float]:
    """Stores `images` images, repeating those of `source` if it has fewer. Returns the bytes per image.

    What an earlier run has stored is kept, unless the files or the program have changed.
    """
    source = source / "train" if (source / "train").is_dir() else source
    files = sorted(file for file in source.glob("*/*") if file.suffix.lower() in SUFFIXES)
    if not files:
        raise ValueError(f"{source} has no images in class folders")
    stamp = out / "stamp.json"
    old = json.loads(stamp.read_text()) if stamp.exists() else {}
    new = {
        "files": [str(source), len(files), max(file.stat().st_mtime_ns for file in files), images, Path(__file__).read_text()],
        "program": program.stat().st_mtime_ns,
        "bytes": old.get("bytes", {}),
    }
    stamp.unlink(missing_ok=True)
    if old.get("files") != new["files"]:
        shutil.rmtree(out, ignore_errors=True)
        new["bytes"] = store_files(files, out, images)
    if old != new:
        new["bytes"] = {**new["bytes"], **store_ours(out, images, program)}
    stamp.write_text(json.dumps(new))
    return new["bytes"]


def store_files(files: list[Path], out: Path, images: int) -> dict[str, float]:
    labels = {folder: label for label, folder in enumerate(sorted({file.parent for file in files}))}
    files = random.Random(1).sample(files, min(images, len(files)))
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        distinct = [(labels[file.parent], jpegs) for file, jpegs in zip(files, pool.map(shrunk, files), strict=True)]
    repeated = [distinct[nth % len(distinct)] for nth in range(images)]
    # Decoders ignore the added bytes, but they make the import treat each copy as a different image.
    sources = [(label, jpegs["source"] + nth.to_bytes(4, "little")) for nth, (label, jpegs) in enumerate(repeated)]
    write_files(out / "source/train", sources)
    # Without this split, the import would take it from the training images.
    write_files(out / "source/validation", [(label, jpeg + b"\0") for label, jpeg in dict(sources).items()])
    sizes = {"distinct": float(len(distinct))}
    for size in FORMATS:
        folder, samples = out / str(size), [(label, jpegs[str(size)]) for label, jpegs in repeated]
        names = write_files(folder / "files", samples)
        (folder / "files.txt").write_text("".join(f"{name} {name.partition('/')[0]}\n" for name in names))
        write_shard(folder / "shard.tar", samples * COPIES[size])
        write_chunks(folder / "chunks", samples * COPIES[size])
        sizes[f"JPEG {size}"] = sum(len(jpeg) for _, jpeg in samples) / images
    return sizes


def shrunk(file: Path) -> dict[str, bytes]:
    """JPEG files of an image: the one that we import, and one of each size for the rivals."""

    def jpeg(image: Image.Image, quality: int, subsampling: str) -> bytes:
        written = io.BytesIO()
        image.save(written, "JPEG", quality=quality, subsampling=subsampling)
        return written.getvalue()

    with Image.open(file) as original:
        image = original.convert("RGB").resize((IMPORTED, IMPORTED))
    sized = {str(size): jpeg(image.resize((size, size)), QUALITY, "4:2:0") for size in FORMATS}
    return {"source": jpeg(image, SOURCE_QUALITY, "4:4:4"), **sized}


def write_files(folder: Path, samples: list[Sample]) -> list[str]:
    for label in dict(samples):
        (folder / str(label)).mkdir(parents=True)
    names = [f"{label}/{nth}.jpg" for nth, (label, _) in enumerate(samples)]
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
    folder.mkdir()
    cache = Cache(str(folder), chunk_bytes="64MB")
    for nth, sample in enumerate(samples):
        cache[nth] = sample
    cache.done()
    cache.merge()


def store_ours(out: Path, images: int, program: Path) -> dict[str, float]:
    """Each format gets its own base, because the columns of the larger one would also serve the smaller one."""

    def run(*arguments: str | Path) -> None:
        subprocess.run([program, "data", *arguments], check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)

    def size_of(folder: Path) -> int:
        return sum(file.stat().st_size for file in folder.rglob("*") if file.is_file())

    imported, sizes = out / "imported", {}
    shutil.rmtree(imported, ignore_errors=True)
    run("import", out / "source", "--base", imported, "--name", NAME, "--size", str(IMPORTED))
    for size, format in FORMATS.items():
        base = out / str(size) / "base"
        shutil.rmtree(base, ignore_errors=True)
        shutil.copytree(imported, base, copy_function=os.link)
        run("columns", NAME, "--base", base, "--format", format)
        sizes[f"ours {size}"] = (size_of(base) - size_of(imported)) / images
    shutil.rmtree(imported)
    return sizes
