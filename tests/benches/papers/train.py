"""Fine-tunes MobileNetV4 and tests it: `train.py FOLDER SIDE` on JPEG files, or `train.py BASE FORMAT` on columns."""

import json
import sys
import time
from pathlib import Path

import imgcalc
import timm
import torch
from torchvision import datasets
from torchvision.transforms import v2

EPOCHS, BATCH = 3, 32
source, kind = sys.argv[1:]


def files(split, *augmentation):
    """Pillow decodes with libjpeg-turbo. As torchvision advises, tensors are resized while they have 8 bits, in a worker."""
    normalise = v2.Normalize(timm.data.IMAGENET_DEFAULT_MEAN, timm.data.IMAGENET_DEFAULT_STD)
    steps = v2.Compose([v2.ToImage(), v2.Resize([int(kind)] * 2), *augmentation, v2.ToDtype(torch.float32, scale=True), normalise])
    images = datasets.ImageFolder(Path(source, split), steps)
    return torch.utils.data.DataLoader(images, BATCH, shuffle=split == "train", num_workers=1, persistent_workers=True)


if kind.isdigit():
    train, test = files("train", v2.RandomHorizontalFlip()), files("test")
    classes = train.dataset.classes
    names = [name for name, _ in test.dataset.samples]
else:
    train = imgcalc.Loader(source, format=kind, batch_size=BATCH, flip=True)
    test = imgcalc.Loader(source, format=kind, batch_size=BATCH, split="test", ids=True)
    classes = train.classes
    names = [name for *_, ids in test for name in test.file_names(ids)]

torch.manual_seed(0)
net = timm.create_model("mobilenetv4_conv_small.e2400_r224_in1k", pretrained=True, num_classes=len(classes))
torch.nn.init.zeros_(net.get_classifier().weight)
optimiser = torch.optim.AdamW(net.to(memory_format=torch.channels_last).parameters(), foreach=True)
schedule = torch.optim.lr_scheduler.OneCycleLR(optimiser, 1e-3, EPOCHS * len(train))
begin = time.perf_counter()
for _ in range(EPOCHS):
    for pictures, labels in train:
        optimiser.zero_grad()
        torch.nn.functional.cross_entropy(net(pictures), labels, label_smoothing=0.1).backward()
        optimiser.step()
        schedule.step()
seconds = time.perf_counter() - begin

net.eval()
with torch.inference_mode():
    right = torch.cat([net(pictures).argmax(1) == labels for pictures, labels, *_ in test]).tolist()
print(json.dumps({"seconds": seconds, "right": [one for _, one in sorted(zip(names, right, strict=True))]}))
