"""Writes tests/golden/pytorch/: the same tensors in the forms that `torch.save` writes, and as safetensors.

Run by hand with torch 2.11.0 and safetensors: `python checkpoints.py`. The tests need neither.
"""

import argparse
import collections
import pathlib

import safetensors.torch
import torch

FOLDER = pathlib.Path(__file__).parent.parent / "golden/pytorch"


class Hostile:
    """Ends the process that unpickles it."""

    def __reduce__(self):
        return exec, ("raise SystemExit(1)",)


def main():
    FOLDER.mkdir(exist_ok=True)
    torch.manual_seed(0)
    shared = torch.randn(300)
    state = collections.OrderedDict(
        channels_last=torch.randn(2, 3, 2, 2).to(memory_format=torch.channels_last),
        start=shared[:4],
        end=shared[290::2],
        parameter=torch.nn.Parameter(torch.randn(3, 2).half().t()),
        narrow=torch.randn(3).bfloat16(),
        counter=torch.tensor(7),
    )
    safetensors.torch.save_file(
        {name: value.detach().contiguous().clone() for name, value in state.items()}, FOLDER / "expected.safetensors"
    )
    checkpoint = {
        "epoch": 70000,
        "best": (-1, 0.5, 1 << 70, None, True, b"bytes", {1}),
        "args": argparse.Namespace(rate=0.1),
        "hostile": Hostile(),
        "optimizer": {"state": {0: {"momentum_buffer": torch.ones(2)}}},
        "model": {"state_dict": state},
    }
    torch.save(state, FOLDER / "plain.pth")
    torch.save(state, FOLDER / "old.pth", _use_new_zipfile_serialization=False)
    torch.save(checkpoint, FOLDER / "checkpoint.pth")
    torch.save(checkpoint, FOLDER / "protocol_5.pth", pickle_protocol=5)
    torch.save(torch.nn.Linear(1, 1), FOLDER / "module.pth")
    torch.save({"weight": torch.ones(1).expand(1 << 20, 1 << 20)}, FOLDER / "expanded.pth")
    # The variables of a small_resnet, as DataParallel names them.
    own = safetensors.torch.load_file(FOLDER.parent / "weights.safetensors")
    wrapped = {f"module.{name}": value for name, value in own.items() if not name.startswith("input.")}
    torch.save({"state_dict": wrapped}, FOLDER / "parallel.pth")


if __name__ == "__main__":
    main()
