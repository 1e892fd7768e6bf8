"""Prints how good the detector and the segmenter are on the validation and test images: `quality.py DATASET MODELS`."""

import sys
from pathlib import Path

import answers
import losses
import torch
from cells import REGIONS, annotations, class_map


def main(dataset: Path, models: Path) -> None:
    files = sorted(file for split in ("val", "test") for file in dataset.glob(f"images/{split}/*.jpg"))
    detector = answers.load(models / "yolo", losses.MAP_THRESHOLD)
    print(f"yolo: mAP@50 {losses.mean_precision(files, [detector(file) for file in files]):.3f} on {len(files)} images")
    segmenter = answers.load(models / "lraspp")
    found = torch.stack([segmenter(file) for file in files])
    wanted = torch.stack([class_map(annotations(file), found.shape[-1]) for file in files])
    each = {name: losses.overlap(found == number, wanted == number) for number, name in REGIONS.items()}
    print(
        f"lraspp: mean IoU {sum(each.values()) / len(each):.3f}", *(f"{name} {iou:.3f}" for name, iou in each.items()), sep=", "
    )


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
