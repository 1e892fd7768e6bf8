"""Loads a pretrained net with timm or transformers, from the Hugging Face Hub or from a folder with the same files.

No code from the model's repository is run.
"""

import dataclasses
import inspect
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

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


def load(model: str) -> HubNet:
    """`model` is a folder, OWNER/NAME or OWNER/NAME@REVISION."""
    config = settings(model, "config.json")
    if "architecture" in config:
        return from_timm(model)
    if "model_type" in config:
        return from_transformers(model)
    raise Refused("it has no config.json of timm or transformers")


def located(model: str) -> tuple[str, str | None]:
    """The folder or repository, and the revision."""
    name, _, revision = model.partition("@")
    return (model, None) if Path(model).is_dir() else (name, revision or None)


def settings(model: str, file: str) -> dict[str, Any]:
    """A JSON file of the model; empty if it has no such file."""
    from huggingface_hub import errors, hf_hub_download

    path = Path(model, file)
    if not Path(model).is_dir():
        name, revision = located(model)
        try:
            path = Path(hf_hub_download(name, file, revision=revision))
        except errors.RemoteEntryNotFoundError:
            return {}
        except OSError as error:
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


def from_transformers(model: str) -> HubNet:
    import transformers

    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()
    name, revision = located(model)
    source = {"revision": revision, "trust_remote_code": False}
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
        normalisation=normalisation_of(settings(model, "preprocessor_config.json")),
        channels=channels,
        side=side,
        patch=side_of(getattr(vision, "patch_size", 1)),
    )


def normalisation_of(processor: dict[str, Any]) -> Normalisation:
    if processor.get("do_flip_channel_order") or processor.get("do_flip_channels"):
        raise Refused("it expects its colours in the order blue, green, red; use timm's version of this net")
    if processor.get("do_normalize") is False:
        return Normalisation([0.0], [1.0])
    given = [processor.get("image_mean", IMAGENET.mean), processor.get("image_std", IMAGENET.std)]
    return Normalisation(*(colours if isinstance(colours, list) else [colours] for colours in given))


def side_of(size: int | list[int] | tuple[int, ...]) -> int:
    return size if isinstance(size, int) else max(size)
