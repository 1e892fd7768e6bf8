"""Encodes the crops as image files and decodes them."""

import subprocess
import sys
import time
from pathlib import Path

import imagecodecs
import numpy as np
import simplejpeg

SIDE = 256
FILES = {}
PIXELS = np.empty((SIDE, SIDE, 3), np.uint8)


def encode_jpeg(quality):
    return lambda rgb: simplejpeg.encode_jpeg(rgb, quality, "RGB", "420")


def decode_jpeg(factor=1):
    """libjpeg-turbo as data loaders use it: fast methods, one buffer for all images, and scaling while decoding."""
    least = SIDE // factor
    return lambda data: simplejpeg.decode_jpeg(
        data, "RGB", fastdct=True, fastupsample=True, min_height=least, min_width=least, min_factor=factor, buffer=PIXELS
    )


PICTURES = {
    "WebP 80": (lambda rgb: imagecodecs.webp_encode(rgb, level=80, lossless=False), imagecodecs.webp_decode),
    "AVIF 60": (
        lambda rgb: imagecodecs.avif_encode(rgb, level=60, speed=6, pixelformat="yuv420", numthreads=1),
        lambda data: imagecodecs.avif_decode(data, numthreads=1),
    ),
    "JPEG XL 1.0": (
        lambda rgb: imagecodecs.jpegxl_encode(rgb, distance=1.0, effort=5, numthreads=1),
        lambda data: imagecodecs.jpegxl_decode(data, numthreads=1),
    ),
}
for quality in (96, 75):
    for scale, factor in (("", 1), (" at 1/2", 2), (" at 1/4", 4), (" at 1/8", 8)):
        PICTURES[f"JPEG {quality}{scale}"] = (encode_jpeg(quality), decode_jpeg(factor))


def pictures(name, crops, images):
    """Encodes the first crops as image files. Returns their size, the CPU time and the PSNR."""
    crops = np.fromfile(crops, np.uint8, count=images * SIDE * SIDE * 3).reshape(images, SIDE, SIDE, 3)
    encode, decode = PICTURES[name]
    spent = time.process_time()
    FILES[name] = [bytes(encode(crop)) for crop in crops]
    spent = time.process_time() - spent
    answer = {"bytes": sum(map(len, FILES[name])), "cpu_s": spent}
    if decode(FILES[name][0]).shape == crops[0].shape:
        errors = [np.mean((decode(data).astype(float) - crop) ** 2) for data, crop in zip(FILES[name], crops)]
        answer["psnr_db"] = float(10 * np.log10(255**2 / np.mean(errors)))
    return answer


def read_pictures(name):
    decode, files = PICTURES[name][1], FILES[name]
    spent = time.process_time()
    for data in files:
        decode(data)
    return {"cpu_s": time.process_time() - spent}


# Runs on each core: waits for a line, then reads and decodes its share of the files.
DECODER = """
import os, sys
sys.path[:0] = sys.argv[4:]
import images
core, nth, of = map(int, sys.argv[1:4])
os.sched_setaffinity(0, [core])
files = sys.stdin.readline().strip().split("|")[nth::of]
decode = images.decode_jpeg()
print("ready", flush=True)
sys.stdin.readline()
for file in files:
    with open(file, "rb") as opened:
        decode(opened.read())
print("done", flush=True)
"""


def decode_all(folder, cores):
    """Returns the wall time to read and decode all JPEG files in a folder on all cores."""
    files = sorted(map(str, Path(folder).rglob("*.jpg")))
    workers = []
    for nth, core in enumerate(cores):
        command = [sys.executable, "-c", DECODER, str(core), str(nth), str(len(cores)), *sys.path]
        workers.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

    def send_all(line, word):
        for worker in workers:
            worker.stdin.write(line + "\n")
            worker.stdin.flush()
        for worker in workers:
            assert worker.stdout.readline() == word + "\n"

    send_all("|".join(files), "ready")
    began = time.monotonic()
    send_all("go", "done")
    spent = time.monotonic() - began
    for worker in workers:
        worker.wait()
    return {"files": len(files), "wall_s": spent}
