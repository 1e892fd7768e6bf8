"""The torchvision nets, adapted to the number of channels, and our small net, which torchvision does not have."""

import torch
from torch import nn
from torchvision import models

PUBLISHED = {
    "resnet18": models.resnet18,
    "resnet50": models.resnet50,
    "mobilenet_v3_small": models.mobilenet_v3_small,
    "efficientnet_b3": models.efficientnet_b3,
    "shufflenet_v2_x1_0": models.shufflenet_v2_x1_0,
}


def build(net, channels, classes):
    """Builds a net from its description in a spec, with new weights."""
    if net["name"] == "small_resnet":
        return SmallResnet(net["width"], net["blocks"], channels, classes)
    built = PUBLISHED[net["name"]](num_classes=classes)
    if channels != 3:
        replace_first(built, channels)
    return built


def replace_first(module, channels):
    """Replaces the first convolution with one for this many channels."""
    name, first = next((name, part) for name, part in module.named_modules() if isinstance(part, nn.Conv2d))
    parent, _, last = name.rpartition(".")
    other = nn.Conv2d(
        channels, first.out_channels, first.kernel_size, first.stride, first.padding, bias=first.bias is not None
    )
    setattr(module.get_submodule(parent), last, other)


def conv(inputs, outputs, side, stride):
    return nn.Sequential(
        nn.Conv2d(inputs, outputs, side, stride, side // 2, bias=False),
        nn.BatchNorm2d(outputs),
    )


class Block(nn.Module):
    def __init__(self, inputs, outputs, stride):
        super().__init__()
        self.first = conv(inputs, outputs, 3, stride)
        self.second = conv(outputs, outputs, 3, 1)
        self.shortcut = conv(inputs, outputs, 1, stride) if stride > 1 else nn.Identity()
        self.relu = nn.ReLU(inplace=True)

    def forward(self, x):
        return self.relu(self.second(self.relu(self.first(x))).add_(self.shortcut(x)))


class SmallResnet(nn.Module):
    """The net defined in shared/src/net/small_resnet.rs."""

    def __init__(self, width, blocks, channels, classes):
        super().__init__()
        self.stem = nn.Sequential(conv(channels, width, 3, 1), nn.ReLU(inplace=True))
        stages, inputs = [], width
        for stage, count in enumerate(blocks):
            for block in range(count):
                outputs = width << stage
                stages.append(Block(inputs, outputs, 2 if stage > 0 and block == 0 else 1))
                inputs = outputs
        self.stages = nn.Sequential(*stages)
        self.head = nn.Linear(inputs, classes)

    def forward(self, x):
        return self.head(self.stages(self.stem(x)).mean((2, 3)))


def optimizer(net, hyper):
    """SGD in PyTorch's fastest form: one call for all parameters."""
    return torch.optim.SGD(
        net.parameters(),
        lr=hyper["learning_rate"],
        momentum=hyper["momentum"],
        weight_decay=hyper["weight_decay"],
        fused=True,
    )
