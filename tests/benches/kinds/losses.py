"""How far two answers to one image differ, from 0 to 1, and the mAP of many answers."""

import contextlib
import io
from pathlib import Path
from typing import Any

import torch
from answers import Objects
from cells import NAMES, annotations
from pycocotools.coco import COCO
from pycocotools.cocoeval import COCOeval
from torch import Tensor
from torchvision.ops import box_area, box_convert, box_iou

MAP_THRESHOLD = 0.05


def overlap(before: Tensor, after: Tensor) -> float:
    return int((before & after).sum()) / int((before | after).sum())


def similarities(before: Objects, after: Objects) -> Tensor:
    if before.boxes.shape[1] == 5:
        from ultralytics.utils.metrics import batch_probiou

        scale = torch.tensor([*before.size, *before.size, 1])
        return batch_probiou(before.boxes * scale, after.boxes * scale)
    boxes = box_iou(before.boxes, after.boxes).nan_to_num()
    if before.masks is not None and after.masks is not None:
        both = before.masks.flatten(1).float() @ after.masks.flatten(1).float().T
        either = before.masks.sum((1, 2))[:, None] + after.masks.sum((1, 2)) - both
        return torch.where(either > 0, both / either, boxes)
    if before.points is not None and after.points is not None:
        squares = ((before.points[:, None] - after.points) * before.size).square().sum(-1)
        areas = box_area(before.boxes)[:, None, None] * before.size.prod()
        return boxes.minimum((-squares / (2 * areas * 0.1**2)).exp().mean(-1).nan_to_num())
    return boxes


def changed_objects(before: Objects, after: Objects) -> float:
    """The share of the objects that are lost or gained."""
    if not len(before.boxes) or not len(after.boxes):
        return float(len(before.boxes) != len(after.boxes))
    table = similarities(before, after) * (before.classes[:, None] == after.classes)
    kept = 0
    for row in table:
        if row.max() >= 0.5:
            table[:, row.argmax()] = 0
            kept += 1
    return 1 - kept / (len(before.boxes) + len(after.boxes) - kept)


def loss(before: Any, after: Any, by_objects: bool, tolerance: float) -> float:
    if isinstance(before, Objects):
        share = changed_objects(before, after)
        return share if by_objects else float(share > 0)
    if not isinstance(before, Tensor):
        return float(before != after)
    if before.is_floating_point():
        return float((before - after).abs().max() > tolerance)
    classes = torch.cat([before, after]).unique()
    return 1 - sum(overlap(before == number, after == number) for number in classes) / len(classes)


def mean_precision(sources: list[Path], answers: list[Objects]) -> float:
    """pycocotools' mAP@50 of the first 100 objects of each image."""
    wanted: list[dict[str, Any]] = []
    found = []
    for image, (source, objects) in enumerate(zip(sources, answers, strict=True)):
        if objects.boxes.shape[1] == 5:
            raise SystemExit("pycocotools has no mAP for turned boxes")
        for category, x, y, width, height in annotations(source).tolist():
            box = {"bbox": [x - width / 2, y - height / 2, width, height], "area": width * height, "iscrowd": 0}
            wanted.append({"id": len(wanted) + 1, "image_id": image, "category_id": int(category), **box})
        for category, score, sides in zip(objects.classes[:100], objects.scores, box_convert(objects.boxes, "xyxy", "xywh")):
            found.append({"image_id": image, "category_id": int(category), "score": float(score), "bbox": sides.tolist()})
    if not found:
        return 0
    with contextlib.redirect_stdout(io.StringIO()):
        truth = COCO()
        images = [{"id": number} for number in range(len(sources))]
        truth.dataset = {"info": {}, "images": images, "categories": [{"id": number} for number in NAMES], "annotations": wanted}
        truth.createIndex()
        evaluation = COCOeval(truth, truth.loadRes(found), "bbox")
        evaluation.params.iouThrs = evaluation.params.iouThrs[:1]
        evaluation.evaluate()
        evaluation.accumulate()
        evaluation.summarize()
    return float(evaluation.stats[1])
