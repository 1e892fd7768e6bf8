"""Turns a user's model into one ONNX file, with an entry in its metadata that says what the model's other files say.

Nothing about the model is changed, and no code from its repository is run.
"""

import io
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import hub_nets
import numpy as np
import onnx
import onnxruntime
import preprocessing
import torch
from net_sources import Refused
from to_onnx import OPSET

# The same as in worker/src/add/model/file.rs.
KEY = "imgcalc-model"
#: The largest difference between the outputs of the file and of the library, as a share of the largest output.
TOLERANCE = 5e-3
OUTPUTS = {"classifier": ["logits"], "embedder": ["embedding"], "detr": ["logits", "pred_boxes"], "detr-sigmoid": ["logits", "pred_boxes"]}

Forward = Callable[[torch.Tensor], tuple[torch.Tensor, ...]]


class Wrapped(torch.nn.Module):  # type: ignore[misc]
    def __init__(self, module: torch.nn.Module, run: Forward) -> None:
        super().__init__()
        self.module = module
        self.run = run

    def forward(self, pictures: torch.Tensor) -> tuple[torch.Tensor, ...]:
        return self.run(pictures)


def converted(model: str) -> bytes:
    """`model` is a folder or a name on the Hub."""
    config = hub_nets.config_of(model)
    stated = described(model)
    module, stated["kind"] = from_timm(model) if "architecture" in config else from_transformers(model)
    return exported(module.eval(), stated, config.get("vision_config", config)) + entry(stated)


def entry(stated: dict[str, Any]) -> bytes:
    """The bytes that add the entry to a file when they are appended."""
    return bytes(onnx.ModelProto(metadata_props=[{"key": KEY, "value": json.dumps(stated)}]).SerializeToString())


def described(model: str) -> dict[str, Any]:
    config = hub_nets.settings(model, "config.json")
    names = hub_nets.class_names(config)
    if "architecture" not in config:
        found = hub_nets.processor_of(model)
        return (found.settings() if found else {}) | {"names": names or None}
    import timm

    if not names and (subset := timm.data.infer_imagenet_subset(config)):
        known = timm.data.ImageNetInfo(subset)
        names = [f"{known.label_name_to_description(name)}, {name}" for name in known.label_names()]
    return preprocessing.of_timm(config.get("pretrained_cfg", config)).settings() | {"names": names or None}


def from_timm(model: str) -> tuple[Wrapped, str]:
    import timm

    module = timm.create_model(f"{'local-dir' if Path(model).is_dir() else 'hf-hub'}:{model}", pretrained=True, exportable=True)
    return Wrapped(module, lambda pictures: (module(pictures),)), "classifier" if module.num_classes else "embedder"


def from_transformers(model: str) -> tuple[Wrapped, str]:
    import transformers

    name, source = hub_nets.for_transformers(model)
    config = transformers.AutoConfig.from_pretrained(name, **source)
    architecture = (config.architectures or ["AutoModel"])[0]
    is_backbone = architecture.endswith(("Model", "ModelWithProjection")) and hasattr(getattr(config, "vision_config", config), "num_channels")
    if not (is_backbone or "ForImageClassification" in architecture or "ForObjectDetection" in architecture):
        raise Refused(f"a {architecture} is neither an image classifier, an embedder nor a detector")
    module, loaded = getattr(transformers, architecture).from_pretrained(
        name, dtype=torch.float32, use_kernels=False, attn_implementation="eager", output_loading_info=True, **source
    )
    if missing := sorted(key for key in loaded["missing_keys"] if "pooler" not in key):
        raise Refused(f"its weights lack {', '.join(missing[:3])} ({len(missing)} arrays in all)")

    def objects(pictures: torch.Tensor) -> tuple[torch.Tensor, ...]:
        output = module(pixel_values=pictures)
        return output.logits, output.pred_boxes

    def vector(pictures: torch.Tensor) -> tuple[torch.Tensor, ...]:
        output = getattr(module, "get_image_features", module)(pixel_values=pictures)
        pooled = output.get("image_embeds", None if loaded["missing_keys"] else output.get("pooler_output"))
        return (output.last_hidden_state[:, 0] if pooled is None else pooled.flatten(1),)

    if "ForObjectDetection" in architecture:
        has_background = hasattr(module, "class_labels_classifier") and list(module.class_labels_classifier.parameters())[-1].numel() > config.num_labels
        return Wrapped(module, objects), "detr" if has_background else "detr-sigmoid"
    if is_backbone:
        return Wrapped(module, vector), "embedder"
    return Wrapped(module, lambda pictures: (module(pixel_values=pictures).logits,)), "classifier"


def exported(module: Wrapped, stated: dict[str, Any], config: dict[str, Any]) -> bytes:
    """Traces the model on one input, and compares the file with it on another."""
    channels = config.get("pretrained_cfg", {}).get("input_size", [config.get("num_channels", 3)])[0]
    detects = stated["kind"].startswith("detr")
    has_any_size = str(stated.get("resize")).startswith(("shorter", "none")) or (detects and "size" not in stated)
    sides = list(stated["size"].values()) if "size" in stated else [hub_nets.side_of(config.get("image_size", 224))] * 2
    axes = ({} if detects else {0: "images"}) | ({2: "height", 3: "width"} if has_any_size else {})
    torch.manual_seed(0)
    first = torch.randn(1 if detects else 2, channels, *([256, 320] if has_any_size else sides))
    second = torch.randn(1, channels, *([341, 227] if has_any_size else sides))
    file = io.BytesIO()
    with torch.no_grad():
        expected = module(second)
        names = {"input_names": ["pixel_values"], "output_names": OUTPUTS[stated["kind"]], "dynamic_axes": {"pixel_values": axes}}
        torch.onnx.export(module, (first,), file, dynamo=False, opset_version=OPSET, **names)
    onnxruntime.set_default_logger_severity(3)
    found = onnxruntime.InferenceSession(file.getvalue()).run(None, {"pixel_values": second.numpy()})
    for own, theirs in zip(found, expected, strict=True):
        if own.shape != theirs.shape or not np.abs(own - theirs.numpy()).max() <= TOLERANCE * theirs.abs().max():
            raise Refused("its outputs change when it is converted; export it to ONNX with its own tools, and give that file")
    return file.getvalue()
