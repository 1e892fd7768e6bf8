"""Times a drop-in file in turns with its model, as a user's own code would run them: with Pillow, NumPy and ONNX Runtime."""

import contextlib
import itertools
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import graphs
import numpy as np
import onnx
import onnxruntime
from model_input import MASK, SIZES, ModelInput, sides
from PIL import Image, ImageOps

# The two files alternate so often in a pass over the images.
TURNS = 8
# There are up to so many passes, until the drop-in file has run this long.
PASSES_MAX = 4
LEAST_SECONDS = 4.0
# Fewer images than asked for run together if they would have more values.
VALUES_MAX = 1 << 26
# A larger batch does not change what the model takes for an image, but may take minutes.
MODEL_BATCH_MAX = 32
# A slow model's batch is cut further, so that the machine's speed changes little between the turns.
MODEL_CALL_SECONDS = 1.0
# `Frame::GREY` of shared/src/fit/resize.rs.
GREY = 114
FILTERS = {"nearest": "NEAREST", "bicubic": "BICUBIC", "torch-bicubic": "BICUBIC", "lanczos": "LANCZOS"}
#: A file's `name`, the size to which it is `scaled`, and the `box` of that which becomes the input, all in Pillow's order.
File = dict[str, Any]


class Reader:
    """Turns files into the inputs of a run. Only its time counts, so Pillow's filters stand in for those of other libraries."""

    def __init__(self, folder: Path, model: onnx.ModelProto, settings: dict[str, Any]) -> None:
        self.folder = folder
        self.settings = settings
        self.input = ModelInput(model.graph, settings)
        self.types = graphs.input_types(model)
        self.filter = Image.Resampling[FILTERS.get(settings["resize"].split(":")[1], "BILINEAR")]
        channels = settings["channels"]
        self.mode = "L" if channels == 1 else "RGB"
        self.mean = np.array(settings["mean"][:channels], np.float32)[:, None, None]
        self.scale = 1 / np.array(settings["std"][:channels], np.float32)[:, None, None]
        #: 0 if it takes any number of images.
        self.fixed_batch: int = self.input.shapes[self.input.name][0] if self.input.has_batch else 1

    def picture(self, file: File) -> Any:
        image: Image.Image = Image.open(self.folder / file["name"])
        ImageOps.exif_transpose(image, in_place=True)
        if image.mode.startswith("I") and (white := self.settings.get("white")):
            image = Image.fromarray((np.asarray(image) * (255 / white)).clip(0, 255).astype(np.uint8))
        image = (image if image.mode == self.mode else image.convert(self.mode)).resize(file["scaled"], self.filter)
        left, top, right, bottom = file["box"]
        if left < 0 or top < 0 or right > image.width or bottom > image.height:
            canvas = Image.new(self.mode, (right - left, bottom - top), (GREY,) * len(self.mode))
            canvas.paste(image, (-left, -top))
            return np.atleast_3d(np.asarray(canvas))
        return np.atleast_3d(np.asarray(image.crop(file["box"])))

    def runs(self, pictures: Iterable[Any]) -> list[graphs.Run]:
        """As few as the pictures' sizes and the model's batch allow."""
        runs = []
        for _, group in itertools.groupby(pictures, np.shape):
            alike = list(group)
            size = self.fixed_batch or len(alike)
            runs += [self.run(alike[at : at + size]) for at in range(0, len(alike), size)]
        return runs

    def run(self, pictures: list[Any]) -> graphs.Run:
        values = np.stack(pictures).transpose(0, 3, 1, 2)[:, :: -1 if self.settings["bgr"] else 1].astype(np.float32, order="C")
        values -= self.mean
        values *= self.scale
        if padded := self.settings.get("padded"):
            values = np.pad(values, [(0, 0), (0, 0), *((0, side - own) for side, own in zip(sides(padded), values.shape[2:], strict=True))])
        if len(values) < self.fixed_batch:
            values = np.resize(values, (self.fixed_batch, *values.shape[1:]))
        count, _, height, width = values.shape
        run: graphs.Run = {self.input.name: values.transpose(0, 2, 3, 1) if self.input.is_interleaved else values}
        if not self.input.has_batch:
            run[self.input.name] = run[self.input.name][0]
        if SIZES in self.types:
            run[SIZES] = np.tile([width, height], (count, 1))
        if MASK in self.types:
            run[MASK] = np.ones([stated or own for stated, own in zip(self.input.shapes[MASK], [count, height, width], strict=False)])
        return graphs.typed(run, self.types)


class Side:
    """One of the two files, and the seconds and images that it has had."""

    def __init__(self, session: onnxruntime.InferenceSession, reader: Reader, files: list[File], at_once: int, pool: ThreadPoolExecutor | None) -> None:
        self.session = session
        self.reader = reader
        self.files = files
        self.at_once = at_once
        self.pool = pool
        self.seconds = 0.0
        self.net_seconds = 0.0
        self.images = 0
        session.run(None, self.read(0)[0])

    def read(self, first: int) -> list[graphs.Run]:
        return self.reader.runs(self.reader.picture(self.files[at % len(self.files)]) for at in range(first, first + self.at_once))

    def call(self, times: int) -> None:
        """With a pool, later calls are read while a GPU runs the earlier ones."""
        clock = time.perf_counter if self.pool else time.thread_time
        start = clock()
        firsts = range(self.images, self.images + times * self.at_once, self.at_once)
        for runs in (self.pool.map if self.pool and self.at_once > 1 else map)(self.read, firsts):
            begin = clock()
            for run in runs:
                self.session.run(None, run)
            self.net_seconds += clock() - begin
        self.seconds += clock() - start
        self.images += times * self.at_once

    def facts(self) -> dict[str, float]:
        return {"time_us": 1e6 * self.seconds / self.images, "net_us": 1e6 * self.net_seconds / self.images}


def in_turns(own: Side, model: Side, least: int) -> dict[str, Any]:
    """`least` is the number of calls that a turn needs."""
    calls = max(-(-len(own.files) // own.at_once), least)
    turns = min(calls // least, TURNS)
    for passed, turn in itertools.product(range(PASSES_MAX), range(turns)):
        if passed and not turn and own.seconds >= LEAST_SECONDS:
            break
        own.call((turn + 1) * calls // turns - turn * calls // turns)
        while not model.images or (model.seconds < own.seconds and model.images < own.images):
            model.call(least)
    return {"drop_in": own.facts(), "model": model.facts()}


def model_batch(session: onnxruntime.InferenceSession, reader: Reader, files: list[File]) -> int:
    """The number of images from which on a call on a CPU takes the same time for each."""
    if reader.fixed_batch:
        return reader.fixed_batch
    probe = Side(session, reader, files, 1, None)
    probe.call(1)
    return max(1, min(MODEL_BATCH_MAX, int(MODEL_CALL_SECONDS / max(probe.seconds, 1e-6))))


def timed(folder: Path, order: dict[str, Any]) -> dict[str, Any]:
    """`order` has the `model`'s settings, the `cores` beside a GPU if one is wanted, and `runs`, each with `at_once` and `files`."""
    files = [(folder / name).read_bytes() for name in ("drop-in", "model")]
    reader = Reader(folder, graphs.opened(files[1], opset_min=1), order["model"])
    cores = order["cores"] if "CUDAExecutionProvider" in onnxruntime.get_available_providers() else None
    if cores:
        sessions = [onnxruntime.InferenceSession(file, providers=["CUDAExecutionProvider", "CPUExecutionProvider"]) for file in files]
    if not cores or sessions[0].get_providers()[0] != "CUDAExecutionProvider":
        cores = None
        sessions = list(map(graphs.session, files))
    height, width = sides(reader.settings.get("padded") or reader.settings["size"])
    rows = []
    with ThreadPoolExecutor(cores) if cores else contextlib.nullcontext() as pool:
        for run in order["runs"]:
            at_once = max(1, min(run["at_once"], VALUES_MAX // (len(reader.mode) * height * width)))
            batch = model_batch(sessions[1], reader, run["files"])
            is_cut = not cores and not (reader.fixed_batch and at_once % batch)
            shorter = min(at_once, batch) if is_cut else at_once
            # A fixed batch is that of both files, so neither reads further ahead than the other.
            own = Side(sessions[0], reader, run["files"], shorter if reader.fixed_batch else at_once, pool)
            model = Side(sessions[1], reader, run["files"], shorter, pool)
            rows.append({"at_once": at_once, **in_turns(own, model, 2 * cores if cores else 1)})
    return {"on_gpu": bool(cores), "rows": rows}
