"""Computes the planes of an image with SciPy, from section 1 of FORMAT.md.

usage: planes.py SIDE < format, newline, RGB pixels of a square image > planes as little-endian i16
"""

import re
import sys

import numpy as np
from scipy.fft import dctn

sys.dont_write_bytecode = True
from dct import planes_of  # noqa: E402
from positions import multipliers  # noqa: E402

text, _, pixels = sys.stdin.buffer.read().partition(b"\n")
form = r"1x1-b(\d+)(?:-([a-z-]+))?-k([\d.]+)-q([\d.]+)(?:-g(\d+))?(?:-z(\d+))?(?:-t([0-9a-z.]+))?(?:-p([0-9a-z.]+))?"
block, shape, keeps, factors, growth, dead_zone, table, positions = re.fullmatch(form, text.decode()).groups("0")
block, growth, dead_zone, side = int(block), int(growth), int(dead_zone), int(sys.argv[1])
# Arrays are channels x rows of blocks x i x columns of blocks x j.
keeps, factors = (np.resize(np.int64(part.split(".")), (3, 1, 1, 1, 1)) for part in (keeps, factors))
i, j = np.arange(block)[:, None, None], np.arange(block)

levels = planes_of(np.frombuffer(pixels, np.uint8).reshape(1, side, side, 3))
exact = dctn(levels.reshape(3, side // block, block, side // block, block), axes=(2, 4), norm="ortho")
magnitude = np.floor(np.floor(np.abs(exact) * 2**20 + 0.5) / 2**20 + 0.5)
digits = np.resize([int(digit, 36) for digit in table.replace(".", "")] if table != "0" else 16, (3, 8))
distance = np.floor(np.sqrt(65536 * (i * i + j * j))) // block
heights = np.stack([np.interp(distance, [0, 16, 32, 48, 80, 128, 192, 256], row) for row in digits])[:, None]
exponent = np.floor(4 * heights + 0.5 + 1e-9)
multiplier = np.floor(np.round(65536 * 2 ** (exponent % 16 / 16)) * 2 ** (exponent // 16) / 16) / 65536
factor = np.clip(np.floor(factors * (100 * block + growth * (i + j)) * multiplier / (100 * block) + 0.5), 1, 4096)
zone = np.where(i + j == 0, 0, dead_zone)
mirrored = {"upper-right": (4,), "lower-left": (2,), "lower-right": (2, 4)}.get(shape, ())
of_blocks = multipliers(np.resize([int(digit, 36) for digit in positions.replace(".", "")], 25), side // block, side // block)
p = np.flip(np.where(i + j == 0, 1, of_blocks[None, :, None, :, None]), mirrored)
values = np.sign(exact) * p * ((200 * magnitude + (100 - zone) * p * factor) // (200 * p * factor))

rectangles = {"square": np.maximum(i, j), "wide": np.maximum(2 * i, j), "tall": np.maximum(i, 2 * j)}
kept = np.flip(values, mirrored) * (rectangles.get(shape, i + j) < keeps)
sys.stdout.buffer.write(kept[:, :, : keeps.max(), :, : keeps.max()].astype("<i2").tobytes())
