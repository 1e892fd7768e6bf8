#!/usr/bin/env python3
"""Writes a net to a TorchScript file for `imgcalc nets add`.

    python3 export_net.py --timm convnext_tiny --pretrained --classes 10 --out convnext.pt
    python3 export_net.py --torchvision regnet_y_400mf --weights DEFAULT --classes 10 --out regnet.pt
    python3 export_net.py --timm resnet34 --checkpoint last.pth --classes 10 --out resnet.pt
    python3 export_net.py --script scripted.pt --mean 0.5 --std 0.5 --classes 10 --out mine.pt
    python3 export_net.py --torchvision swin_t --classes 10 --channels 1 --out swin.pt
    python3 export_net.py --torchvision SwinTransformer --classes 10 --out small_swin.pt --kwargs '{"patch_size": [2, 2],
        "embed_dim": 48, "depths": [2, 2], "num_heads": [3, 6], "window_size": [4, 4]}'
    python3 export_net.py --module my_file.py:make_net --classes 10 --channels 3 --out mine.pt

From Python, call `export(module, path)`. This needs only torch and net_sources.py; --torchvision and --timm also need those
packages. The function given with --module is called as `make_net(channels=…, classes=…, **kwargs)`. It must return a
torch.nn.Module that maps images × channels × rows × columns to images × classes. The module's current values are the initial
weights; --seed seeds random initialisation.

A net from --pretrained, --weights, --checkpoint or --script is pretrained, and so is any net for which --mean or --std is given.
Its file records the normalisation that the weights expect, and builds then fine-tune it on pictures. If the weights are for another
number of classes, the output layer starts from random values.

How a module is changed, and why:

- Every buffer becomes a parameter without a gradient. Workers cannot access the buffers of a TorchScript file, so
  running statistics would be lost between two trainings. Workers neither train nor save integer arrays.
- Modules are scripted, never traced: in a traced module, dropout and normalisation cannot switch between training and evaluation.
- The momentum of batch normalisation is raised to 0.1. With 0.01, a third of the old running statistics would remain after 100
  steps, and short trainings would be evaluated with statistics that do not fit their weights.
- A method `imgcalc_export` marks the file as written by this script.
- Local file names are removed, so that equal nets give equal files.

The script refuses floats that are not 32-bit, parameters with two names, batch normalisation whose momentum is None (the average
needs a counter, which is not a weight), traced modules with dropout or batch normalisation, and modules with nothing to train.
"""

import argparse
import copy
import io
import itertools
import json
import os
import pathlib
import re
import sys
import zipfile

import torch

from net_sources import IMAGENET, RESERVED, Normalisation, Refused
from net_sources import from_file, from_script, from_timm, from_torchvision, load_checkpoint

VERSION = 1
# PyTorch's default for batch normalisation.
MOMENTUM_MIN = 0.1
# Workers read scripts with libtorch 2.11. 2.15 writes operators that it lacks, and 2.16 has no public TorchScript.
TORCH_MAX = (2, 14)


def export(module, path, normalisation=None):
    """Writes `module` to the file `path`. The module itself is not changed. For a pretrained module, pass the `Normalisation` that
    its weights expect."""
    if isinstance(module, torch.jit.ScriptModule):
        module = script = rewritten(module)
    else:
        module = copy.deepcopy(module).cpu().train()
        script = scripted(module)
    # Modules with the same structure share their methods, so an earlier export may already have defined this one.
    if not script._c._has_method("imgcalc_export"):
        script.define(f"def imgcalc_export(self) -> int:\n    return {VERSION}\n")
    bytes_ = without_paths(saved(with_normalisation(script, normalisation) if normalisation else script))
    check_reloaded(bytes_, module)
    # The file appears only once it is complete.
    path = pathlib.Path(path)
    unfinished = path.with_name(path.name + ".unfinished")
    unfinished.write_bytes(bytes_)
    os.replace(unfinished, path)


def prepare(module):
    """Prepares a Python module for training, in place."""
    check(module)
    for part in module.modules():
        if isinstance(part, torch.nn.modules.batchnorm._NormBase) and part.momentum:
            part.momentum = max(part.momentum, MOMENTUM_MIN)
        for name, buffer in list(part._buffers.items()):
            if buffer is not None:
                del part._buffers[name]
                value = buffer.detach().clone().contiguous()
                part.register_parameter(name, torch.nn.Parameter(value, requires_grad=False))


def scripted(module):
    """Prepares a Python module for training, in place, and returns it as a script."""
    prepare(module)
    try:
        script = torch.jit.script(module)
    except Exception as error:
        raise Refused(f"the module cannot be scripted; rewrite what TorchScript does not support:\n{error}") from error
    for name, part in script.named_modules():
        if isinstance(part, torch.jit.TracedModule):
            raise Refused(f"the submodule `{name}` is traced: script it instead")
    return script


def rewritten(script):
    """A copy of a script with the changes that `scripted` makes to a Python module. They are made in its source code."""
    for name, part in script.named_modules():
        graph = str(part.inlined_graph) if part._c._has_method("forward") else ""
        if re.search(r"aten::\w*(batch_norm|dropout)", graph) and 'name="training"' not in graph:
            raise Refused(
                f"`{name or 'the module'}` is traced or frozen, so it cannot switch between training and evaluation: name its "
                "architecture with --timm, --torchvision or --module, and pass the file as --checkpoint"
            )

    def momentum(match):
        if match[1].startswith("exponential_average_factor"):
            raise Refused("the momentum of a batch normalisation is None: script the net again with a number, for example 0.1")
        is_low = re.fullmatch(r"[\d.e-]+", match[1]) and 0 < float(match[1]) < MOMENTUM_MIN
        return f"bn_training, {MOMENTUM_MIN}," if is_low else match[0]

    changed = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(saved(script))) as old, zipfile.ZipFile(changed, "w") as new:
        for name in old.namelist():
            content = old.read(name)
            if "/code/" in name and name.endswith(".py"):
                lists = r"__parameters__ = \[(.*)\]\n( *)__buffers__ = \[(.*)\]"
                code = re.sub(lists, r"__parameters__ = [\1\3]\n\2__buffers__ = []", content.decode())
                content = re.sub(r"bn_training, ([^,]+),", momentum, code)
            # Debugging information refers to positions in the old code.
            if not name.endswith(".debug_pkl"):
                new.writestr(name, content)
    script = torch.jit.load(io.BytesIO(changed.getvalue()), map_location="cpu").train()
    check_values(script)
    return script


def with_normalisation(script, normalisation):
    """A copy of the script with a method that returns the means and then the standard deviations."""
    mean, std = ([float(number) for number in colours] * (3 if len(colours) == 1 else 1) for colours in normalisation)
    if (len(mean), len(std)) != (3, 3) or not all(0 <= number <= 1 for number in mean + std) or 0 in std:
        raise Refused(f"{normalisation} does not suit pixels from 0 to 1: give one value each for red, green and blue, or one for all")
    # A loaded script shares its methods with no other module.
    script = torch.jit.load(io.BytesIO(saved(script)))
    if not script._c._has_method("imgcalc_normalisation"):
        script.define(f"def imgcalc_normalisation(self) -> List[float]:\n    return {mean + std}\n")
    if script.imgcalc_normalisation() != mean + std:
        raise Refused("the script already records another normalisation: export the original net instead")
    return script


def saved(script):
    file = io.BytesIO()
    torch.jit.save(script, file)
    return file.getvalue()


def check(module):
    """Refuses modules that could be scripted but not trained."""
    for name, part in module.named_modules():
        if isinstance(part, torch.nn.modules.batchnorm._NormBase):
            if part.track_running_stats and part.momentum is None:
                raise Refused(f"the momentum of `{name}` is None: set it to a number, for example 0.1")
        if isinstance(part, torch.jit.ScriptModule):
            raise Refused(f"the submodule `{name}` is already scripted or traced: pass the Python module itself")
    check_values(module)


def check_values(module):
    """Refuses parameters and buffers that workers cannot train or store."""
    named = list(module.named_parameters(remove_duplicate=False)) + list(
        module.named_buffers(remove_duplicate=False)
    )
    places = {}
    for name, value in named:
        if isinstance(value, torch.nn.parameter.UninitializedTensorMixin):
            raise Refused(f"`{name}` has no shape yet: run the module once on an image before exporting it")
        if value.is_complex() or value.is_floating_point() and value.dtype != torch.float32:
            raise Refused(f"`{name}` is {value.dtype}: convert the module with .float()")
        if name.startswith(RESERVED):
            raise Refused(f"the name `{name}` is reserved: rename that submodule")
        place = value.untyped_storage().data_ptr()
        if value.numel() and places.setdefault(place, name) != name:
            raise Refused(f"`{name}` and `{places[place]}` share their storage: a net must not share parameters")
    if not any(parameter.requires_grad for parameter in module.parameters()):
        raise Refused("the module has no parameters to train")


def without_paths(bytes_):
    """Returns the same archive without the names of source files, and with the same date for all entries."""
    cleaned = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(bytes_)) as old, zipfile.ZipFile(cleaned, "w") as new:
        for name in sorted(old.namelist()):
            if name.endswith((".debug_pkl", "/serialization_id")):
                continue
            entry = zipfile.ZipInfo(name, (1980, 1, 1, 0, 0, 0))
            content = old.read(name)
            if "/code/" in name:
                entry.compress_type = zipfile.ZIP_DEFLATED
                content = with_constants_in_order(content.decode()).encode()
            new.writestr(entry, content)
    return cleaned.getvalue()


def with_constants_in_order(code):
    """Sorts the constants of each class, because their order changes every time Python starts."""
    lines = itertools.groupby(code.splitlines(keepends=True), lambda line: " : Final[" in line)
    return "".join("".join(sorted(group) if constants else group) for constants, group in lines)


def check_reloaded(bytes_, module):
    """Checks that the file contains the same values as the module."""
    again = torch.jit.load(io.BytesIO(bytes_))
    assert not list(again.named_buffers()), "a buffer was not converted"
    assert again.imgcalc_export() == VERSION
    found, expected = dict(again.named_parameters()), dict(module.named_parameters())
    assert found.keys() == expected.keys(), "names differ"
    for name, value in expected.items():
        assert torch.equal(found[name], value), name
        assert found[name].requires_grad == value.requires_grad, name


def numbers(text):
    return [float(number) for number in text.split(",")]


def create(arguments):
    """The net that the arguments describe, and the normalisation that it expects if it is pretrained."""
    shape = (arguments.channels, arguments.classes)
    weights = arguments.weights or ("DEFAULT" if arguments.pretrained else None)
    if arguments.weights and not arguments.torchvision or arguments.pretrained and (arguments.module or arguments.script):
        raise Refused("--weights needs --torchvision, and --pretrained needs --torchvision or --timm; for a file, use --checkpoint")
    if arguments.timm:
        module, expected = from_timm(arguments.timm, *shape, arguments.kwargs, arguments.pretrained)
    elif arguments.torchvision:
        module, expected = from_torchvision(arguments.torchvision, *shape, arguments.kwargs, weights)
    elif arguments.script:
        module, expected = from_script(arguments.script, arguments.classes)
    else:
        module, expected = from_file(arguments.module, *shape, arguments.kwargs), IMAGENET
    if arguments.checkpoint:
        load_checkpoint(module, arguments.checkpoint, *shape)
    if not (weights or arguments.checkpoint or arguments.script or arguments.mean or arguments.std):
        return module, None
    return module, Normalisation(arguments.mean or expected.mean, arguments.std or expected.std)


def check_torch() -> None:
    if tuple(map(int, torch.__version__.split(".")[:2])) > TORCH_MAX:
        raise Refused(f"workers cannot use nets from torch {torch.__version__}; use an environment with torch==2.11.0")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--torchvision", metavar="NAME", help="a function or class from torchvision.models")
    source.add_argument("--timm", metavar="NAME", help="a net from timm, for example resnet18.a1_in1k")
    source.add_argument("--script", metavar="FILE.pt", help="an existing TorchScript file")
    source.add_argument("--module", metavar="FILE.py:FUNCTION", help="a function that returns a torch.nn.Module")
    weights = parser.add_mutually_exclusive_group()
    weights.add_argument("--pretrained", action="store_true", help="download the default weights of timm or torchvision")
    weights.add_argument("--weights", metavar="NAME", help="download torchvision's weights of this name, for example DEFAULT")
    weights.add_argument("--checkpoint", metavar="FILE", help="weights from a torch.save, safetensors, TorchScript or torch.export file")
    default = "default: what timm or torchvision list for the net, or else the usual values for ImageNet"
    parser.add_argument("--mean", type=numbers, metavar="R,G,B", help=f"subtracted from pixels from 0 to 1; {default}")
    parser.add_argument("--std", type=numbers, metavar="R,G,B", help=f"by which the pixels are then divided; {default}")
    parser.add_argument("--classes", type=int, required=True, help="number of classes")
    parser.add_argument("--channels", type=int, default=3, help="1 for grey, 3 for colour (the default)")
    parser.add_argument("--kwargs", type=json.loads, default={}, help="additional arguments for the function, as JSON")
    parser.add_argument("--seed", type=int, default=0, help="seed for the random initial weights")
    parser.add_argument("--out", metavar="FILE.pt", required=True)
    arguments = parser.parse_args()
    torch.manual_seed(arguments.seed)
    try:
        check_torch()
        module, normalisation = create(arguments)
        export(module, arguments.out, normalisation)
    except ModuleNotFoundError as missing:
        sys.exit(f"error: {missing}; install it with pip")
    except Refused as refused:
        sys.exit(f"error: {refused}")
    count = sum(p.numel() for p in module.parameters() if p.requires_grad)
    start = "pretrained with mean {} and standard deviation {}".format(*map(list, normalisation)) if normalisation else "not pretrained"
    print(f"{arguments.out}: {count} parameters, {os.path.getsize(arguments.out)} bytes, {start}", file=sys.stderr)


if __name__ == "__main__":
    main()
