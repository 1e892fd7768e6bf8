"""The most images a second that any pipeline on JPEG files can answer: those that its decoder gives, from memory, without a net.

    decoders.py SOURCE SHRUNK

It prints JSON. nvImageCodec is DALI's decoder, and uses the GPU's JPEG hardware.
"""

import json
import multiprocessing
import os
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

FILES = 256
SECONDS = 0.7


def rate(decode: Callable[[], object], images: int) -> float:
    start, done = time.perf_counter(), 0
    while time.perf_counter() - start < SECONDS:
        decode()
        done += images
    return done / (time.perf_counter() - start)


def on_a_core(files: list[bytes]) -> float:
    import cv2
    import numpy

    cv2.setNumThreads(1)
    arrays = [numpy.frombuffer(file, "u1") for file in files[::4]]
    return rate(lambda: [cv2.imdecode(array, cv2.IMREAD_COLOR) is None for array in arrays], len(arrays))


def on_the_gpu(files: list[bytes], threads: int, backend: str | None) -> float:
    import torch
    from nvidia import nvimgcodec as codec

    ready = threading.Barrier(threads, timeout=60)

    def run(_: int) -> float:
        chosen = {"backends": [codec.Backend(getattr(codec.BackendKind, backend))]} if backend else {}
        decoder, streams = codec.Decoder(max_num_cpu_threads=4, **chosen), [codec.CodeStream(file) for file in files]
        stream = torch.cuda.Stream()
        is_decoded = all(image is not None for image in decoder.decode(streams, cuda_stream=stream.cuda_stream))
        ready.wait()
        return is_decoded * rate(lambda: (decoder.decode(streams, cuda_stream=stream.cuda_stream), stream.synchronize()), len(files))

    with ThreadPoolExecutor(threads) as pool:
        return sum(pool.map(run, range(threads)))


def main() -> None:
    sets, cores = {}, len(os.sched_getaffinity(0))
    for name, folder in zip(("source", "shrunk"), sys.argv[1:], strict=True):
        files = sorted(Path(folder).rglob("*.jp*g"))
        sets[name] = [file.read_bytes() for file in files[:: max(len(files) // FILES, 1)][:FILES]]
    figures = {name: {"bytes": sum(map(len, files)) // len(files)} for name, files in sets.items()}
    with multiprocessing.Pool(cores) as pool:
        for name, files in sets.items():
            figures[name]["opencv"] = round(sum(pool.map(on_a_core, [files] * cores, 1)))
    for name, files in sets.items():
        settings = [(threads, backend) for threads in (1, 4) for backend in ("HW_GPU_ONLY", None)]
        figures[name]["nvimgcodec"] = round(max(on_the_gpu(files, *one) for one in settings))
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
