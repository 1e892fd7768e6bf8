"""Inputs for measuring everything but the model: PNG files of noise, tar shards of them, and a classifier of one layer."""

import os
import struct
import tarfile
import zlib
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import onnx

CLASSES = 10
#: An image of this side fits into one block of a tar file.
SHARD_SIDE = 8
MODEL_OPTIONS = ["--kind=classifier", "--resize=stretch", "--filter=bilinear", "--range=255", "--mean=128", "--std=1", "--channel-order=rgb"]
#: Where a tar header has the digits of its checksum.
CHECKSUM = slice(148, 154)


def pixels(seed: int, count: int, side: int) -> np.ndarray:
    return np.random.default_rng(seed).integers(0, 256, (count, side, side, 3), np.uint8)


def png_files(images: np.ndarray) -> Iterator[bytes]:
    """They are not compressed, so all have the same length. Pillow would take ten times as long."""

    def chunk(body: bytes) -> bytes:
        return struct.pack(">I", len(body) - 4) + body + struct.pack(">I", zlib.crc32(body))

    count, side = images.shape[:2]
    filtered = np.pad(images.reshape(count, side, -1), [(0, 0), (0, 0), (1, 0)])
    start = b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR" + struct.pack(">II5B", side, side, 8, 2, 0, 0, 0))
    stored_block = b"IDAT\x78\x01\x01" + struct.pack("<HH", filtered[0].size, filtered[0].size ^ 0xFFFF)
    end = chunk(b"IEND")
    for rows in map(np.ndarray.tobytes, filtered):
        yield start + chunk(stored_block + rows + struct.pack(">I", zlib.adler32(rows))) + end


def shard(number: int, count: int) -> bytes:
    files = list(png_files(pixels(number, count, SHARD_SIDE)))
    first_key = b"0" * 10
    member = tarfile.TarInfo(f"{first_key.decode()}.png")
    member.size = len(files[0])
    header = member.tobuf(tarfile.USTAR_FORMAT)
    checksum = int(header[CHECKSUM], 8) - sum(first_key)
    middle = header[len(first_key) : CHECKSUM.start]
    end = header[CHECKSUM.stop :]
    padding = bytes(-member.size % tarfile.BLOCKSIZE)
    parts = []
    for position, file in enumerate(files, number * count):
        key = b"%010d" % position
        parts += [key, middle, b"%06o" % (checksum + sum(key)), end, file, padding]
    return b"".join([*parts, bytes(2 * tarfile.BLOCKSIZE)])


def shards(cache: Path, count: int, shard_images: int) -> list[Path]:
    """Writes those that the cache lacks. An image takes 1 KiB."""
    folder = cache / f"shards-of-{shard_images}"
    folder.mkdir(parents=True, exist_ok=True)
    files = [folder / f"{number:06}.tar" for number in range(count)]
    for number, file in enumerate(files):
        if not file.exists():
            draft = file.with_suffix(f".{os.getpid()}")
            draft.write_bytes(shard(number, shard_images))
            draft.rename(file)
    return files


def weights(side: int) -> np.ndarray:
    """With powers of two, float32 sums are exact in any order."""
    return np.random.default_rng(0).choice(np.float32([-1, 1]), (3 * side * side, CLASSES)) / 1024


def biases() -> np.ndarray:
    """They rule out ties."""
    return np.arange(CLASSES, dtype=np.float32) / (16 * 1024)


def classes(images: np.ndarray) -> list[str]:
    """The model's answers, computed without it."""
    values = images.transpose(0, 3, 1, 2).reshape(len(images), -1) - np.float32(128)
    return (values @ weights(images.shape[1]) + biases()).argmax(1).astype(str).tolist()


def write_model(folder: Path, side: int) -> Path:
    model = onnx.parser.parse_model(f"""
        <ir_version: 8, opset_import: ["": 17]>
        linear (float[n, 3, {side}, {side}] images) => (float[n, {CLASSES}] logits) {{
            values = Flatten(images)
            logits = Gemm(values, weights, biases)
        }}""")
    model.graph.initializer.extend([onnx.numpy_helper.from_array(weights(side), "weights"), onnx.numpy_helper.from_array(biases(), "biases")])
    file = folder / "model.onnx"
    onnx.save(model, file)
    return file
