"""Trains small models of every kind on the training split of a YOLO dataset of blood cells, and exports them."""

import argparse
import random
import time
from pathlib import Path

import of_torchvision
import of_transformers
import of_ultralytics
import torch
from cells import Job

MAKERS = {
    **dict.fromkeys(of_ultralytics.HEADS, of_ultralytics.train),
    **dict.fromkeys(of_ultralytics.EXPORTS, of_ultralytics.export),
    **dict.fromkeys(of_torchvision.NETS, of_torchvision.train),
    **dict.fromkeys(of_transformers.CLASSES, of_transformers.train),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("dataset", type=Path)
    parser.add_argument("models", type=Path, help="the folder to write to")
    parser.add_argument("--only", nargs="+", choices=MAKERS, default=MAKERS, help="Ultralytics' others need `yolo` first")
    parser.add_argument("--effort", type=float, default=1, help="a factor for the training steps")
    args = parser.parse_args()
    args.models.mkdir(parents=True, exist_ok=True)
    for name in args.only:
        torch.set_num_threads(1)
        torch.manual_seed(0)
        random.seed(0)
        start = time.process_time()
        MAKERS[name](Job(args.dataset, args.models / name, args.effort))
        print(f"{name}: {time.process_time() - start:.0f} CPU seconds", flush=True)


if __name__ == "__main__":
    main()
