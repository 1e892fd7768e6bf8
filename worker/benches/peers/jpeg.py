"""Training in PyTorch on JPEG files, which a DataLoader's processes decode with torchvision and libjpeg-turbo."""

import time

import torch
from torch.utils.data import DataLoader, Dataset, Subset
from torchvision.datasets.folder import find_classes, make_dataset
from torchvision.io import ImageReadMode, decode_jpeg, read_file

import train


class Folder(Dataset):
    """Reads one folder per class, like torchvision's ImageFolder. Images stay 8-bit integers until they are batched."""

    def __init__(self, root):
        names, index = find_classes(root)
        self.classes = len(names)
        self.files = make_dataset(root, index, extensions=(".jpg",))

    def __len__(self):
        return len(self.files)

    def __getitem__(self, number):
        path, label = self.files[number]
        return decode_jpeg(read_file(path), mode=ImageReadMode.RGB), label


def epochs(net, root, count, side, workers, hyper):
    """Images per second over all epochs of a training, excluding the time to start and stop the loader's processes."""
    folder = Folder(root)
    # A random sample covers all classes, whereas the first files all belong to the same class.
    chosen = torch.randperm(len(folder), generator=torch.Generator().manual_seed(1))[:count].tolist()
    loader = DataLoader(
        Subset(folder, chosen),
        batch_size=hyper["batch_size"],
        shuffle=True,
        num_workers=workers,
        persistent_workers=True,
        pin_memory=train.DEVICE.type == "cuda",
    )
    for _ in loader:
        pass
    training = train.Training(net, [3, side, side], folder.classes, hyper, hyper["epochs"] * len(loader))
    train.synchronize()
    start = time.perf_counter()
    for _ in range(hyper["epochs"]):
        for pixels, labels in loader:
            pixels = pixels.to(train.DEVICE, non_blocking=True).to(torch.float, memory_format=torch.channels_last)
            training.step(pixels.sub_(127.5).mul_(1 / 64), labels.to(train.DEVICE, non_blocking=True))
    train.synchronize()
    return {"images_per_second": hyper["epochs"] * count / (time.perf_counter() - start)}
