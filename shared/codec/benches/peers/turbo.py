"""Makes JPEG files of one size, and decodes them with libjpeg-turbo."""

import time
from pathlib import Path

import peer
import simplejpeg
from PIL import Image

FILES = 64


def make(photos: str, side: int, out: str) -> dict[str, list[str]]:
    """Writes the first photographs at this size, with quality 75 and optimised Huffman tables."""
    files = []
    for number, photo in enumerate(sorted(Path(photos).rglob("*.jpg"))[:FILES]):
        files.append(f"{out}/{side}-{number}.jpg")
        Image.open(photo).convert("RGB").resize((side, side)).save(files[-1], quality=75, optimize=True)
    if not files:
        raise ValueError(f"there is no .jpg file in {photos}")
    return {"files": files}


def decode(files: list[str], fast: bool) -> dict[str, float]:
    """Returns the CPU time for decoding the files."""
    contents = [Path(file).read_bytes() for file in files]
    start = time.process_time()
    for content in contents:
        simplejpeg.decode_jpeg(content, "RGB", fastdct=fast, fastupsample=fast)
    return {"cpu_s": time.process_time() - start}


peer.serve(make=make, decode=decode)
