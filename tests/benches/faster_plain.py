"""The rows of `faster.py` that need no host. Those with Pillow and ONNX Runtime suit classifiers from timm and transformers: RGB floats, in any batch."""

import math
import random
import time
from pathlib import Path
from typing import Any

import imgcalc
import numpy as np
import onnx
import onnxruntime
from google.protobuf.unknown_fields import UnknownFieldSet
from PIL import Image

AUDIT_SHARE = 0.01
BATCHES = (1, 4, 16)
IMAGENET = {"mean": [123.675, 116.28, 103.53], "std": [58.395, 57.12, 57.375]}
# See shared/src/package/students.rs.
STUDENTS_FIELD = 1000


class Net:
    def __init__(self, file: bytes, levels: dict[str, Any]) -> None:
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        self.session = onnxruntime.InferenceSession(file, options, providers=["CPUExecutionProvider"])
        self.input = self.session.get_inputs()[0]
        self.mean = np.float32(levels["mean"])[:, None, None]
        self.scale = 1 / np.float32(levels["std"])[:, None, None]

    def __call__(self, pictures: list[Image.Image]) -> np.ndarray:
        values = np.stack([np.asarray(picture) for picture in pictures]).transpose(0, 3, 1, 2).astype(np.float32, order="C")
        values -= self.mean
        values *= self.scale
        if isinstance(fixed := self.input.shape[0], int) and len(values) != fixed:
            filled = np.resize(values, (-(-len(values) // fixed), fixed, *values.shape[1:]))
            return np.concatenate([self.session.run(None, {self.input.name: batch})[0] for batch in filled])[: len(values)]
        return self.session.run(None, {self.input.name: values})[0]


def batches(files: list[Path], size: int) -> list[list[Path]]:
    return [files[start : start + size] for start in range(0, len(files), size)]


def in_rgb(image: Image.Image) -> Image.Image:
    return image if image.mode == "RGB" else image.convert("RGB")


class Predicted:
    """A package in the predictor, which gets so many images at once."""

    def __init__(self, file: Path, at_once: int) -> None:
        self.predictor = imgcalc.Predictor(file)
        self.at_once = at_once

    def __call__(self, files: list[Path]) -> list[str]:
        return [answer.name for batch in batches(files, self.at_once) for answer in self.predictor.predict(batch)]


class Plain:
    """A model or a drop-in file, at that of these batch sizes which is fastest on `sample`."""

    def __init__(self, file: Path, package: dict[str, Any], sample: list[Path], sizes: tuple[int, ...] = BATCHES) -> None:
        model = package["model"]
        self.net = Net(file.read_bytes(), model)
        self.classes = package["classes"]
        self.size = np.array([model["size"]["width"], model["size"]["height"]])
        frame, interpolation = model["resize"].split(":")
        self.shorter = None if frame == "stretch" else int(frame.removeprefix("crop-"))
        self.filter = Image.Resampling[interpolation.removeprefix("torch-").upper()]

        def seconds(batch: int) -> float:
            self.batch = batch
            start = time.process_time()
            self(sample)
            return time.process_time() - start

        self.batch = min(sizes * 2, key=seconds)

    def frame(self, image: Image.Image) -> tuple[np.ndarray, np.ndarray]:
        """The size to which an image is scaled, and the box that is then cut out."""
        scaled = np.array(image.size) * self.shorter // min(image.size) if self.shorter else self.size
        corner = np.round((scaled - self.size) / 2)
        return scaled, np.append(corner, corner + self.size)

    def picture(self, file: Path) -> Image.Image:
        image = in_rgb(Image.open(file))
        scaled, box = self.frame(image)
        return image.resize(scaled.tolist(), self.filter).crop(box.tolist())

    def __call__(self, files: list[Path]) -> list[str]:
        scores = [self.net(list(map(self.picture, batch))) for batch in batches(files, self.batch)]
        return [self.classes[best] for own in scores for best in own.argmax(1)]


def on_pictures(file: bytes) -> Net:
    """A student without the nodes that make pictures of a format's values."""
    student = onnx.load_from_string(file)
    pictures = student.graph.input[0]
    pictures.name = "pictures"
    pictures.type.tensor_type.elem_type = onnx.TensorProto.FLOAT
    return Net(onnx.utils.Extractor(student).extract_model(["pictures"], ["probabilities"]).SerializeToString(), IMAGENET)


class Drafts:
    """A package's students on JPEG files that are decoded at a smaller scale. The model answers the rest, and an audited share."""

    def __init__(self, file: Path, package: dict[str, Any], model: Plain) -> None:
        fields = UnknownFieldSet(onnx.load_from_string(file.read_bytes()))
        self.students = [on_pictures(field.data) for field in fields if field.field_number == STUDENTS_FIELD]
        assert len(self.students) == len(package["students"]["keeps"])
        self.threshold = package["students"]["threshold"]
        self.deferred = package["students"].get("deferred", [])
        self.watched = dict(package["students"].get("watched", []))
        self.model = model
        self.crops: dict[tuple[int, int], list[float]] = {}

    def picture(self, file: Path, height: int, width: int) -> Image.Image:
        image = Image.open(file)
        if image.size not in self.crops:
            scaled, box = self.model.frame(image)
            self.crops[image.size] = (box / np.tile(scaled, 2)).tolist()
        left, top, right, bottom = self.crops[image.size]
        _, (_, _, across, down) = image.draft("RGB", (math.ceil(width / (right - left)), math.ceil(height / (bottom - top))))
        box = (left * across, top * down, right * across, bottom * down)
        return in_rgb(image).resize((width, height), Image.Resampling.LANCZOS, box)

    def __call__(self, files: list[Path]) -> list[str]:
        answers: dict[Path, str | None] = {}
        for student in self.students:
            sides = student.input.shape[2:]
            for batch in batches([file for file in files if file not in answers], max(BATCHES)):
                shares = student([self.picture(file, *sides) for file in batch])
                gaps = np.diff(np.sort(shares))[:, -1]
                for file, (*_, second, best), gap in zip(batch, np.argsort(shares), gaps, strict=True):
                    if gap >= self.threshold:
                        is_deferred = [best] in self.deferred or gap <= self.watched.get(second, -1)
                        answers[file] = None if is_deferred else self.model.classes[best]
        left = [file for file in files if answers.get(file) is None or random.random() < AUDIT_SHARE]
        of_model = dict(zip(left, self.model(left), strict=True))
        return [of_model.get(file) or str(answers[file]) for file in files]
