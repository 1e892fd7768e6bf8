"""Batches from a YOLO dataset of three classes, and the training loop that all models share."""

import functools
import random
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import torch
from PIL import Image, ImageOps
from torch import Tensor, nn
from torchvision.transforms.functional import pil_to_tensor

NAMES = dict(enumerate(["WBC", "RBC", "Platelets"]))
FINDINGS = dict(enumerate(["white cell", "crowded", "platelet"]))
REGIONS = dict(enumerate(["background", *NAMES.values()]))


def annotations(image: Path) -> Tensor:
    """Rows of class, centre and sides, as shares of the image. As in Ultralytics, a repeated line counts once."""
    labels = Path("/labels/".join(str(image.absolute()).rsplit("/images/", 1))).with_suffix(".txt")
    lines = dict.fromkeys(labels.read_text().splitlines())
    return torch.tensor([float(word) for line in lines for word in line.split()]).reshape(-1, 5)


def ellipses(rows: Tensor, side: int) -> Tensor:
    """A mask for each box."""
    x, y, width, height = rows[:, 1:].T[..., None, None]
    grid = (torch.arange(side) + 0.5) / side
    return ((grid - x) / width) ** 2 + ((grid[:, None] - y) / height) ** 2 <= 0.25


def class_map(rows: Tensor, side: int) -> Tensor:
    """The background is 0. Red cells lie below the others."""
    classes = torch.zeros(side, side, dtype=torch.long)
    for number in (1, 0, 2):
        classes[ellipses(rows[rows[:, 0] == number], side).any(0)] = number + 1
    return classes


def key_points(rows: Tensor, scale: int = 1) -> Tensor:
    """Four visible points inside each box."""
    offsets = torch.tensor([[-0.3, 0], [0, -0.3], [0.3, 0], [0, 0.3]])
    return nn.functional.pad((rows[:, None, 1:3] + offsets * rows[:, None, 3:]) * scale, (0, 1), value=1)


@functools.cache
def example(file: Path, side: int, letterbox: bool) -> tuple[Tensor, Tensor]:
    image = Image.open(file).convert("RGB")
    rows = annotations(file)
    rows = rows[rows[:, 3:].amin(1) > 0.005]
    if letterbox:
        shares = torch.tensor(image.size) / max(image.size)
        rows[:, 1:3] = (rows[:, 1:3] - 0.5) * shares + 0.5
        rows[:, 3:] *= shares
        image = ImageOps.pad(image, (side, side), color=(114, 114, 114))
    return pil_to_tensor(image.resize((side, side), Image.Resampling.BILINEAR)), rows


@dataclass
class Job:
    dataset: Path
    # The model's path, without an extension.
    out: Path
    effort: float

    @functools.cached_property
    def files(self) -> list[Path]:
        return sorted(self.dataset.glob("images/train/*.jpg"))

    def batch(self, side: int, count: int = 8, letterbox: bool = False) -> tuple[Tensor, list[Tensor]]:
        """Randomly mirrored images from 0 to 1, and their annotations."""
        images = []
        targets = []
        for file in random.sample(self.files, count):
            image, rows = example(file, side, letterbox)
            rows = rows.clone()
            for axis in (1, 2):
                if random.random() < 0.5:
                    image = image.flip(-axis)
                    rows[:, axis] = 1 - rows[:, axis]
            images.append(image)
            targets.append(rows)
        return (torch.stack(images) / 255).contiguous(memory_format=torch.channels_last), targets

    def fit(self, net: nn.Module, loss: Callable[[], Tensor], steps: int, rate: float = 4e-3) -> None:
        steps = max(2, round(steps * self.effort))
        optimizer = torch.optim.AdamW(net.parameters(), rate, fused=True)
        for step in range(steps):
            optimizer.param_groups[0]["lr"] = rate * min((step + 1) / 10, 1, 2 * (1 - step / steps))
            optimizer.zero_grad()
            value = loss()
            value.backward()
            nn.utils.clip_grad_norm_(net.parameters(), 10, foreach=True)
            optimizer.step()
            if step % 200 == 0 or step == steps - 1:
                print(f"{self.out.name}: step {step + 1} of {steps}, loss {value.item():.3f}", flush=True)
        net.eval()


def findings(targets: list[Tensor]) -> Tensor:
    """The labels in `FINDINGS`, for each image."""
    counts = torch.stack([rows[:, 0].long().bincount(minlength=3) for rows in targets])
    return (counts > torch.tensor([0, 18, 0])).float()


def pixel_loss(logits: Tensor, targets: list[Tensor]) -> Tensor:
    """Platelets are small, so their pixels weigh more."""
    classes = torch.stack([class_map(rows, logits.shape[-1]) for rows in targets])
    return nn.functional.cross_entropy(logits, classes, torch.tensor([1.0, 1, 1, 3]))


def centre(layer: nn.Linear, logits: Tensor) -> None:
    """Gives each label to half of the images. Otherwise almost none is near the threshold, and every loss is 0."""
    layer.bias.data -= logits.detach().median(0).values
