"""Loads a pretrained net with timm or transformers, from the Hugging Face Hub or from a folder with the same files.

No code from the model's repository is run.
"""

import dataclasses
import inspect
import json
import re
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import preprocessing
import torch
from net_sources import IMAGENET, Normalisation, Refused

# The outputs of a backbone's new head. A build gives it as many as its dataset has classes.
BACKBONE_CLASSES = 2


@dataclasses.dataclass
class HubNet:
    module: torch.nn.Module
    logits: Callable[[torch.Tensor], torch.Tensor]
    #: The layers that have one output per class.
    head: list[torch.nn.Module]
    normalisation: Normalisation
    channels: int
    #: The side of the pictures that it was trained on.
    side: int
    #: The side of a transformer's patches; otherwise 1.
    patch: int
    #: The classes that its head was trained for, if it names them.
    classes: list[str] = dataclasses.field(default_factory=list)


def load(model: str) -> HubNet:
    """`model` is a folder, OWNER/NAME or OWNER/NAME@REVISION."""
    config = config_of(model)
    net = from_timm(model) if "architecture" in config else from_transformers(model)
    return dataclasses.replace(net, classes=class_names(config))


def config_of(model: str) -> dict[str, Any]:
    config = settings(model, "config.json")
    if "architecture" not in config and "model_type" not in config:
        raise Refused("it has no config.json of timm or transformers")
    return config


def class_names(config: dict[str, Any]) -> list[str]:
    """Empty if the model has none, or only those that transformers makes up."""
    names = config.get("id2label") or config.get("label_names") or config.get("pretrained_cfg", {}).get("label_names") or []
    if isinstance(names, dict):
        names = [names.get(str(number), number) for number in range(len(names))]
    return [] if all(re.fullmatch(r"LABEL_\d+", str(name)) for name in names) else [str(name) for name in names]


def located(model: str) -> tuple[str, str | None]:
    """The folder or repository, and the revision."""
    name, _, revision = model.partition("@")
    return (model, None) if Path(model).is_dir() else (name, revision or None)


def settings(model: str, file: str) -> dict[str, Any]:
    """A JSON file of the model; empty if it has no such file."""
    from huggingface_hub import constants, errors, hf_hub_download, try_to_load_from_cache

    path = Path(model, file)
    if not Path(model).is_dir():
        name, revision = located(model)
        try:
            path = Path(hf_hub_download(name, file, revision=revision))
        except errors.RemoteEntryNotFoundError:
            return {}
        except OSError as error:
            # Besides a path and None, the cache has a third answer: the Hub has said that there is no such file.
            if not isinstance(try_to_load_from_cache(name, file, revision=revision), str | None):
                return {}
            if constants.HF_HUB_OFFLINE:
                raise Refused(
                    f"there is no such file or folder, HF_HUB_OFFLINE is set, and the Hub's cache lacks its {file}; "
                    "run this command once where the Hub can be reached"
                ) from error
            raise Refused(
                f"there is no such file or folder, and {file} cannot be downloaded from the Hub "
                f"({str(error).strip().splitlines()[0]}); check the name, and if the model needs an account, set HF_TOKEN"
            ) from error
    try:
        return dict(json.loads(path.read_bytes())) if path.is_file() else {}
    except (ValueError, TypeError) as error:
        raise Refused(f"its {file} is not a JSON object: {error}") from error


def from_timm(model: str) -> HubNet:
    import timm

    def create(**options: Any) -> torch.nn.Module:
        source = "local-dir" if Path(model).is_dir() else "hf-hub"
        return timm.create_model(f"{source}:{model}", pretrained=True, exportable=True, **options)

    module = create()
    known = inspect.signature(type(module).__init__).parameters
    if isinstance(module, timm.models.VisionTransformer) or "dynamic_img_size" in known:
        module = create(dynamic_img_size=True)
    elif "strict_img_size" in known:
        module = create(strict_img_size=False)
    if not module.num_classes:
        module.reset_classifier(BACKBONE_CLASSES)
    head, trained = module.get_classifier(), module.pretrained_cfg
    return HubNet(
        module,
        logits=module,
        head=list(head) if isinstance(head, tuple) else [head],
        normalisation=Normalisation(trained["mean"], trained["std"]),
        channels=trained["input_size"][0],
        side=trained["input_size"][1],
        patch=side_of(getattr(getattr(module, "patch_embed", None), "patch_size", 1)),
    )


def for_transformers(model: str) -> tuple[str, dict[str, Any]]:
    """The arguments of every `from_pretrained`."""
    import transformers

    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()
    name, revision = located(model)
    return name, {"revision": revision, "trust_remote_code": False}


def processor_of(model: str) -> preprocessing.Preprocessing | None:
    """None if the model was saved without an image processor."""
    import transformers

    if not (settings(model, "preprocessor_config.json") or settings(model, "processor_config.json").get("image_processor")):
        return None
    name, source = for_transformers(model)
    return preprocessing.of_processor(transformers.AutoImageProcessor.from_pretrained(name, **source))


def from_transformers(model: str) -> HubNet:
    import transformers

    name, source = for_transformers(model)
    config = transformers.AutoConfig.from_pretrained(name, **source)
    vision = getattr(config, "vision_config", config)
    has_classifier = type(config) in transformers.MODEL_FOR_IMAGE_CLASSIFICATION_MAPPING
    is_backbone = hasattr(config, "num_channels") and not getattr(config, "is_encoder_decoder", False)
    if not (has_classifier or is_backbone):
        raise Refused(f"a model of type {config.model_type!r} is neither an image classifier nor a backbone")
    kind = transformers.AutoModelForImageClassification if has_classifier else transformers.AutoModel
    # A masked autoencoder would otherwise hide most patches, also in evaluation.
    unmasked = {"mask_ratio": 0.0} if hasattr(config, "mask_ratio") else {}
    # Workers could not run kernels from the Hub.
    module, loaded = kind.from_pretrained(
        name, dtype=torch.float32, use_kernels=False, output_loading_info=True, **source, **unmasked
    )
    if missing := sorted(key for key in loaded["missing_keys"] if "classifier" not in key and "pooler" not in key):
        raise Refused(f"its weights lack {', '.join(missing[:3])} ({len(missing)} arrays in all)")
    resizes = "interpolate_pos_encoding" in inspect.signature(module.forward).parameters
    options = {"interpolate_pos_encoding": True} if resizes else {}
    channels, side = getattr(vision, "num_channels", 3), side_of(getattr(vision, "image_size", 224))

    def features(pictures: torch.Tensor) -> torch.Tensor:
        output = module(pixel_values=pictures, **options)
        if output.get("pooler_output") is not None:
            return output.pooler_output.flatten(1)
        return output.last_hidden_state.mean(1 if output.last_hidden_state.dim() == 3 else (2, 3))

    def logits(pictures: torch.Tensor) -> torch.Tensor:
        return module(pixel_values=pictures, **options).logits if has_classifier else module.classifier(features(pictures))

    if not has_classifier:
        module.classifier = torch.nn.Linear(features(torch.zeros(1, channels, side, side)).shape[1], BACKBONE_CLASSES)
    return HubNet(
        module,
        logits,
        head=[part for name, part in module.named_modules() if "classifier" in name and isinstance(part, torch.nn.Linear)],
        normalisation=normalisation_of(model, config),
        channels=channels,
        side=side,
        patch=side_of(getattr(vision, "patch_size", 1)),
    )


def normalisation_of(model: str, config: Any) -> Normalisation:
    import transformers

    found = processor_of(model)
    backends = None if found else transformers.IMAGE_PROCESSOR_MAPPING.get(type(config), None)
    usual = preprocessing.of_processor(next(filter(None, backends.values()))()) if backends else found
    colours = usual.colours() if usual else {"mean": IMAGENET.mean, "std": IMAGENET.std, "bgr": False}
    if not found:
        guess = f"mean {colours['mean']} and std {colours['std']}"
        print(f"warning: the model has no image processor; {guess} are assumed unless you give --mean and --std", file=sys.stderr)
    if colours["bgr"]:
        raise Refused("it expects its colours in the order blue, green, red; use timm's version of this net")
    return Normalisation(colours["mean"], colours["std"])


def side_of(size: int | list[int] | tuple[int, ...]) -> int:
    return size if isinstance(size, int) else max(size)
