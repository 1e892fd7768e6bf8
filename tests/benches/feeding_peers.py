"""The peers of `feeding.py`. Each yields batches of bytes, images x rows x columns x colours, in the order of the files.

They run in the caller's process on one thread, which takes the least CPU time: no batch is passed between processes. None normalises,
looks at a file's orientation in Python, or writes a table.
"""

import functools
import io
import math
import os
import tarfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import cv2
import daft
import numpy as np
import simplejpeg
import torch
from nvidia import dali
from PIL import Image
from torch.utils.data import DataLoader
from torchvision.io import ImageReadMode, decode_jpeg

BATCH = 50


@dataclass(frozen=True)
class Job:
    #: JPEG files, or one tar file of them.
    files: list[Path]
    side: int
    #: The length of the shorter side before the centre is cut out. Without one, images are stretched.
    shorter: int | None = None

    def geometry(self, width: int, height: int) -> tuple[int, int, int, int]:
        """The scaled width and height, and the left and top of the centre, as torchvision rounds them."""
        if not self.shorter:
            return self.side, self.side, 0, 0
        width, height = (self.shorter * length // min(width, height) for length in (width, height))
        return width, height, round((width - self.side) / 2), round((height - self.side) / 2)

    def box(self, width: int, height: int) -> tuple[float, float, float, float]:
        """The centre in the file's own pixels."""
        scaled_width, scaled_height, left, top = self.geometry(width, height)
        across = width / scaled_width
        down = height / scaled_height
        return left * across, top * down, min(width, (left + self.side) * across), min(height, (top + self.side) * down)

    def has_side(self) -> bool:
        """Whether the files need no resizing, going by the first."""
        return bool(Image.open(self.files[0]).size == (self.side, self.side))

    def is_packed(self) -> bool:
        return self.files[0].suffix == ".tar"


Decoder = Callable[[Job, bytearray], np.ndarray]
Peer = Callable[[Job], Iterator[np.ndarray]]


def opened(file: bytearray, least: int | None = None) -> Image.Image:
    image = Image.open(io.BytesIO(file), formats=["JPEG"])
    if least:
        image.draft("RGB", (least, least))
    return image if image.mode == "RGB" else image.convert("RGB")


def pillow(job: Job, file: bytearray) -> np.ndarray:
    image = opened(file)
    width, height, left, top = job.geometry(*image.size)
    return np.asarray(image.resize((width, height), Image.Resampling.BILINEAR).crop((left, top, left + job.side, top + job.side)))


def pillow_centre(job: Job, file: bytearray, least: int | None = None) -> np.ndarray:
    image = opened(file, least)
    return np.asarray(image.resize((job.side, job.side), Image.Resampling.BILINEAR, job.box(*image.size)))


def pillow_draft(job: Job, file: bytearray) -> np.ndarray:
    return pillow_centre(job, file, job.shorter or job.side)


def resized(image: torch.Tensor, height: int, width: int) -> torch.Tensor:
    """What torchvision's `resize` calls for bytes, without its checks. Colours stay last in memory, for the kernel in AVX2."""
    if image.shape[1:] == (height, width):
        return image
    batch = image.permute(1, 2, 0)[None].permute(0, 3, 1, 2)
    return torch.nn.functional.interpolate(batch, (height, width), mode="bilinear", antialias=True)[0]


def torchvision(job: Job, file: bytearray) -> np.ndarray:
    image = decode_jpeg(torch.frombuffer(file, dtype=torch.uint8), ImageReadMode.RGB)
    width, height, left, top = job.geometry(image.shape[2], image.shape[1])
    return resized(image, height, width).numpy().transpose(1, 2, 0)[top : top + job.side, left : left + job.side]


def turbo(job: Job, file: bytearray) -> np.ndarray:
    image = simplejpeg.decode_jpeg(file)
    width, height, left, top = job.geometry(image.shape[1], image.shape[0])
    if image.shape[:2] != (height, width):
        image = resized(torch.from_numpy(image).permute(2, 0, 1), height, width).numpy().transpose(1, 2, 0)
    return np.asarray(image[top : top + job.side, left : left + job.side])


def hasty(job: Job, file: bytearray) -> np.ndarray:
    """libjpeg-turbo's less exact settings and smaller scales, and a filter that skips pixels."""
    least = job.shorter or job.side
    image = simplejpeg.decode_jpeg(file, fastdct=True, fastupsample=True, min_height=least, min_width=least, min_factor=2)
    left, top, right, bottom = map(round, job.box(image.shape[1], image.shape[0]))
    return np.asarray(cv2.resize(image[top:bottom, left:right], (job.side, job.side)))


@functools.cache
def members(shard: Path) -> list[tuple[str, int, int]]:
    """The name, offset and length of each file. As with an index beside the shard, that is not timed again."""
    with tarfile.open(shard) as archive:
        return [(member.name, member.offset_data, member.size) for member in archive]


@functools.cache
def dali_index(shard: Path) -> str:
    """Writes that index for DALI, beside the shard's folder."""
    lines = [f"v1.2 {len(members(shard))}", *(f"jpg {offset} {length} {name}" for name, offset, length in members(shard))]
    index = shard.parent.with_suffix(".idx")
    index.write_text("\n".join(lines) + "\n")
    return str(index)


class Images(torch.utils.data.Dataset[np.ndarray]):
    def __init__(self, job: Job, decoder: Decoder) -> None:
        self.job = job
        self.decoder = decoder
        self.shard = job.files[0].open("rb", buffering=0) if job.is_packed() else None
        self.members = members(job.files[0]) if self.shard else []

    def __len__(self) -> int:
        return len(self.members or self.job.files)

    def __getitem__(self, index: int) -> np.ndarray:
        if self.shard:
            _, offset, length = self.members[index]
            file = bytearray(length)
            os.preadv(self.shard.fileno(), [file], offset)
        else:
            with self.job.files[index].open("rb", buffering=0) as source:
                file = bytearray(os.fstat(source.fileno()).st_size)
                source.readinto(file)
        return self.decoder(self.job, file)


def data_loader(decoder: Decoder) -> Peer:
    return lambda job: iter(DataLoader(Images(job, decoder), BATCH, collate_fn=np.stack))


def daft_files(job: Job) -> Any:
    frame = daft.from_pydict({"file": list(map(str, job.files))}).into_batches(BATCH)
    return frame.select(daft.col("file").download().alias("file"))


def daft_batches(job: Job, frame: Any) -> Iterator[np.ndarray]:
    for batch in frame.to_arrow_iter():
        column = batch.column(0)
        yield getattr(column, "storage", column).flatten().to_numpy().reshape(-1, job.side, job.side, 3)


def daft_native(job: Job) -> Iterator[np.ndarray]:
    """Its resizing has a fixed size, so the centre is cut out first, to whole pixels."""
    functions = daft.functions

    @daft.func(return_dtype=daft.DataType.fixed_size_list(daft.DataType.uint32(), 4), use_process=False)
    def centre(width: int, height: int) -> list[int]:
        left, top, right, bottom = map(round, job.box(width, height))
        return [left, top, right - left, bottom - top]

    frame = daft_files(job).select(functions.decode_image(daft.col("file"), mode="RGB").alias("image"))
    image = daft.col("image")
    if job.shorter:
        image = functions.crop(image, centre(functions.image_width(image), functions.image_height(image)))
    return daft_batches(job, frame.select(functions.resize(image, job.side, job.side)))


def daft_function(job: Job) -> Iterator[np.ndarray]:
    """The batches stay NumPy's, which spares a conversion."""

    @daft.func.batch(return_dtype=daft.DataType.python(), batch_size=BATCH, use_process=False)
    def pictures(files: Any) -> list[np.ndarray | None]:
        return [np.stack([torchvision(job, bytearray(file)) for file in files.to_pylist()]), *[None] * (len(files) - 1)]

    for part in daft_files(job).select(pictures(daft.col("file")).alias("batch")).iter_partitions():
        yield from (batch for batch in part.to_pydict()["batch"] if batch is not None)


def dali_on_cpu(decodes_part: bool) -> Peer:
    fn = dali.fn

    def pictures(job: Job, files: Any) -> Any:
        filter_options = {"size": [job.side, job.side], "interp_type": dali.types.INTERP_LINEAR, "antialias": True}
        if not job.shorter:
            images = fn.decoders.image(files)
            return images if job.has_side() else fn.resize(images, **filter_options)
        sides = fn.peek_image_shape(files, dtype=dali.types.FLOAT)[:2]
        scaled = dali.math.floor(job.shorter * sides / dali.math.min(sides[0], sides[1]))
        half = (scaled - job.side) / 2
        # A half is rounded to even.
        start = dali.math.floor(half + 0.25 + 0.5 * (dali.math.floor(half) - 2 * dali.math.floor(half / 2)))
        step = sides / scaled
        if not decodes_part:
            return fn.resize(fn.decoders.image(files), roi_start=start * step, roi_end=(start + job.side) * step, **filter_options)
        # The filter reaches one step beyond the centre.
        first = dali.math.max(dali.math.floor((start - 1) * step), 0)
        end = dali.math.min(dali.math.ceil((start + job.side + 1) * step), sides)
        whole = functools.partial(fn.cast, dtype=dali.types.INT32)
        part = fn.decoders.image_slice(files, start=whole(first), end=whole(end), axes=[0, 1])
        return fn.resize(part, roi_start=start * step - first, roi_end=(start + job.side) * step - first, **filter_options)

    def batches(job: Job) -> Iterator[np.ndarray]:
        @dali.pipeline_def(batch_size=BATCH, num_threads=1, device_id=None, prefetch_queue_depth=1, exec_pipelined=False, exec_async=False)
        def graph() -> Any:
            paths = list(map(str, job.files))
            if job.is_packed():
                return fn.decoders.image(fn.readers.webdataset(paths=paths, index_paths=[dali_index(job.files[0])], ext=["jpg"]))
            return pictures(job, fn.readers.file(files=paths)[0])

        pipeline = graph()
        count = len(members(job.files[0]) if job.is_packed() else job.files)
        for _ in range(math.ceil(count / BATCH)):
            yield np.from_dlpack(pipeline.run()[0].as_tensor())

    return batches


#: Those that mean to give Pillow's pixels, and differ at most by rounding.
SAME: dict[str, Peer] = {
    "DataLoader, Pillow": data_loader(pillow),
    "DataLoader, Pillow on the centre": data_loader(pillow_centre),
    "DataLoader, torchvision": data_loader(torchvision),
    "DataLoader, simplejpeg and PyTorch": data_loader(turbo),
    "Daft, torchvision": daft_function,
    "DALI": dali_on_cpu(decodes_part=False),
    "DALI, decoding the centre": dali_on_cpu(decodes_part=True),
}
OTHER: dict[str, Peer] = {
    "Daft, its own functions": daft_native,
    "DataLoader, Pillow's `draft`": data_loader(pillow_draft),
    "DataLoader, simplejpeg's fast settings and OpenCV": data_loader(hasty),
}


def use_one_thread() -> None:
    torch.set_num_threads(1)
    cv2.setNumThreads(1)
    daft.set_runner_native(num_threads=1)
