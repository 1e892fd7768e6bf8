"""The peers of `predict.py`: a classifier over a folder, with one single-threaded ONNX Runtime for each core.

    predict_peers.py pool|daft full|draft FOLDER MODEL OUT.parquet

Images are stretched to 224 pixels, and normalised as for ImageNet. `draft` lets Pillow decode JPEG files at a smaller scale.
"""

import functools
import multiprocessing
import os
import sys
from pathlib import Path
from typing import Any

import numpy as np
import onnxruntime
import pyarrow
import pyarrow.parquet
from PIL import Image, ImageOps

SIDE = 224
#: The images in a task, as in the vendors' own benchmarks. Fewer if that would leave a core idle.
BATCH = 100
MEAN = np.float32([123.675, 116.28, 103.53])[:, None, None]
SCALE = 1 / np.float32([58.395, 57.12, 57.375])[:, None, None]
SESSIONS: dict[str, onnxruntime.InferenceSession] = {}


def session(model: str) -> onnxruntime.InferenceSession:
    """One in each process. Daft cannot send a function with `functools.cache` to its processes."""
    if model not in SESSIONS:
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        SESSIONS[model] = onnxruntime.InferenceSession(model, options, providers=["CPUExecutionProvider"])
    return SESSIONS[model]


def classify(model: str, drafts: bool, file: str) -> int:
    """One image at a time, which on one thread is as fast as a small batch, and faster than a large one."""
    with Image.open(file) as image:
        if drafts:
            image.draft("RGB", (SIDE, SIDE))
        ImageOps.exif_transpose(image, in_place=True)
        picture = (image if image.mode == "RGB" else image.convert("RGB")).resize((SIDE, SIDE), Image.Resampling.BILINEAR)
    values = np.asarray(picture).transpose(2, 0, 1).astype(np.float32, order="C")
    values -= MEAN
    values *= SCALE
    net = session(model)
    return int(net.run(None, {net.get_inputs()[0].name: values[None]})[0].argmax())


def with_daft(files: list[str], model: str, drafts: bool, cores: int, batch: int) -> pyarrow.Table:
    os.environ["DO_NOT_TRACK"] = "true"
    import daft

    @daft.cls(max_concurrency=cores, use_process=True)
    class Classifier:
        @daft.method.batch(return_dtype=daft.DataType.int64(), batch_size=batch)
        def answers(self, names: Any) -> list[int]:
            return [classify(model, drafts, name) for name in names.to_pylist()]

    frame = daft.from_pydict({"file": files}).into_batches(batch)
    return frame.with_column("class", Classifier().answers(daft.col("file"))).to_arrow()


def main(peer: str, decoding: str, folder: str, model: str, out: str) -> None:
    files = sorted(str(file) for file in Path(folder).rglob("*.jpg"))
    cores = len(os.sched_getaffinity(0))
    batch = max(1, min(BATCH, len(files) // (8 * cores)))
    drafts = decoding == "draft"
    if peer == "daft":
        table = with_daft(files, model, drafts, cores, batch)
    else:
        with multiprocessing.Pool(cores) as pool:
            table = pyarrow.table({"file": files, "class": pool.map(functools.partial(classify, model, drafts), files, batch)})
    pyarrow.parquet.write_table(table, out)


if __name__ == "__main__":
    main(*sys.argv[1:])
