"""Where export_net.py gets nets and their weights from: timm, torchvision, Python files, TorchScript files and checkpoints."""

import argparse
import collections
import functools
import importlib.util
import os
import pickle
import re
import sys
import zipfile

import torch

# Prefixes of names that imgcalc itself uses.
RESERVED = ("input.", "momentum.")
# Keys under which training scripts store the weights, and prefixes that wrappers such as DataParallel add to their names.
WRAPPER_KEYS = ("state_dict", "model_state_dict", "model", "module", "net")
WRAPPER_PREFIX = re.compile(r"((module|_orig_mod|model|net)\.)*")

# Pixels are scaled to 0..1, `mean` is subtracted, and the result is divided by `std`. Each lists red, green and blue.
Normalisation = collections.namedtuple("Normalisation", "mean std")
IMAGENET = Normalisation([0.485, 0.456, 0.406], [0.229, 0.224, 0.225])


class Refused(Exception):
    """Why a module cannot be exported."""


def from_timm(name, channels, classes, kwargs, pretrained):
    """Creates a net with timm. Returns it with the normalisation that timm lists for it."""
    import timm

    try:
        module = timm.create_model(name, pretrained, num_classes=classes, in_chans=channels, scriptable=True, **kwargs)
    except (RuntimeError, OSError) as error:
        raise Refused(f"timm cannot create {name}: {error}") from error
    return module, Normalisation(module.pretrained_cfg["mean"], module.pretrained_cfg["std"])


def from_torchvision(name, channels, classes, kwargs, weights=None):
    """Creates a net with a function or class from torchvision.models, for this many channels. Returns it with the normalisation that
    the weights of this name expect."""
    import torchvision

    make = getattr(torchvision.models, name, None)
    if not callable(make):
        raise Refused(f"torchvision.models has no {name}")
    if weights is None:
        module, normalisation = make(num_classes=classes, **kwargs), IMAGENET
    else:
        known = torchvision.models.get_model_weights(name).__members__ if name in torchvision.models.list_models() else {}
        if weights not in known:
            raise Refused(f"torchvision has no weights {weights} for {name}; it has {', '.join(known) or 'none'}")
        try:
            module = with_classes(make(weights=known[weights], **kwargs), classes)
        except OSError as error:
            raise Refused(f"cannot download {known[weights].url}: {error}; if you have the file, use --checkpoint") from error
        transforms = known[weights].transforms()
        normalisation = Normalisation(transforms.mean, transforms.std)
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
            other.weight.copy_(for_channels(first.weight, channels))
            if first.bias is not None:
                other.bias.copy_(first.bias)
        parent, _, leaf = name.rpartition(".")
        setattr(module.get_submodule(parent), leaf, other)
    return module, normalisation


def for_channels(weight, channels):
    """A convolution's weights for this many channels. An image whose channels are identical gives the same result as before."""
    return weight.sum(1, keepdim=True).expand(-1, channels, -1, -1) / channels


def with_classes(module, classes):
    """Gives the last layer random weights for this many classes, unless it already has that many. Changes the module."""
    layers = [(name, weight) for name, weight in module.named_parameters() if weight.dim() >= 2]
    if not layers or len(layers[-1][1]) == classes:
        return module
    name, weight = layers[-1]
    *path, leaf = name.split(".")
    layer = functools.reduce(getattr, path, module)
    bound = weight[0].numel() ** -0.5
    setattr(layer, leaf, torch.nn.Parameter(torch.empty(classes, *weight.shape[1:]).uniform_(-bound, bound)))
    if getattr(layer, "bias", None) is not None:
        layer.bias = torch.nn.Parameter(torch.zeros(classes))
    print(f"`{name}` was trained for {len(weight)} classes, so it starts from random values", file=sys.stderr)
    return module


def from_script(file, classes):
    """Loads a TorchScript file. Returns it with the normalisation that it records, or else with torchvision's."""
    if "constants.pkl" not in entries(file):
        raise Refused(
            f"{file} is not a TorchScript file: for a checkpoint or a torch.export file, name its architecture with --timm, "
            "--torchvision or --module, and pass the file as --checkpoint"
        )
    script = with_classes(torch.jit.load(file, map_location="cpu"), classes)
    if not script._c._has_method("imgcalc_normalisation"):
        return script, IMAGENET
    recorded = script.imgcalc_normalisation()
    return script, Normalisation(recorded[:3], recorded[3:])


def entries(file):
    """The names in a zip archive, without their common folder; none for any other file."""
    if not os.path.isfile(file):
        raise Refused(f"the file {file} does not exist")
    if not zipfile.is_zipfile(file):
        return []
    with zipfile.ZipFile(file) as archive:
        return [name.partition("/")[2] for name in archive.namelist()]


def state_dict_in(file):
    """The tensors in a checkpoint, or in a safetensors, TorchScript or torch.export file, by name."""
    names = entries(file)
    if "constants.pkl" in names:
        return torch.jit.load(file, map_location="cpu").state_dict()
    if "archive_format" in names:
        return torch.export.load(file).state_dict
    if str(file).endswith(".safetensors"):
        import safetensors.torch

        # Weights that imgcalc has trained also hold the standardisation of their input.
        return {name: value for name, value in safetensors.torch.load_file(file).items() if not name.startswith(RESERVED)}
    try:
        # Training scripts often store their arguments next to the weights.
        with torch.serialization.safe_globals([argparse.Namespace]):
            state = torch.load(file, map_location="cpu", weights_only=True)
    except (pickle.UnpicklingError, RuntimeError, EOFError) as error:
        raise Refused(f"{file} cannot be read without running code: write it with torch.save(net.state_dict(), FILE)") from error
    if not isinstance(state, dict):
        raise Refused(f"{file} holds no state dict: write one with torch.save(net.state_dict(), FILE)")
    # The depth is limited, because a dict can contain itself.
    for _ in range(3):
        state = next((state[key] for key in WRAPPER_KEYS if isinstance(state.get(key), dict)), state)
    return {name: value for name, value in state.items() if isinstance(value, torch.Tensor)}


def load_checkpoint(module, file, channels, classes):
    """Sets the module's weights. Layers for another number of classes keep their random values."""

    def unwrapped(state):
        return {WRAPPER_PREFIX.sub("", name, 1): value for name, value in state.items() if "num_batches_tracked" not in name}

    own, found = unwrapped(module.state_dict()), unwrapped(state_dict_in(file))
    for what, names in [("lacks", own.keys() - found.keys()), ("has the unknown arrays", found.keys() - own.keys())]:
        if names:
            raise Refused(f"{file} belongs to another net: it {what} {', '.join(sorted(names)[:3])} ({len(names)} in all)")
    for name, target in own.items():
        value = found[name]
        if value.dim() == target.dim() == 4 and value.shape[1] != target.shape[1] == channels:
            value = for_channels(value, channels)
        if value.shape == target.shape:
            target.copy_(value.detach())
        elif value.shape[1:] == target.shape[1:] and target.shape[:1] == (classes,):
            print(f"`{name}` was trained for {len(value)} classes, so it starts from random values", file=sys.stderr)
        else:
            raise Refused(f"{file} belongs to another net: `{name}` has shape {list(value.shape)}, not {list(target.shape)}")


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
