"""Folders of transformers, each with its model and its image processor."""

from typing import Any

import torch
from cells import FINDINGS, REGIONS, Job, centre, class_map, findings, pixel_loss

SIDE = 64
CLASSES = {
    "multi-label": "AutoModelForImageClassification",
    "segformer": "AutoModelForSemanticSegmentation",
    "depth": "AutoModelForDepthEstimation",
}


def build(name: str) -> tuple[Any, Any]:
    import transformers

    encoder = {"hidden_size": 32, "num_attention_heads": 2, "image_size": SIDE, "patch_size": 8, "num_hidden_layers": 2}
    if name == "multi-label":
        config = transformers.ViTConfig(
            intermediate_size=64, id2label=FINDINGS, problem_type="multi_label_classification", **encoder
        )
        processor = transformers.ViTImageProcessor
    elif name == "segformer":
        config = transformers.SegformerConfig(
            depths=[1] * 4, hidden_sizes=[16] * 4, num_attention_heads=[1] * 4, decoder_hidden_size=32, id2label=REGIONS
        )
        processor = transformers.SegformerImageProcessor
    else:
        config = transformers.DepthAnythingConfig(
            backbone_config=transformers.Dinov2Config(out_indices=[1, 2], reshape_hidden_states=False, **encoder),
            patch_size=8,
            reassemble_hidden_size=32,
            reassemble_factors=[2, 1],
            neck_hidden_sizes=[16, 16],
            fusion_hidden_size=16,
            head_hidden_size=8,
            depth_estimation_type="metric",
            max_depth=3,
        )
        processor = transformers.DPTImageProcessor
    return getattr(transformers, CLASSES[name]).from_config(config), processor(size={"height": SIDE, "width": SIDE})


def train(job: Job) -> None:
    name = job.out.name
    net, processor = build(name)

    def loss() -> torch.Tensor:
        images, targets = job.batch(SIDE)
        inputs = processor(images, do_rescale=False, do_resize=False, return_tensors="pt")
        if name == "multi-label":
            return net(**inputs, labels=findings(targets)).loss
        if name == "segformer":
            return pixel_loss(net(**inputs).logits, targets)
        # Cells are at a depth of 1, and the background at 2.
        depths = torch.stack([1.0 + (class_map(rows, SIDE) == 0) for rows in targets])
        return torch.nn.functional.mse_loss(net(**inputs).predicted_depth, depths)

    job.fit(net.train(), loss, 150, 2e-3)
    if name == "multi-label":
        centre(net.classifier, net(**processor(job.batch(SIDE, 100)[0], do_rescale=False, return_tensors="pt")).logits)
    net.save_pretrained(job.out)
    processor.save_pretrained(job.out)
