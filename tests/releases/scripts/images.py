"""Draws the made-up images of a fixture."""

import json
import random
import struct
import zlib
from pathlib import Path

SIDE = 16
CLASSES = ("across", "down", "spot")
# A box in pixels: left, top, width, height.
Box = tuple[int, int, int, int]


def draw(kind: str, dice: random.Random) -> tuple[bytes, Box]:
    """A PNG file with a bright bar or square on a dark, speckled ground, and the box of that shape."""
    width, height = {"across": (SIDE, 4), "down": (4, SIDE), "spot": (6, 6)}[kind]
    left, top = dice.randint(0, SIDE - width), dice.randint(0, SIDE - height)
    ground, speck, shape = (bytes(dice.randint(low, low + 50) for _ in range(3)) for low in (10, 50, 200))

    def pixel(x: int, y: int) -> bytes:
        if 0 <= x - left < width and 0 <= y - top < height:
            return shape
        return speck if dice.random() < 0.05 else ground

    def chunk(name: bytes, data: bytes) -> bytes:
        return struct.pack(">I", len(data)) + name + data + struct.pack(">I", zlib.crc32(name + data))

    rows = b"".join(b"\0" + b"".join(pixel(x, y) for x in range(SIDE)) for y in range(SIDE))
    head = struct.pack(">IIBBBBB", SIDE, SIDE, 8, 2, 0, 0, 0)
    chunks = chunk(b"IHDR", head) + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b"")
    return b"\x89PNG\r\n\x1a\n" + chunks, (left, top, width, height)


def write_classes(folder: Path, images_per_class: int) -> None:
    """Writes one folder of images for each class."""
    dice = random.Random(1)
    for kind in CLASSES:
        (folder / kind).mkdir(parents=True)
        for number in range(images_per_class):
            (folder / kind / f"{number}.png").write_bytes(draw(kind, dice)[0])


def tiles(dice: random.Random) -> bytes:
    """A grey JPEG file of 64×64 pixels whose blocks are flat, so that each needs only its first coefficient."""

    def segment(marker: int, *data: int) -> bytes:
        return struct.pack(">BBH", 0xFF, marker, len(data) + 2) + bytes(data)

    bits, previous = "", 0
    for _ in range(64):
        level = dice.randint(-100, 100)
        step, previous = level - previous, level
        size = step.bit_length()
        value = f"{step if step > 0 else step + (1 << size) - 1:0{size}b}" if size else ""
        # The code of a size is the size in four bits, and that for the end of a block is 0.
        bits += f"{size:04b}{value}0"
    bits += "1" * (-len(bits) % 8)
    head = (
        segment(0xDB, 0, *[8] * 64)
        + segment(0xC0, 8, 0, 64, 0, 64, 1, 1, 0x11, 0)
        + segment(0xC4, 0x00, 0, 0, 0, 12, *[0] * 12, *range(12))
        + segment(0xC4, 0x10, 1, *[0] * 15, 0)
        + segment(0xDA, 1, 1, 0, 0, 63, 0)
    )
    scan = int(bits, 2).to_bytes(len(bits) // 8, "big").replace(b"\xff", b"\xff\x00")
    return b"\xff\xd8" + head + scan + b"\xff\xd9"


def write_tiles(folder: Path, images_per_class: int) -> None:
    """Writes JPEG files in two classes that do not differ."""
    dice = random.Random(4)
    for kind in ("a", "b"):
        (folder / kind).mkdir(parents=True)
        for number in range(images_per_class):
            (folder / kind / f"{number}.jpg").write_bytes(tiles(dice))


def write_coco(folder: Path, count: int) -> None:
    """Writes images with one box and mask each, in COCO format."""
    dice = random.Random(2)
    folder.mkdir(parents=True)
    images, annotations = [], []
    for number in range(count):
        category = number % len(CLASSES)
        file, (x, y, width, height) = draw(CLASSES[category], dice)
        (folder / f"{number}.png").write_bytes(file)
        images.append({"id": number, "file_name": f"{number}.png", "width": SIDE, "height": SIDE})
        outline = [x, y, x + width, y, x + width, y + height, x, y + height]
        place = {"bbox": [x, y, width, height], "segmentation": [outline]}
        annotations.append({"id": number, "image_id": number, "category_id": category, **place})
    categories = [{"id": number, "name": name} for number, name in enumerate(CLASSES)]
    document = {"images": images, "annotations": annotations, "categories": categories}
    (folder / "instances.json").write_text(json.dumps(document))


def write_inputs(folder: Path) -> None:
    """Writes one more image of each class, which is in no dataset."""
    dice = random.Random(3)
    folder.mkdir()
    for kind in CLASSES:
        (folder / f"{kind}.png").write_bytes(draw(kind, dice)[0])
