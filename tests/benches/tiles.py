"""Makes a source of mostly empty images, and a user's own detector for it: `tiles.py VOC_FOLDER OUT DETECTOR.onnx`.

The photographs of blood cells are cut into tiles. A tile has an object if at least a third of a white cell's box lies in it.
The detector is torchvision's Faster R-CNN on a frozen ResNet-18. It learns from the training split; the other photographs are the test.
"""

import csv
import itertools
import random
import sys
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

import timm
import torch
from PIL import Image
from torchvision.models.detection import FasterRCNN, backbone_utils, rpn
from torchvision.ops import MultiScaleRoIAlign, box_area
from torchvision.transforms.functional import to_tensor

SIDE = 160
SHARE_MIN = 1 / 3
STEPS = 300
# Each step has so many tiles with an object, and as many without.
HALF_BATCH = 2

Tile = tuple[Image.Image, torch.Tensor]


def white_cells(annotation: Path) -> torch.Tensor:
    cells = [one for one in ElementTree.parse(annotation).iter("object") if one.findtext("name") == "WBC"]
    corners = [[float(one.findtext(f"bndbox/{name}", "")) for name in ("xmin", "ymin", "xmax", "ymax")] for one in cells]
    return torch.tensor(corners).reshape(-1, 4)


def cut(photograph: Image.Image, boxes: torch.Tensor) -> Iterator[Tile]:
    for top, left in itertools.product(range(0, photograph.height, SIDE), range(0, photograph.width, SIDE)):
        inside = (boxes - torch.tensor([left, top, left, top])).clamp(0, SIDE)
        yield photograph.crop((left, top, left + SIDE, top + SIDE)), inside[box_area(inside) >= SHARE_MIN * box_area(boxes)]


def write_tiles(voc: Path, out: Path) -> list[Tile]:
    """Returns those for training."""
    learned = set((voc / "ImageSets/Main/train.txt").read_text().split())
    out.mkdir()
    training = []
    with (out / "metadata.csv").open("w", newline="") as file:
        table = csv.writer(file)
        table.writerow(["file_name", "split", "photograph"])
        for path in sorted(voc.glob("JPEGImages/*.jpg")):
            split = "train" if path.stem in learned else "test"
            for number, tile in enumerate(cut(Image.open(path), white_cells(voc / f"Annotations/{path.stem}.xml"))):
                name = f"{split}-{path.stem}-{number}.jpg"
                tile[0].save(out / name, quality=90)
                table.writerow([name, split, path.stem])
                if split == "train":
                    training.append(tile)
    return training


def detector() -> FasterRCNN:
    backbone = backbone_utils.resnet_fpn_backbone(backbone_name="resnet18", weights=None, trainable_layers=0, returned_layers=[3, 4])
    backbone.body.load_state_dict(timm.create_model("resnet18.a1_in1k", pretrained=True, num_classes=0).state_dict())
    return FasterRCNN(
        backbone,
        num_classes=2,
        min_size=SIDE,
        max_size=SIDE,
        rpn_anchor_generator=rpn.AnchorGenerator(((64,), (128,), (160,)), ((0.5, 1.0, 2.0),) * 3),
        rpn_post_nms_top_n_train=24,
        rpn_post_nms_top_n_test=10,
        box_roi_pool=MultiScaleRoIAlign(["0", "1"], 4, 2),
    )


def train(net: FasterRCNN, tiles: list[Tile]) -> None:
    kinds = [[tile for tile in tiles if (len(tile[1]) > 0) == has_object] for has_object in (True, False)]
    optimiser = torch.optim.AdamW([values for values in net.parameters() if values.requires_grad], fused=True)
    schedule = torch.optim.lr_scheduler.OneCycleLR(optimiser, 3e-4, STEPS)
    for _ in range(STEPS):
        batch = [tile for kind in kinds for tile in random.sample(kind, HALF_BATCH)]
        targets = [{"boxes": boxes, "labels": torch.ones(len(boxes), dtype=torch.long)} for _, boxes in batch]
        optimiser.zero_grad()
        sum(net([to_tensor(image) for image, _ in batch], targets).values()).backward()
        optimiser.step()
        schedule.step()


def main(voc: str, out: str, file: str) -> None:
    torch.manual_seed(0)
    random.seed(0)
    tiles = write_tiles(Path(voc), Path(out))
    print(f"{sum(len(boxes) > 0 for _, boxes in tiles)} of the {len(tiles)} training tiles have an object")
    net = detector()
    train(net, tiles)
    outputs = ["boxes", "labels", "scores"]
    torch.onnx.export(
        net.eval(),
        (to_tensor(next(image for image, boxes in tiles if len(boxes)))[None],),
        file,
        input_names=["images"],
        output_names=outputs,
        dynamic_axes={output: {0: "objects"} for output in outputs},
        opset_version=17,
        dynamo=False,
    )


if __name__ == "__main__":
    main(*sys.argv[1:])
