"""Real bytes against the changed outputs of a fixed model: `curves.py IMAGES NET ANSWER.json > CURVES.json`.

NET is a timm name, or a folder from `fine_tune.py`. ANSWER.json is from `imgcalc find --model NET --store input --json`. The curves are its format at several
factors, a flat factor, and ordinary files with the settings that `find` uses. `equal` has each of them at the format's distance, by interpolation.
Codebooks are fitted to other images than those that are measured.
"""

import io
import json
import random
import re
import sys
from functools import cache
from pathlib import Path

import imgcalc
import numpy as np
import onnxruntime
import timm
import torch
from PIL import Image, ImageFile
from publish import now
from torchvision.transforms import Compose

FITTED = 128
MEASURED = 500
AVIF = {"format": "AVIF", "speed": 6, "max_threads": 1, "autotiling": False, "advanced": {"tune": "ssim"}}
FILES = {
    "jpeg": {"format": "JPEG", "optimize": True},
    "jpeg444": {"format": "JPEG", "optimize": True, "subsampling": "4:4:4"},
    "webp": {"format": "WEBP"},
    "avif": {**AVIF, "subsampling": "4:2:0"},
    "avif444": {**AVIF, "subsampling": "4:4:4"},
}
QUALITIES = [5, 10, 15, 22, 30, 40, 50, 60, 70, 80, 87, 93, 97, 100]
FACTORS = [256, 180, 128, 90, 64, 45, 32, 23, 16, 11, 8, 6, 4, 3, 2, 1]

# Pillow's own buffer is too small for a few optimised JPEG files.
ImageFile.MAXBLOCK = 1 << 20
torch.set_num_threads(1)
net = timm.create_model(("local-dir:" if Path(sys.argv[2]).is_dir() else "") + sys.argv[2], pretrained=True).eval()
steps = timm.data.create_transform(**timm.data.resolve_model_data_config(net)).transforms
files = random.Random(0).sample(sorted(Path(sys.argv[1]).rglob("*.[jJ]*[gG]")), FITTED + MEASURED)
images = [np.array(Compose(steps[:2])(Image.open(file).convert("RGB"))) for file in files]
exported = io.BytesIO()
torch.onnx.export(net, Compose(steps[2:])(images[0])[None], exported, input_names=["pictures"], dynamo=False)
options = onnxruntime.SessionOptions()
options.intra_op_num_threads = 1
session = onnxruntime.InferenceSession(exported.getvalue(), options)


def outputs(pictures):
    logits = [session.run(None, {"pictures": Compose(steps[2:])(picture)[None].numpy()})[0] for picture in pictures]
    return (torch.tensor(np.concatenate(logits)).softmax(1) / 2).sqrt().numpy()


def saved(image, **settings):
    file = io.BytesIO()
    Image.fromarray(image).save(file, **settings)
    return file.getvalue()


@cache
def measure(line, setting, count=MEASURED):
    """For each image: its bytes, Hellinger's distance of the outputs, and whether the answer changes."""
    if line in FILES:
        stored = [saved(image, quality=setting, **FILES[line]) for image in images[:count]]
        after = outputs(Image.open(io.BytesIO(file)) for file in stored)
    else:
        codebook = imgcalc.Codebook.fit(images[MEASURED:], re.sub(r"-q\d+", f"-q{setting}", line), size=images[0].shape[:2])
        stored = [codebook.encode(image) for image in images[:count]]
        after = outputs(map(codebook.decode_image, stored))
    return np.stack([list(map(len, stored)), np.linalg.norm(after - before[:count], axis=1), after.argmax(1) != before[:count].argmax(1)], 1)


def around(line):
    """Three or more neighbouring settings that enclose the format's distance, if any do."""
    settings = QUALITIES if line in FILES else FACTORS
    start = next((at for at, one in enumerate(settings) if measure(line, one, 4)[:, 0].sum() > 1.2 * own[:4, 0].sum()), len(settings))
    low = min(max(start - 1, 0), len(settings) - 3)
    high = low + 2
    while low > 0 and measure(line, settings[low])[:, 1].mean() < own[:, 1].mean():
        low -= 1
    while high < len(settings) - 1 and measure(line, settings[high])[:, 1].mean() > own[:, 1].mean():
        high += 1
    return settings[low : high + 1]


def equal(line, settings, chosen):
    """The setting and the bytes at the format's distance on these images. Beyond the curve, its end counts."""
    sizes, distances = np.log([measure(line, one)[chosen, :2].mean(0) for one in settings]).T
    wanted = -np.log(own[chosen, 1].mean())
    rising = np.maximum.accumulate(-distances)
    return np.interp(wanted, rising, settings), np.exp(np.interp(wanted, rising, sizes))


def curve(line):
    settings = around(line)
    setting, size = equal(line, settings, slice(None))
    draws = np.random.default_rng(0).integers(MEASURED, size=(1000, MEASURED))
    ratios = [own[chosen, 0].mean() / equal(line, settings, chosen)[1] for chosen in draws]
    return {
        "pillow": FILES.get(line),
        "equal": {"setting": round(setting), "bytes": round(size), "ratio": round(own[:, 0].mean() / size, 2)},
        "ratio_interval": np.quantile(ratios, [0.025, 0.975]).round(2).tolist(),
        "setting_bytes_distance_changed": [[one, *measure(line, one).mean(0).round(5).tolist()] for one in settings],
    }


before = outputs(images[:MEASURED])
format = json.loads(Path(sys.argv[3]).read_text())["format"]["name"]
own = measure(format, imgcalc.Format(format).quant)
lines = {"format": format, "flat": "1x1-b16-square-k16-q1-z20", **{name: name for name in FILES}}
found = {"made": now(), "name": format, "bytes_distance_changed": own.mean(0).round(5).tolist(), **{name: curve(line) for name, line in lines.items()}}
print("{\n" + ",\n".join(f'"{name}": {json.dumps(value)}' for name, value in found.items()) + "\n}")
