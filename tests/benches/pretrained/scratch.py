"""Small nets without pretraining, and the linear maps that they can read coefficients through."""

import math

import torch
from imgcalc.pictures import RGB
from timm.models.resnet import BasicBlock
from torch import nn


def small_resnet(channels, width, classes):
    """Three stages of one block each, like the built-in `small_resnet`."""
    layers = [nn.Conv2d(channels, width, 3, padding=1, bias=False), nn.BatchNorm2d(width), nn.ReLU(), BasicBlock(width, width)]
    for narrow in (width, 2 * width):
        shortcut = nn.Sequential(nn.Conv2d(narrow, 2 * narrow, 1, 2, bias=False), nn.BatchNorm2d(2 * narrow))
        layers.append(BasicBlock(narrow, 2 * narrow, 2, shortcut))
    return nn.Sequential(*layers, nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(4 * width, classes))


class BlockMap(nn.Module):
    """The same linear map on the values of every block."""

    def __init__(self, matrix, side, is_learned):
        super().__init__()
        self.matrix, self.side = nn.Parameter(matrix[:, :, None, None].clone(), is_learned), side

    def forward(self, planes):
        blocks = nn.functional.pixel_unshuffle(planes, self.side)
        return nn.functional.pixel_shuffle(nn.functional.conv2d(blocks, self.matrix), self.side)


def block_map(name, planes, side):
    """A map for standardised coefficients. `planes` are the stored values of the training images."""
    values = nn.functional.pixel_unshuffle(torch.from_numpy(planes).float(), side)
    spread = values.std((0, 2, 3))
    channels = planes.shape[1]
    frequency, pixel = torch.arange(side)[None], torch.arange(side)[:, None]
    waves = torch.cos(math.pi * frequency * (2 * pixel + 1) / (2 * side)) * torch.where(frequency == 0, 1, math.sqrt(2))
    inverse = torch.kron(torch.eye(channels), torch.kron(waves, waves))
    colours = torch.kron(torch.tensor(RGB).float() if channels == 3 else torch.eye(1), torch.eye(side * side))
    matrix = {
        "coefficients": torch.eye(len(spread)),
        "picture": colours @ inverse * spread,
        "whitened": inverse * (spread > 0),
    }[name.removeprefix("learned ")]
    # Every input gets a variance of about 1.
    return BlockMap(matrix / matrix.square().sum(1).mean().sqrt(), side, name.startswith("learned "))
