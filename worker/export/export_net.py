#!/usr/bin/env python3
"""Writes a net to a TorchScript file for `imgcalc nets add`.

    python3 export_net.py --torchvision swin_t --classes 10 --channels 1 --out swin.pt
    python3 export_net.py --torchvision SwinTransformer --classes 10 --out small_swin.pt --kwargs '{"patch_size": [2, 2],
        "embed_dim": 48, "depths": [2, 2], "num_heads": [3, 6], "window_size": [4, 4]}'
    python3 export_net.py --module my_file.py:make_net --classes 10 --channels 3 --out mine.pt

From Python, call `export(module, path)`. This needs only torch; --torchvision also needs torchvision. The function given with
--module is called as `make_net(channels=…, classes=…, **kwargs)`. It must return a torch.nn.Module that maps images × channels ×
rows × columns to images × classes. The module's current values are the initial weights; --seed seeds random initialisation.

How a module is changed, and why:

- Every buffer becomes a parameter without a gradient. Workers cannot access the buffers of a TorchScript file, so
  running statistics would be lost between two trainings. Workers neither train nor save integer arrays.
- Modules are scripted, never traced: in a traced module, dropout and normalisation cannot switch between training and evaluation.
- A method `imgcalc_export` marks the file as written by this script.
- Local file names are removed, so that equal nets give equal files.

The script refuses floats that are not 32-bit, parameters with two names, batch normalisation whose momentum is None (the average
needs a counter, which is not a weight), modules that are already scripted or traced, and modules with nothing to train.
"""

import argparse
import copy
import importlib.util
import io
import itertools
import json
import os
import pathlib
import sys
import zipfile

import torch

VERSION = 1
# Prefixes of names that imgcalc itself uses.
RESERVED = ("input.", "momentum.")


class Refused(Exception):
    """Why a module cannot be exported."""


def export(module, path):
    """Writes `module` to the file `path`. The module itself is not changed."""
    if isinstance(module, torch.jit.ScriptModule):
        raise Refused("the module is already scripted or traced: pass the Python module itself")
    module = copy.deepcopy(module).cpu().train()
    check(module)
    for part in module.modules():
        for name, buffer in list(part._buffers.items()):
            if buffer is not None:
                del part._buffers[name]
                value = buffer.detach().clone().contiguous()
                part.register_parameter(name, torch.nn.Parameter(value, requires_grad=False))
    try:
        script = torch.jit.script(module)
    except Exception as error:
        raise Refused(f"the module cannot be scripted; rewrite what TorchScript does not support:\n{error}") from error
    for name, part in script.named_modules():
        if isinstance(part, torch.jit.TracedModule):
            raise Refused(f"the submodule `{name}` is traced: script it instead")
    # Modules with the same structure share their methods, so an earlier export may already have defined this one.
    if not script._c._has_method("imgcalc_export"):
        script.define(f"def imgcalc_export(self) -> int:\n    return {VERSION}\n")
    saved = io.BytesIO()
    torch.jit.save(script, saved)
    bytes_ = without_paths(saved.getvalue())
    check_reloaded(bytes_, module)
    # The file appears only once it is complete.
    path = pathlib.Path(path)
    unfinished = path.with_name(path.name + ".unfinished")
    unfinished.write_bytes(bytes_)
    os.replace(unfinished, path)


def check(module):
    """Refuses modules that could be scripted but not trained."""
    for name, part in module.named_modules():
        if isinstance(part, torch.nn.modules.batchnorm._NormBase):
            if part.track_running_stats and part.momentum is None:
                raise Refused(f"the momentum of `{name}` is None: set it to a number, for example 0.1")
        if isinstance(part, torch.jit.ScriptModule):
            raise Refused(f"the submodule `{name}` is already scripted or traced: pass the Python module itself")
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


def from_torchvision(name, channels, classes, kwargs):
    """Creates a net with a function or class from torchvision.models, for this many channels."""
    import torchvision

    make = getattr(torchvision.models, name, None)
    if not callable(make):
        raise Refused(f"torchvision.models has no {name}")
    module = make(num_classes=classes, **kwargs)
    found = ((n, part) for n, part in module.named_modules() if isinstance(part, torch.nn.Conv2d))
    name, first = next(found, (None, None))
    if first is None or first.groups != 1:
        raise Refused("the net does not start with a convolution: use --module instead")
    if first.in_channels != channels:
        other = torch.nn.Conv2d(
            channels,
            first.out_channels,
            first.kernel_size,
            first.stride,
            first.padding,
            first.dilation,
            bias=first.bias is not None,
            padding_mode=first.padding_mode,
        )
        with torch.no_grad():
            # An image whose channels are identical gives the same result as before.
            other.weight.copy_(first.weight.sum(1, keepdim=True).expand_as(other.weight) / channels)
            if first.bias is not None:
                other.bias.copy_(first.bias)
        parent, _, leaf = name.rpartition(".")
        setattr(module.get_submodule(parent), leaf, other)
    return module


def from_file(where, channels, classes, kwargs):
    """Creates a net with a function from a Python file; `where` is FILE:FUNCTION."""
    file, _, function = where.rpartition(":")
    spec = importlib.util.spec_from_file_location("net_to_export", file) if file else None
    if spec is None:
        raise Refused(f"{where!r} is not of the form FILE.py:FUNCTION")
    if not os.path.isfile(file):
        raise Refused(f"the file {file} does not exist")
    source = importlib.util.module_from_spec(spec)
    # TorchScript looks up functions in the module that defines them.
    sys.modules[spec.name] = source
    spec.loader.exec_module(source)
    make = getattr(source, function, None)
    if not callable(make):
        raise Refused(f"{file} has no function {function}")
    module = make(channels=channels, classes=classes, **kwargs)
    if not isinstance(module, torch.nn.Module):
        raise Refused(f"{function} returned a {type(module).__name__}, not a torch.nn.Module")
    return module


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--torchvision", metavar="NAME", help="a function or class from torchvision.models")
    source.add_argument("--module", metavar="FILE.py:FUNCTION", help="a function that returns a torch.nn.Module")
    parser.add_argument("--classes", type=int, required=True, help="number of classes")
    parser.add_argument("--channels", type=int, default=3, help="1 for grey, 3 for colour (the default)")
    parser.add_argument("--kwargs", type=json.loads, default={}, help="additional arguments for the function, as JSON")
    parser.add_argument("--seed", type=int, default=0, help="seed for the random initial weights")
    parser.add_argument("--out", metavar="FILE.pt", required=True)
    arguments = parser.parse_args()
    torch.manual_seed(arguments.seed)
    try:
        make, name = (from_file, arguments.module)
        if arguments.torchvision:
            make, name = (from_torchvision, arguments.torchvision)
        module = make(name, arguments.channels, arguments.classes, arguments.kwargs)
        export(module, arguments.out)
    except Refused as refused:
        sys.exit(f"error: {refused}")
    count = sum(p.numel() for p in module.parameters() if p.requires_grad)
    print(f"{arguments.out}: {count} parameters, {os.path.getsize(arguments.out)} bytes", file=sys.stderr)


if __name__ == "__main__":
    main()
