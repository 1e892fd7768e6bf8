"""What each model answers to an image file, through its own library."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import of_torchvision
import of_transformers
import of_ultralytics
import torch
from PIL import Image
from torch import Tensor
from torchvision import transforms

Model = Callable[[Path], Any]


@dataclass
class Objects:
    """The most confident comes first. Boxes and points are shares of the image, so a smaller copy gives the same."""

    classes: Tensor
    scores: Tensor
    # Two corners; if turned, centre, sides and angle.
    boxes: Tensor
    # The width and height at which the library answered.
    size: Tensor
    masks: Tensor | None = None
    points: Tensor | None = None


def ultralytics_model(path: Path, threshold: float, square: bool) -> Model:
    model = of_ultralytics.library(path.name)(str(path.with_suffix(".onnx")))

    def answer(file: Path) -> Objects:
        result = model.predict(Image.open(file), conf=threshold, imgsz=of_ultralytics.SIDE, rect=not square, device="cpu")[0]
        size = torch.tensor(result.orig_shape[::-1])
        if result.obb is not None:
            return Objects(result.obb.cls, result.obb.conf, result.obb.xywhr / torch.tensor([*size, *size, 1]), size)
        masks = result.masks.data.bool() if result.masks else None
        points = result.keypoints.xyn if result.keypoints else None
        return Objects(result.boxes.cls, result.boxes.conf, result.boxes.xyxyn, size, masks, points)

    return answer


def torchvision_model(path: Path, threshold: float) -> Model:
    net = of_torchvision.build(path.name).eval()
    net.load_state_dict(torch.load(path.with_suffix(".pt")))
    side = of_torchvision.NETS[path.name][0]
    prepare = transforms.Compose([transforms.Resize((side, side)), transforms.ToTensor()])

    def answer(file: Path) -> Any:
        image = prepare(Image.open(file).convert("RGB"))[None]
        if path.name == "float16":
            return int(net(image.half()).argmax())
        output = net(image)
        if path.name == "lraspp":
            return output["out"][0].argmax(0)
        if path.name == "sigmoid":
            return output.item() >= threshold
        if path.name == "ctc":
            return [letter for letter in output[0].argmax(1).unique_consecutive().tolist() if letter != 0]
        found = {key: value[output[0]["scores"] >= threshold] for key, value in output[0].items()}
        masks = found["masks"][:, 0] >= 0.5 if "masks" in found else None
        points = found["keypoints"][..., :2] / side if "keypoints" in found else None
        return Objects(found["labels"] - 1, found["scores"], found["boxes"] / side, torch.tensor([side, side]), masks, points)

    return answer


def transformers_model(path: Path, threshold: float) -> Model:
    import transformers

    net = getattr(transformers, of_transformers.CLASSES[path.name]).from_pretrained(path, use_kernels=False)
    processor = transformers.AutoImageProcessor.from_pretrained(path)

    def answer(file: Path) -> Any:
        output = net(**processor(Image.open(file).convert("RGB"), return_tensors="pt"))
        if path.name == "segformer":
            return processor.post_process_semantic_segmentation(output)[0]
        if path.name == "depth":
            return processor.post_process_depth_estimation(output)[0]["predicted_depth"]
        return (output.logits[0].sigmoid() >= threshold).tolist()

    return answer


def load(path: Path, threshold: float | None = None, square: bool = False) -> Model:
    """`path` has no extension."""
    torch.set_num_threads(1)
    torch.set_grad_enabled(False)
    if path.name in of_torchvision.NETS:
        return torchvision_model(path, 0.5 if threshold is None else threshold)
    if path.name in of_transformers.CLASSES:
        return transformers_model(path, 0.5 if threshold is None else threshold)
    return ultralytics_model(path, 0.25 if threshold is None else threshold, square)
