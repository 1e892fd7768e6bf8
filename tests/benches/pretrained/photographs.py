"""The photographs of the benchmark, stored as files or in formats."""

import io
import time
import timeit
from pathlib import Path

import imgcalc
import numpy as np
import torch
from PIL import Image

# Nearly all the information in the dataset's pixels: every coefficient, rounded.
WHOLE = "1x1-b8-k15-q1"


def microseconds(work, images):
    """CPU time per image on one thread. The fastest of three runs counts, because the first one also maps memory."""
    threads = torch.get_num_threads()
    torch.set_num_threads(1)
    times = timeit.repeat(work, timer=time.process_time, repeat=3, number=1)
    torch.set_num_threads(threads)
    return 1e6 * min(times) / images


def decoded(file):
    return np.asarray(Image.open(file).convert("RGB"))


def each(function, items):
    """Calls the function on every item and drops the results, as a loader does."""
    for item in items:
        function(item)


class Photographs:
    """The first `train` training photographs, followed by those of the splits in `held_out`."""

    def __init__(self, base, train, held_out):
        self.base, self.held_out = base, held_out
        self.train = min(train, len(imgcalc.Dataset(base, format=WHOLE)))
        planes, labels = self.arrays(WHOLE)
        pictures = imgcalc.Pictures(WHOLE, mean=(0, 0, 0), std=(1, 1, 1))(planes)
        self.pixels = np.clip(np.rint(255 * pictures), 0, 255).astype(np.uint8).transpose(0, 2, 3, 1)
        self.labels = torch.from_numpy(labels).long()

    def arrays(self, format):
        """Planes and labels."""
        parts = [imgcalc.Dataset(self.base, format=format, images=self.train)]
        parts += [imgcalc.Dataset(self.base, format=format, split=split) for split in self.held_out]
        return [np.concatenate(arrays) for arrays in zip(*(part.arrays() for part in parts))]

    def stored(self, format):
        """The planes, and the bytes and CPU time in µs per photograph."""
        # All training images, because columns are read in whole row groups.
        everything = imgcalc.Dataset(self.base, format=format)
        us = microseconds(everything.arrays, len(everything))
        total = sum(len(imgcalc.Dataset(self.base, format=format, split=split)) for split in ("train", "validation", "test"))
        (folder,) = Path(self.base).glob(f"columns/*/{format}")
        return self.arrays(format)[0], sum(file.stat().st_size for file in folder.iterdir()) / total, us

    def files(self, kind, quality, side):
        """Like `stored`, but with the pixels of JPEG, WebP or PNG files whose images have this side length."""
        options = {"JPEG": {"optimize": True, "subsampling": "4:2:0"}, "WEBP": {"method": 6}, "PNG": {}}[kind]
        files = [io.BytesIO() for _ in self.pixels]
        for pixels, file in zip(self.pixels, files):
            Image.fromarray(pixels).resize((side, side), Image.LANCZOS).save(file, kind, quality=quality, **options)
        us = microseconds(lambda: each(decoded, files), len(files))
        return np.stack([decoded(file) for file in files]), np.mean([file.getbuffer().nbytes for file in files]), us

    def inputs(self, stored, representation, mean, std):
        """What a net reads, and the bytes and µs per photograph. `stored` is a format, or files such as "JPEG 75 at 64"."""
        if " " in stored:
            kind, quality, _, side = stored.split()
            pixels, *costs = self.files(kind.upper(), int(quality), int(side))
            inputs = ((pixels / np.float32(255) - np.float32(mean)) / np.float32(std)).transpose(0, 3, 1, 2)
        else:
            planes, *costs = self.stored(stored)
            if representation == "picture":
                # Files are timed up to their pixels, so the picture counts too. It is made in batches, as for a net.
                pictures, batches = imgcalc.Pictures(stored, mean=mean, std=std), torch.from_numpy(planes).split(32)
                costs[1] += microseconds(lambda: each(pictures, batches), len(planes))
                inputs = torch.cat([pictures(batch) for batch in batches]).numpy()
            else:
                inputs = self.standardised(planes, imgcalc.Format(stored).side)
        return torch.from_numpy(inputs).contiguous(memory_format=torch.channels_last), *costs

    def standardised(self, planes, side):
        """Coefficients with mean 0 and standard deviation 1 per channel and frequency, as workers feed them to nets."""
        images, channels, rows, columns = planes.shape
        cells = planes.reshape(images, channels, rows // side, side, columns // side, side).astype(np.float32)
        mean, std = (of(cells[: self.train], (0, 2, 4), keepdims=True) for of in (np.mean, np.std))
        return ((cells - mean) / np.where(std == 0, 1, std)).reshape(planes.shape)
