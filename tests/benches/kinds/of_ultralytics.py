"""Narrow YOLOv8 nets with each head, trained with Ultralytics' losses and written by its exporter."""

import os
import shutil
from typing import Any

import torch
from cells import NAMES, Job, ellipses, key_points

SIDE = 160
# The library's configuration, the head's arguments, and the training steps.
HEADS = {
    "yolo": ("yolov8", ["nc"], 1200),
    "yolo-segment": ("yolov8-seg", ["nc", 32, 128], 50),
    "yolo-pose": ("yolov8-pose", ["nc", "kpt_shape"], 60),
    "yolo-obb": ("yolov8-obb", ["nc", 1], 30),
    "rtdetr": ("yolov8-rtdetr", ["nc", 32, 60, 4, 2, 1, 64], 250),
}
EXPORTS = {"yolo-nms": {"nms": True}, "yolo-dynamic": {"dynamic": True}}


def library(name: str) -> Any:
    """The class that opens this model. Ultralytics reads these variables when it is imported."""
    os.environ.update(YOLO_OFFLINE="true", YOLO_AUTOINSTALL="false", YOLO_VERBOSE="false")
    from ultralytics import RTDETR, YOLO

    return RTDETR if name == "rtdetr" else YOLO


def export(job: Job) -> None:
    name = job.out.name
    weights = job.out.with_suffix(".pt")
    if name in EXPORTS:
        shutil.copy(job.out.with_name("yolo.pt"), weights)
    library(name)(weights).export(format="onnx", imgsz=SIDE, simplify=False, **EXPORTS.get(name, {}))


def train(job: Job) -> None:
    """All but `yolo` keep its weights, and learn only what they add."""
    name = job.out.name
    model_class = library(name)
    from ultralytics.cfg import get_cfg
    from ultralytics.utils import ROOT, YAML

    template, arguments, steps = HEADS[name]
    config = YAML.load(ROOT / f"cfg/models/v8/{template}.yaml") | {"nc": len(NAMES), "scales": {"n": [0.33, 0.125, 768]}}
    config["head"][-1][-1] = arguments
    if name == "yolo-pose":
        config["kpt_shape"] = [4, 3]
    YAML.save(job.out.with_suffix(".yaml"), config)
    model = model_class(str(job.out.with_suffix(".yaml")))
    net = model.model.train()
    net.names = NAMES
    net.nc = len(NAMES)
    net.args = get_cfg(overrides={"overlap_mask": False, "task": model.task})
    known = {} if name == "yolo" else library("yolo")(job.out.with_name("yolo.pt")).model.state_dict()
    net.load_state_dict(known, strict=False)
    for path, module in net.named_modules():
        if f"{path}.weight" in known:
            module.eval().requires_grad_(False)
        elif known and isinstance(module, torch.nn.BatchNorm2d):
            module.momentum = 0.3

    def loss() -> torch.Tensor:
        images, targets = job.batch(SIDE, 4 if known else 8, letterbox=name != "rtdetr")
        rows = torch.cat(targets)
        owners = torch.repeat_interleave(torch.tensor([len(one) for one in targets]))
        batch = {"img": images, "batch_idx": owners.float(), "cls": rows[:, :1], "bboxes": rows[:, 1:]}
        if name == "yolo-segment":
            batch["masks"] = ellipses(rows, SIDE // 4)
        elif name == "yolo-pose":
            batch["keypoints"] = key_points(rows)
        elif name == "yolo-obb":
            batch["bboxes"] = torch.nn.functional.pad(rows[:, 1:], (0, 1), value=0.4)
        return net.loss(batch)[0].sum()

    job.fit(net, loss, steps)
    net.criterion = None
    net.args = vars(net.args)
    model.save(job.out.with_suffix(".pt"))
    export(job)
