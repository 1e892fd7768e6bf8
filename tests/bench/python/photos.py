"""Cuts a folder of photographs into distinct square crops, as pixels and as JPEG files."""

import shutil
import sys
from pathlib import Path

import numpy as np
from PIL import Image

SUFFIXES = (".jpg", ".jpeg")
# Crops to choose from, as a multiple of the requested number. The full set of crops might not fit in memory.
CANDIDATES = 4
# Photographs are duplicates if their thumbnails of this size differ by less than ALIKE on average (on a scale of 0 to 255).
THUMBNAIL = 16
ALIKE = 4


def cut_all(folder, out, side, shorter, count, classes, qualities):
    # Some Debian packages of photographs contain several links to one file.
    files = sorted({file.resolve() for file in Path(folder).rglob("*") if file.suffix.lower() in SUFFIXES})
    random = np.random.default_rng(1)
    crops, thumbnails = {}, []
    for nth in random.permutation(len(files)):
        if len(crops) >= CANDIDATES * count:
            break
        pixels = scaled(files[nth], side, shorter)
        if pixels is not None and is_new(pixels, thumbnails):
            crops |= {hash(crop.tobytes()): crop for crop in cut(pixels, side)}
    if len(crops) < count:
        raise ValueError(
            f"{folder} yields {len(crops)} crops of {side}x{side} ({len(files)} JPEG files, {len(thumbnails)} usable), but "
            f"{count} are needed; use a folder with more photographs: PHOTOS=folder"
        )
    crops = list(crops.values())
    crops = [crops[at] for at in random.permutation(len(crops))[:count]]
    out = Path(out)
    np.stack(crops).tofile(out / "crops.u8")
    for quality in qualities:
        files = out / f"jpeg{quality}"
        shutil.rmtree(files, ignore_errors=True)
        for number, crop in enumerate(crops):
            path = files / f"class-{number % classes}" / f"{number:05}.jpg"
            path.parent.mkdir(parents=True, exist_ok=True)
            Image.fromarray(crop).save(path, quality=quality, subsampling="4:2:0")
    return {"photographs": len(thumbnails)}


def scaled(file, side, shorter):
    """Returns the pixels of a photograph, or None if it is too small or cannot be read."""
    try:
        with Image.open(file) as image:
            if min(image.size) < side:
                return None
            image = image.convert("RGB")
    except (OSError, ValueError, SyntaxError, Image.DecompressionBombError) as error:
        print(f"skipped {file}: {error}", file=sys.stderr)
        return None
    scale = min(shorter / min(image.size), 1)
    return np.asarray(image.resize((round(image.width * scale), round(image.height * scale)), Image.LANCZOS))


def is_new(pixels, thumbnails):
    """Returns False if this is an earlier photograph at another resolution; otherwise records it and returns True."""
    small = Image.fromarray(pixels).resize((THUMBNAIL, THUMBNAIL), Image.BOX)
    thumbnail = np.asarray(small).astype(int)
    if any(np.abs(thumbnail - other).mean() < ALIKE for other in thumbnails):
        return False
    thumbnails.append(thumbnail)
    return True


def cut(pixels, side):
    """Yields all crops of a photograph, without overlap."""
    for y in range(0, pixels.shape[0] - side + 1, side):
        for x in range(0, pixels.shape[1] - side + 1, side):
            yield np.ascontiguousarray(pixels[y : y + side, x : x + side])
