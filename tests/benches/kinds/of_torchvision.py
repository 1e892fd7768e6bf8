"""torchvision's and plain nets, as ONNX files without metadata. They take stretched images from 0 to 1."""

import torch
from cells import Job, centre, class_map, ellipses, findings, key_points, pixel_loss
from torch import Tensor, nn
from torchvision.models._utils import IntermediateLayerGetter
from torchvision.models.detection import faster_rcnn, keypoint_rcnn, mask_rcnn, rpn
from torchvision.models.resnet import BasicBlock
from torchvision.models.segmentation import LRASPP
from torchvision.ops import Conv2dNormActivation, MultiScaleRoIAlign, box_convert

# The input's side, the training steps, and the outputs.
NETS = {
    "lraspp": (128, 1200, ["out"]),
    "mask-rcnn": (96, 200, ["boxes", "labels", "scores", "masks"]),
    "keypoint-rcnn": (96, 200, ["boxes", "labels", "scores", "keypoints", "keypoints_scores"]),
    "sigmoid": (64, 150, ["probability"]),
    "float16": (64, 150, ["logits"]),
    "ctc": (64, 150, ["logits"]),
}


class HalfEnds(nn.Sequential):
    """It computes in float32, because two runtimes would round the sums of float16 differently."""

    def forward(self, images: Tensor) -> Tensor:
        return super().forward(images.float()).half()


class Reader(nn.Sequential):
    """It reads the cells along the middle row as letters, with the background as the blank."""

    def forward(self, images: Tensor) -> Tensor:
        return super().forward(images)[:, :, 4].transpose(1, 2)


def stages(*widths: int) -> list[nn.Module]:
    return [Conv2dNormActivation(before, after, stride=2) for before, after in zip((3, *widths), widths)]


def rcnn(name: str) -> nn.Module:
    backbone = nn.Sequential(*stages(8, 16, 16), BasicBlock(16, 16))
    backbone.out_channels = 16
    pool = MultiScaleRoIAlign(["0"], 5, 2)
    head = Conv2dNormActivation(16, 16, norm_layer=None)
    common = {
        "min_size": NETS[name][0],
        "max_size": NETS[name][0],
        "rpn_anchor_generator": rpn.AnchorGenerator(((10, 18, 34),), ((1.0,),)),
        "rpn_post_nms_top_n_train": 64,
        "rpn_post_nms_top_n_test": 30,
        "box_roi_pool": pool,
        "box_head": faster_rcnn.TwoMLPHead(400, 64),
        "box_predictor": faster_rcnn.FastRCNNPredictor(64, 4),
        "box_batch_size_per_image": 32,
        "box_positive_fraction": 0.5,
    }
    if name == "mask-rcnn":
        predictor = mask_rcnn.MaskRCNNPredictor(16, 16, 4)
        return mask_rcnn.MaskRCNN(backbone, mask_roi_pool=pool, mask_head=head, mask_predictor=predictor, **common)
    predictor = keypoint_rcnn.KeypointRCNNPredictor(16, 4)
    return keypoint_rcnn.KeypointRCNN(
        backbone, keypoint_roi_pool=pool, keypoint_head=head, keypoint_predictor=predictor, **common
    )


def build(name: str) -> nn.Module:
    if name.endswith("rcnn"):
        return rcnn(name)
    if name == "lraspp":
        layers = nn.Sequential(*stages(16, 16), BasicBlock(16, 16), Conv2dNormActivation(16, 32, stride=2), BasicBlock(32, 32))
        return LRASPP(IntermediateLayerGetter(layers, {"2": "low", "4": "high"}), 16, 32, 4, 32)
    if name == "ctc":
        return Reader(*stages(8, 16, 32), nn.Conv2d(32, 4, 1))
    features = [*stages(8, 16, 32), nn.AdaptiveAvgPool2d(1), nn.Flatten()]
    if name == "sigmoid":
        return nn.Sequential(*features, nn.Linear(32, 1), nn.Sigmoid())
    return HalfEnds(*features, nn.Linear(32, 4))


def objects(rows: Tensor, side: int) -> dict[str, Tensor]:
    return {
        "boxes": box_convert(rows[:, 1:] * side, "cxcywh", "xyxy"),
        "labels": rows[:, 0].long() + 1,
        "masks": ellipses(rows, side).byte(),
        "keypoints": key_points(rows, side),
    }


def train(job: Job) -> None:
    name = job.out.name
    side, steps, outputs = NETS[name]
    net = build(name)

    def loss() -> Tensor:
        if name.endswith("rcnn"):
            images, targets = job.batch(side, 2)
            return sum(net(images, [objects(rows, side) for rows in targets]).values())
        images, targets = job.batch(side)
        output = net(images)
        if name == "lraspp":
            return pixel_loss(output["out"], targets)
        if name == "sigmoid":
            return nn.functional.binary_cross_entropy(output[:, 0], findings(targets)[:, 1])
        if name == "ctc":
            return nn.functional.cross_entropy(output.mT, torch.stack([class_map(rows, side)[32, ::8] for rows in targets]))
        return nn.functional.cross_entropy(output.float(), findings(targets).sum(1).long())

    job.fit(net, loss, steps)
    if name == "sigmoid":
        centre(net[-2], net[:-1](job.batch(side, 100)[0]))
    torch.save(net.state_dict(), job.out.with_suffix(".pt"))
    image = job.batch(side, 1)[0].contiguous()
    torch.onnx.export(
        net,
        (image.half() if name == "float16" else image,),
        job.out.with_suffix(".onnx"),
        input_names=["images"],
        output_names=outputs,
        dynamic_axes={output: {0: "objects"} for output in outputs if name.endswith("rcnn")},
        opset_version=17,
        dynamo=False,
    )
