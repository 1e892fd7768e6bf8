"""Small photographs of nothing, and tiny models of each kind whose answers depend on them."""

from pathlib import Path

import numpy as np
import onnx
import safetensors.torch
import timm
import torch
import transformers
from PIL import Image
from torchvision.ops import batched_nms, box_convert

CLASSES = ["blue", "green", "red"]


def photos(folder, count):
    """Of several sizes, with a tint for the class. Some are turned by their metadata."""
    random = np.random.default_rng(0)
    for number in range(count):
        colours = random.integers(0, 180, (5, 5, 3)) + 70 * (np.arange(3) == 2 - number % 3)
        image = Image.fromarray(colours.astype(np.uint8)).resize((90 + number % 7, 70), Image.BICUBIC)
        exif = Image.Exif()
        exif[0x0112] = 3 if number % 10 else 1
        Path(folder, CLASSES[number % 3]).mkdir(parents=True, exist_ok=True)
        image.save(Path(folder, CLASSES[number % 3], f"{number}.jpg"), quality=92, exif=exif)


def classifier(folder, photos):
    """Trained, with its outputs in another order than the folders."""
    torch.manual_seed(0)
    names = ["Green", "red", "blue"]
    module = timm.create_model("test_efficientnet", num_classes=3, pretrained_cfg_overlay={"input_size": (3, 32, 32), "crop_pct": 0.875})
    prepare = timm.data.create_transform(**timm.data.resolve_model_data_config(module))
    files = sorted(Path(photos).glob("*/*"))
    pictures = torch.stack([prepare(Image.open(file)) for file in files])
    labels = torch.tensor([(CLASSES.index(file.parent.name) + 2) % 3 for file in files])
    optimiser = torch.optim.Adam(module.parameters(), 0.003)
    for _ in range(60):
        optimiser.zero_grad()
        torch.nn.functional.cross_entropy(module(pictures), labels).backward()
        optimiser.step()
    timm.models._hub.save_for_hf(module, folder, model_config={"label_names": names}, safe_serialization=True)
    return module.eval()


def cache_mobilenet(photos, monkeypatch):
    """Puts weights that see colours into the Hub's cache, in place of the pretrained ones. Returns their net, and some inputs."""
    net = timm.create_model("mobilenetv4_conv_small", bn_momentum=1.0)
    pictures = np.stack([Image.open(file).resize((32, 32)) for file in sorted(Path(photos).glob("*/*"), key=lambda file: int(file.stem))[:100]])
    pictures = torch.tensor(pictures).permute(0, 3, 1, 2) / 58 - 2
    with torch.no_grad():
        # Random weights scramble what they see. Far above zero, ReLU passes everything on.
        for part in net.modules():
            if isinstance(part, torch.nn.BatchNorm2d):
                part.bias += 2
        net(pictures)
    cached = Path("hub/models--timm--mobilenetv4_conv_small.e2400_r224_in1k/snapshots/main")
    cached.mkdir(parents=True)
    safetensors.torch.save_file(net.state_dict(), cached / "model.safetensors")
    monkeypatch.setenv("HF_HUB_CACHE", str(Path("hub").absolute()))
    return net.eval(), pictures


def embedder(folder):
    torch.manual_seed(0)
    config = transformers.Dinov2Config(hidden_size=16, num_hidden_layers=1, num_attention_heads=2, image_size=48, patch_size=8, initializer_range=0.2)
    transformers.Dinov2Model(config).save_pretrained(folder)
    transformers.BitImageProcessor(size={"shortest_edge": 39}, crop_size=32).save_pretrained(folder)


def detr(folder):
    torch.manual_seed(0)
    backbone = transformers.ResNetConfig(embedding_size=8, hidden_sizes=[16], depths=[1], out_indices=[1])
    sizes = {f"{part}_{name}": size for part in ["encoder", "decoder"] for name, size in [("layers", 1), ("attention_heads", 2), ("ffn_dim", 16)]}
    config = transformers.DetrConfig(backbone_config=backbone, d_model=16, num_queries=3, init_std=0.3, id2label=dict(enumerate(CLASSES)), **sizes)
    transformers.DetrForObjectDetection(config).save_pretrained(folder)
    transformers.DetrImageProcessor(size={"shortest_edge": 32, "longest_edge": 43}).save_pretrained(folder)


class Detector(torch.nn.Module):
    """Finds strong colours in 32x32 pixels, and answers in the layout of one kind. It is also its own library."""

    def __init__(self, kind):
        super().__init__()
        self.kind = kind

    def anchors(self, pictures):
        """21 anchors: centre, sides and three scores."""
        strides = [8, 16, 32]
        colours = torch.cat([torch.nn.functional.avg_pool2d(pictures, stride).flatten(2) for stride in strides], 2)[0].T
        cells = [[x * step / 3 + 9, y * step + 4, 20, 6] for step in strides for y in range(32 // step) for x in range(32 // step)]
        return torch.tensor(cells) + colours[:, :1], torch.sigmoid(12 * colours - 10.5)

    def objects(self, pictures):
        boxes, scores = self.anchors(pictures)
        scores, labels = scores.max(1)
        return box_convert(boxes, "cxcywh", "xyxy"), labels, scores

    def forward(self, pictures):
        if self.kind == "torchvision":
            boxes, labels, scores = self.objects(pictures[None])
            return boxes[scores > 0.2], labels[scores > 0.2], scores[scores > 0.2]
        if self.kind == "yolo-nms":
            boxes, labels, scores = self.objects(pictures)
            return torch.cat([boxes, scores[:, None], labels[:, None].float()], 1)[None]
        boxes, scores = self.anchors(pictures)
        if self.kind == "yolo":
            return torch.cat([boxes, scores], 1).T[None]
        return torch.cat([boxes, torch.full((21, 1), 0.5), 2 * scores], 1).repeat(3, 1)[None]

    def save(self, file):
        torch.onnx.export(self, (torch.rand(*[1] * (self.kind != "torchvision"), 3, 32, 32),), file, dynamo=False)
        model = onnx.load(file)
        onnx.helper.set_model_props(model, {"names": str(dict(enumerate(CLASSES[::-1]))), "task": "detect", "imgsz": "[32, 32]"})
        onnx.save(model, file)

    def prepare(self, image):
        height = round(32 * image.height / image.width)
        canvas = Image.new("RGB", (32, 32), (114, 114, 114))
        canvas.paste(image.resize((32, height), Image.BILINEAR), (0, round((32 - height) / 2 - 0.1)))
        return torch.tensor(np.array(canvas)).permute(2, 0, 1) / 255

    def run(self, values):
        boxes, labels, scores = self.objects(values[None])
        kept = batched_nms(boxes, scores, labels, {"yolo": 0.7, "yolov5": 0.45}.get(self.kind, 1.0))
        kept = kept[scores[kept] >= 0.25]
        return [CLASSES[2 - label] for label in labels[kept]], boxes[kept]
