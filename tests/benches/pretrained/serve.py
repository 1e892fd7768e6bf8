"""The measurements of `make bench-pretrained`, made as a user of the Python package would make them in PyTorch.

Photographs are stored as JPEG and WebP files, or in a format whose values a net reads as a picture or as coefficients. All
measurements use the same photographs, nets, weights, schedules and seeds.
"""

import importlib
import io
import time
from pathlib import Path

import imgcalc
import numpy as np
import peer
import torch
from PIL import Image
from torch import nn

# Nearly all the information in the dataset's pixels: every coefficient, rounded.
WHOLE = "1x1-b8-k15-q1"
BATCH = 32
IMAGENET = ((0.485, 0.456, 0.406), (0.229, 0.224, 0.225))
# Ridge regression on features: the penalty per photograph.
PENALTY = 0.1


class State:
    photos = None
    net = None


def start(threads):
    torch.set_num_threads(threads)
    return {}


def photos(base, total, train, validation):
    """Loads the pixels of the first photographs of two splits. The JPEG and WebP files are made from them."""
    State.photos = Photos(base, total, {"train": train, "validation": validation})
    return {}


class Photos:
    def __init__(self, base, total, counts):
        self.base, self.total, self.counts = base, total, counts
        self.pixels, self.labels = {}, {}
        for split, count in counts.items():
            planes, labels = self.dataset(WHOLE, split).arrays()
            pictures = imgcalc.Pictures(WHOLE, mean=(0, 0, 0), std=(1, 1, 1))(planes)
            self.pixels[split] = np.clip(np.rint(255 * pictures), 0, 255).astype(np.uint8).transpose(0, 2, 3, 1)
            self.labels[split] = torch.from_numpy(labels)

    def dataset(self, format, split):
        return imgcalc.Dataset(self.base, format=format, split=split, images=self.counts[split])

    def stored(self, format):
        """The planes of both splits, and the bytes and CPU time per photograph."""
        # All training images, because columns are read in whole row groups.
        everything = imgcalc.Dataset(self.base, format=format)
        begin = time.process_time()
        everything.arrays()
        seconds = (time.process_time() - begin) / len(everything)
        made = {split: self.dataset(format, split).arrays()[0] for split in self.counts}
        return made, self.bytes(format), 1e6 * seconds

    def bytes(self, format):
        """Bytes per photograph in the columns of a format, which hold all images of the dataset."""
        (folder,) = Path(self.base).glob(f"columns/*/{format}")
        return sum(file.stat().st_size for file in folder.iterdir()) / self.total

    def files(self, kind, side):
        """Like `stored`, for JPEG or WebP files of quality 75 whose images have this side length."""
        made, size, seconds, images = {}, 0, 0, 0
        for split, pixels in self.pixels.items():
            files = []
            for picture in pixels:
                file = io.BytesIO()
                picture = Image.fromarray(picture).resize((side, side), Image.LANCZOS)
                options = {"optimize": True, "subsampling": "4:2:0"} if kind == "JPEG" else {"method": 6}
                picture.save(file, kind, quality=75, **options)
                files.append(file)
            begin = time.process_time()
            made[split] = np.stack([np.asarray(Image.open(file).convert("RGB")) for file in files])
            seconds += time.process_time() - begin
            size += sum(file.getbuffer().nbytes for file in files)
            images += len(files)
        return made, size / images, 1e6 * seconds / images


class Net:
    """A pretrained net, and the pixel mean and standard deviation that its weights expect."""

    def __init__(self, name):
        self.name, (self.mean, self.std) = name, IMAGENET
        if name.startswith("efficientnet_lite"):
            self.mean, self.std = (0.498,) * 3, (0.502,) * 3
        self.whole = self.load().eval()

    def load(self):
        """Loads the net in the memory layout that PyTorch recommends for convolutions on a CPU."""
        return self.pretrained().to(memory_format=torch.channels_last)

    def pretrained(self):
        if self.name.startswith("efficientnet_lite"):
            from efficientnet_lite_pytorch import EfficientNet

            size = self.name.removeprefix("efficientnet_lite")
            weights = importlib.import_module(f"{self.name}_pytorch_model")
            path = getattr(weights, f"EfficientnetLite{size}ModelFile").get_model_file_path()
            return EfficientNet.from_pretrained(f"efficientnet-lite{size}", weights_path=path)
        import timm

        return timm.create_model(self.name, pretrained=True)

    def normalised(self, pixels):
        pixels = torch.from_numpy(pixels).permute(0, 3, 1, 2).float() / 255
        return (pixels - torch.tensor(self.mean)[:, None, None]) / torch.tensor(self.std)[:, None, None]

    @torch.no_grad()
    def answers(self, inputs):
        """The net's answers among its own classes, and the features they are based on."""
        features = []
        hook = last_layer(self.whole)[2].register_forward_pre_hook(lambda _, given: features.append(given[0]))
        answers = [self.whole(batch).argmax(-1) for batch in inputs.split(BATCH)]
        hook.remove()
        return torch.cat(answers), torch.cat(features)


def last_layer(net):
    """The output layer: its parent module, its name in that module, and the layer itself."""
    path = [name for name, module in net.named_modules() if isinstance(module, nn.Linear)][-1]
    holder, _, name = path.rpartition(".")
    return net.get_submodule(holder), name, net.get_submodule(path)


def net(name):
    State.net = Net(name)
    State.reference = {split: State.net.answers(State.net.normalised(rgb))[0] for split, rgb in State.photos.pixels.items()}
    return {}


def measure(stored, representation, side, probes, seeds, epochs):
    """Measures one way of storing photographs: bytes and time per photograph, and what the net makes of them."""
    photographs, net = State.photos, State.net
    if stored in ("JPEG", "WEBP"):
        made, size, us = photographs.files(stored, side)
        inputs = {split: net.normalised(pixels) for split, pixels in made.items()}
    else:
        planes, size, us = photographs.stored(stored)
        if representation == "picture":
            pictures = imgcalc.Pictures(stored, mean=net.mean, std=net.std)
            inputs = {split: torch.from_numpy(pictures(values)) for split, values in planes.items()}
        else:
            inputs = standardised(planes, imgcalc.Format(stored).side)
    found = {"input": inputs["train"].shape[-1], "bytes": size, "us": us}
    if probes:
        answers = {split: net.answers(images) for split, images in inputs.items()}
        same = torch.cat([answers[split][0] == State.reference[split] for split in inputs])
        features = torch.cat([answers[split][1] for split in inputs])
        labels = torch.cat([photographs.labels[split] for split in inputs])
        found["same"] = float(same.float().mean())
        found["probe"] = [probe(features, labels, seed) for seed in range(probes)]
    found["tuned"] = [fine_tuned(inputs, photographs.labels, seed, epochs) for seed in range(seeds)]
    return found


def standardised(planes, side):
    """Coefficients with mean 0 and standard deviation 1 per channel and frequency, as workers feed them to nets."""

    def cells(values):
        images, channels, rows, columns = values.shape
        return values.reshape(images, channels, rows // side, side, columns // side, side).astype(np.float32)

    train = cells(planes["train"])
    mean, std = train.mean((0, 2, 4), keepdims=True), train.std((0, 2, 4), keepdims=True)
    std[std == 0] = 1
    return {split: torch.from_numpy(((cells(values) - mean) / std).reshape(values.shape)) for split, values in planes.items()}


def probe(features, labels, seed):
    """Accuracy of a linear classifier on one half of the photographs, fitted to the other half."""
    order = torch.randperm(len(labels), generator=torch.Generator().manual_seed(seed))
    fitted, tested = order.chunk(2)
    mean, std = features[fitted].mean(0), features[fitted].std(0) + 1e-6
    x = (features - mean) / std
    targets = nn.functional.one_hot(labels).float() - 1 / (labels.max() + 1)
    gram = x[fitted].T @ x[fitted] + PENALTY * len(fitted) * torch.eye(x.shape[1])
    weights = torch.linalg.solve(gram, x[fitted].T @ targets[fitted])
    return float(((x[tested] @ weights).argmax(-1) == labels[tested]).float().mean())


def fine_tuned(inputs, labels, seed, epochs):
    """Validation accuracy after training the whole net."""
    torch.manual_seed(seed)
    net = State.net.load()
    holder, name, layer = last_layer(net)
    setattr(holder, name, nn.Linear(layer.in_features, int(labels["train"].max()) + 1))
    for module in net.modules():
        if isinstance(module, nn.BatchNorm2d):
            # Some nets update their statistics so slowly that a short training would keep those from pretraining.
            module.momentum = 0.1
    optimiser = torch.optim.SGD(net.parameters(), lr=0.02, momentum=0.9, weight_decay=1e-4)
    steps = epochs * (len(labels["train"]) // BATCH)
    schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimiser, steps)
    net.train()
    for _ in range(epochs):
        for batch in torch.randperm(len(labels["train"])).split(BATCH):
            if len(batch) < BATCH:
                continue
            loss = nn.functional.cross_entropy(net(inputs["train"][batch]), labels["train"][batch])
            optimiser.zero_grad()
            loss.backward()
            optimiser.step()
            schedule.step()
    net.eval()
    with torch.no_grad():
        answers = torch.cat([net(batch).argmax(-1) for batch in inputs["validation"].split(BATCH)])
    return float((answers == labels["validation"]).float().mean())


peer.serve(start=start, photos=photos, net=net, measure=measure)
