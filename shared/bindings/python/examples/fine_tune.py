"""Fine-tunes torchvision's ResNet-18 on a stored format, on one device or under torchrun. Run it again to continue.

The defaults are those that `imgcalc find` chooses for a few thousand images.
"""

import argparse
import math
import os
from pathlib import Path

import imgcalc
import torch
import torch.distributed as group
import torchvision

parser = argparse.ArgumentParser(description=__doc__)
for name in ("base", "name", "format"):
    parser.add_argument(name)
parser.add_argument("--weights", help="a safetensors file with torchvision's names")
parser.add_argument("--epochs", type=int, default=8)
parser.add_argument("--batch-size", type=int, default=32)
parser.add_argument("--learning-rate", type=float, default=0.002)
parser.add_argument("--split", default="test", help="the images to measure the accuracy on")
parser.add_argument("--checkpoint", type=Path, default=Path("fine_tune.pt"))
args = parser.parse_args()

device = torch.device(f"cuda:{os.environ.get('LOCAL_RANK', '0')}" if torch.cuda.is_available() else "cpu")
if "RANK" in os.environ:
    group.init_process_group()
common = {"format": args.format, "batch_size": args.batch_size, "device": device}
train = imgcalc.Loader(args.base, args.name, flip=True, **common)
test = imgcalc.Loader(args.base, args.name, split=args.split, **common)

torch.manual_seed(1)
net = torchvision.models.resnet18()
if args.weights:
    from safetensors.torch import load_file

    net.load_state_dict(load_file(args.weights))
net.fc = torch.nn.Linear(net.fc.in_features, len(train.classes))
net.to(device)
shared = torch.nn.parallel.DistributedDataParallel(net) if group.is_initialized() else net
optimiser = torch.optim.AdamW(net.parameters(), args.learning_rate)
warm_up, rest = len(train), max(1, (args.epochs - 1) * len(train))
schedule = torch.optim.lr_scheduler.LambdaLR(
    optimiser, lambda step: (step + 1) / warm_up if step < warm_up else (1 + math.cos(math.pi * (step - warm_up) / rest)) / 2
)
parts = {"net": net, "optimiser": optimiser, "schedule": schedule, "loader": train}
if args.checkpoint.exists():
    for name, state in torch.load(args.checkpoint, map_location=device).items():
        parts[name].load_state_dict(state)

for _ in range(train.epoch, args.epochs):
    for step, (pictures, labels) in enumerate(train, 1):
        optimiser.zero_grad()
        torch.nn.functional.cross_entropy(shared(pictures), labels, label_smoothing=0.1).backward()
        optimiser.step()
        schedule.step()
        if os.environ.get("RANK", "0") == "0" and (step % 500 == 0 or train.state_dict()["left"] is None):
            torch.save({name: part.state_dict() for name, part in parts.items()}, args.checkpoint.with_suffix(".part"))
            args.checkpoint.with_suffix(".part").replace(args.checkpoint)

net.eval()
with torch.no_grad():
    right = torch.stack([(net(pictures).argmax(1) == labels).sum() for pictures, labels in test]).sum()
if group.is_initialized():
    group.all_reduce(right)
print(f"{args.format}: {right.item() / test.images:.2%} of {test.images} images were classified correctly")
