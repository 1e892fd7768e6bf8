"""Checks what the large batches of a GPU cost in accuracy. That does not depend on the device, so it trains on a CPU, in PyTorch.

Each of the tournament's three recipes trains on the same number of images in batches of 32 and of 256. It needs torch, timm and pillow.
"""

import argparse
import math
from dataclasses import dataclass
from pathlib import Path

import numpy as np
import timm
import torch
from PIL import Image
from publish import publish
from torch import Tensor, nn

SMALL_BATCH = 32
LARGE_BATCH = 256
HEAD = ["batch", "steps", "learning rate", "validation accuracy, %", "test accuracy, %", "difference, points"]

Images = tuple[Tensor, Tensor]


@dataclass
class Recipe:
    title: str
    #: For the small batch.
    rate: float
    is_pretrained: bool
    keeps_statistics: bool


RECIPES = [
    Recipe("MobileNetV3-Small, gentle", 2e-4, is_pretrained=True, keeps_statistics=True),
    Recipe("MobileNetV3-Small, thorough", 1.2e-3, is_pretrained=True, keeps_statistics=False),
    Recipe("a plain net from random weights", 5e-3, is_pretrained=False, keeps_statistics=False),
]


def read(folder: Path, side: int) -> Images:
    classes = sorted(path for path in folder.iterdir() if path.is_dir())
    files = [(file, label) for label, path in enumerate(classes) for file in sorted(path.iterdir())]
    pixels = [np.asarray(Image.open(file).convert("RGB").resize((side, side), Image.Resampling.BICUBIC)) for file, _ in files]
    pictures = torch.from_numpy(np.stack(pixels)).permute(0, 3, 1, 2).float()
    return (pictures / 255 - 0.45) / 0.225, torch.tensor([label for _, label in files])


def first_net(recipe: Recipe, train: Images) -> nn.Module:
    """A pretrained net gets a fitted head, as in a tournament."""
    pictures, labels = train
    classes = int(labels.max()) + 1
    torch.manual_seed(0)
    if not recipe.is_pretrained:
        layers: list[nn.Module] = []
        for before, after in [(3, 16), (16, 32), (32, 64), (64, 128)]:
            layers += [nn.Conv2d(before, after, 3, 2, 1, bias=False), nn.BatchNorm2d(after), nn.ReLU()]
        return nn.Sequential(*layers, nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(128, classes))
    body = timm.create_model("mobilenetv3_small_100", pretrained=True, num_classes=0).eval()
    with torch.no_grad():
        features = torch.cat([body(batch) for batch in pictures.split(64)])
    head = nn.Linear(features.shape[1], classes)
    fitting = torch.optim.AdamW(head.parameters(), 3e-3, weight_decay=0.5)
    for _ in range(300):
        fitting.zero_grad()
        nn.functional.cross_entropy(head(features), labels, label_smoothing=0.1).backward()
        fitting.step()
    return nn.Sequential(body, head)


def fit(net: nn.Module, recipe: Recipe, train: Images, batch: int, steps: int, rate: float) -> None:
    pictures, labels = train
    net.train(not recipe.keeps_statistics).to(memory_format=torch.channels_last)
    optimiser = torch.optim.AdamW(net.parameters(), rate, weight_decay=0.05, fused=True)
    warmup = min(100, math.ceil(0.08 * steps))
    schedule = torch.optim.lr_scheduler.LambdaLR(optimiser, lambda step: (1 - step / steps) * min(1, (step + 1) / warmup))
    order = torch.cat([torch.randperm(len(labels)) for _ in range(steps * batch // len(labels) + 1)])
    side = pictures.shape[-1]
    padded = nn.functional.pad(pictures, [side // 12] * 4, mode="reflect")
    for chosen in order[: steps * batch].split(batch):
        corners = torch.randint(2 * (side // 12) + 1, (batch, 2)).tolist()
        inputs = torch.stack([padded[at, :, top : top + side, left : left + side] for at, (top, left) in zip(chosen.tolist(), corners)])
        inputs = torch.where(torch.rand(batch, 1, 1, 1) < 0.5, inputs.flip(3), inputs)
        optimiser.zero_grad()
        logits = net(inputs.contiguous(memory_format=torch.channels_last))
        nn.functional.cross_entropy(logits, labels[chosen], label_smoothing=0.1).backward()
        nn.utils.clip_grad_norm_(net.parameters(), 1.0)
        optimiser.step()
        schedule.step()


def hits(net: nn.Module, images: Images) -> Tensor:
    pictures, labels = images
    with torch.no_grad():
        return (torch.cat([net.eval()(batch).argmax(1) for batch in pictures.split(64)]) == labels).double()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("images", type=Path, help="a folder with class folders in train, validation and test")
    parser.add_argument("--side", type=int, default=64, help="the side of the pictures, in pixels")
    parser.add_argument("--seen", type=int, default=76_800, help="the images that each training sees")
    parser.add_argument("--publish", action="store_true", help="keep the rows for docs/benchmarks/gpus.md")
    given = parser.parse_args()
    torch.set_num_threads(1)
    train, validation, test = (read(given.images / split, given.side) for split in ["train", "validation", "test"])
    rows = []
    for recipe in RECIPES:
        of_small_batch = None
        for batch in [SMALL_BATCH, LARGE_BATCH]:
            net = first_net(recipe, train)
            steps = given.seen // batch
            rate = recipe.rate * math.sqrt(batch / SMALL_BATCH)
            fit(net, recipe, train, batch, steps, rate)
            tested = hits(net, test)
            difference = ""
            if of_small_batch is None:
                of_small_batch = tested
            else:
                paired = 100 * (tested - of_small_batch)
                difference = f"{paired.mean():+.1f} ± {1.96 * paired.std() / math.sqrt(len(paired)):.1f}"
            accuracies = [f"{100 * right.mean():.1f}" for right in (hits(net, validation), tested)]
            rows.append([recipe.title, str(batch), str(steps), f"{rate:.2g}", *accuracies, difference])
            print(" | ".join(rows[-1]), flush=True)
    if given.publish:
        title = f"{given.seen:,} images seen, of {len(train[1]):,} with {given.side}×{given.side} pixels; {len(test[1]):,} test images"
        publish("gpus", "Large batches", "tests/benches/large_batches.py", {"title": title, "head": HEAD, "rows": rows})


if __name__ == "__main__":
    main()
