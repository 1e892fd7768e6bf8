"""Cuts random blocks out of the two sample photographs that ship with scikit-learn.

usage: photographs.py SEED [BLOCK CHANNELS COUNT]... > pixels

stdout: for each BLOCK, COUNT blocks of BLOCK x BLOCK pixels, row-major, CHANNELS bytes per pixel (1 grey, 3 RGB)
"""

import importlib.util
import pathlib
import sys

import numpy as np
from PIL import Image


def photographs(mode):
    """Returns the photographs as arrays. Does not import scikit-learn, because its dependencies are not installed."""
    folder = pathlib.Path(importlib.util.find_spec("sklearn").submodule_search_locations[0]) / "datasets" / "images"
    return [np.asarray(Image.open(folder / name).convert(mode)) for name in ("china.jpg", "flower.jpg")]


def main():
    numbers = map(int, sys.argv[1:])
    random = np.random.default_rng(next(numbers))
    for side, channels, count in zip(numbers, numbers, numbers):
        images = photographs("L" if channels == 1 else "RGB")
        for number in range(count):
            image = images[number % len(images)]
            row, column = (random.integers(0, extent - side + 1) for extent in image.shape[:2])
            sys.stdout.buffer.write(np.ascontiguousarray(image[row : row + side, column : column + side]).tobytes())


if __name__ == "__main__":
    main()
