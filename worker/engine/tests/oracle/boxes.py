"""Writes ../golden/boxes.json: what torchvision's box coder, nms and roi_align make of random boxes."""

import json
from pathlib import Path

import torch
from torchvision.models.detection._utils import BoxCoder
from torchvision.ops import nms, roi_align

torch.manual_seed(0)
corners = torch.rand(20, 2) * 0.5
boxes = torch.cat([corners, corners + 0.1 + 0.4 * torch.rand(20, 2)], 1)
# Samples of the first two boxes fall outside the outermost positions.
boxes[0], boxes[1] = torch.tensor([0.0, 0.0, 0.3, 0.2]), torch.tensor([0.7, 0.8, 1.0, 1.0])
features = torch.arange(2 * 2 * 5 * 7.0).sin().view(2, 2, 5, 7)
scaled = boxes * torch.tensor([7, 5, 7, 5])
aligned = roi_align(features, [scaled[:2], scaled[2:4]], 3, sampling_ratio=2, aligned=True)
golden = {
    "boxes": boxes,
    "offsets": BoxCoder((10, 10, 5, 5)).encode_single(boxes[1:], boxes[:-1]),
    "kept": nms(boxes, -torch.arange(20.0), 0.3),
    "aligned": aligned.permute(0, 2, 3, 1).flatten(),
}
text = json.dumps({name: values.tolist() for name, values in golden.items()}, separators=(",", ":"))
(Path(__file__).parent.parent / "golden/boxes.json").write_text(text + "\n")
