"""Computes the planes of an image with SciPy, from section 1 of FORMAT.md.

usage: planes.py SIDE < format, newline, RGB pixels of a square image > planes as little-endian i16
"""

import re
import sys

import numpy as np
from scipy.fft import dctn

sys.dont_write_bytecode = True
from dct import planes_of  # noqa: E402

text, _, pixels = sys.stdin.buffer.read().partition(b"\n")
form = r"1x1-b(\d+)(?:-([a-z-]+))?-k([\d.]+)-q([\d.]+)(?:-g(\d+))?(?:-z(\d+))?"
block, shape, keeps, factors, growth, dead_zone = re.fullmatch(form, text.decode()).groups("0")
block, growth, dead_zone, side = int(block), int(growth), int(dead_zone), int(sys.argv[1])
# Arrays are channels x rows of blocks x i x columns of blocks x j.
keeps, factors = (np.resize(np.int64(part.split(".")), (3, 1, 1, 1, 1)) for part in (keeps, factors))
i, j = np.arange(block)[:, None, None], np.arange(block)

levels = planes_of(np.frombuffer(pixels, np.uint8).reshape(1, side, side, 3))
exact = dctn(levels.reshape(3, side // block, block, side // block, block), axes=(2, 4), norm="ortho")
magnitude = np.floor(np.floor(np.abs(exact) * 2**20 + 0.5) / 2**20 + 0.5)
factor = np.minimum(np.floor(factors * (100 * block + growth * (i + j)) / (100 * block) + 0.5), 4096)
zone = np.where(i + j == 0, 0, dead_zone)
values = np.sign(exact) * ((200 * magnitude + (100 - zone) * factor) // (200 * factor))

mirrored = {"upper-right": (4,), "lower-left": (2,), "lower-right": (2, 4)}.get(shape, ())
rectangles = {"square": np.maximum(i, j), "wide": np.maximum(2 * i, j), "tall": np.maximum(i, 2 * j)}
kept = np.flip(values, mirrored) * (rectangles.get(shape, i + j) < keeps)
sys.stdout.buffer.write(kept[:, :, : keeps.max(), :, : keeps.max()].astype("<i2").tobytes())
