"""Checks what `imgcalc find --model` reported, with only the model's own library and the lines that it printed.

    python3 oracle.py MODEL FOLDER ANSWER.json REPORT.answers.json

ANSWER.json is the output of `--json`. For a format, run `imgcalc deploy` in the current folder first.
"""

import json
import sys
import tempfile
from pathlib import Path

import timm
import torch
import transformers
from PIL import Image, ImageOps
from torchvision.ops import box_iou


class Library:
    """A model of timm or transformers. `run` gives a class name, a vector, or the classes and boxes of the objects."""

    def __init__(self, model, found):
        self.kind = found["kind"]
        self.threshold = found["threshold"]
        config = transformers.PreTrainedConfig.get_config_dict(model)[0]
        if "architecture" in config:
            self.module = timm.create_model(("local-dir:" if Path(model).is_dir() else "hf-hub:") + model, pretrained=True).eval()
            self.prepare = timm.data.create_transform(**timm.data.resolve_model_data_config(self.module))
            self.names = config.get("label_names") or timm.data.ImageNetInfo().label_descriptions()
        else:
            self.module = getattr(transformers, config["architectures"][0]).from_pretrained(model, use_kernels=False).eval()
            self.processor = transformers.AutoImageProcessor.from_pretrained(model)
            self.prepare = lambda image: self.processor(image, return_tensors="pt").pixel_values[0]
            self.names = self.module.config.id2label

    def run(self, values):
        output = self.module(values[None])
        if self.kind == "embedder":
            return output.pooler_output[0]
        if self.kind == "classifier":
            return self.names[int(getattr(output, "logits", output).argmax())].split(",")[0]
        found = self.processor.post_process_object_detection(output, threshold=self.threshold)[0]
        order = found["scores"].argsort(descending=True)
        return [self.names[label] for label in found["labels"][order].tolist()], found["boxes"][order]


def lost_and_gained(before, after):
    left = list(range(len(after[0])))
    lost = 0
    for name, overlaps in zip(before[0], box_iou(before[1], after[1]).tolist(), strict=True):
        if same := [other for other in left if after[0][other] == name and overlaps[other] >= 0.5]:
            left.remove(max(same, key=overlaps.__getitem__))
        else:
            lost += 1
    return lost, len(left)


@torch.no_grad()
def check(library, folder, answer, listed):
    """Pairs of what was reported and what the library finds."""
    lines = {}
    exec(answer["lead"].get("code", ""), lines)  # noqa: S102

    def on_original(name):
        return library.run(library.prepare(ImageOps.exif_transpose(Image.open(Path(folder, name))).convert("RGB")))

    gallery = [on_original(name) for name in listed["gallery"]]

    def words(result):
        if gallery:
            return [listed["gallery"][torch.cosine_similarity(torch.stack(gallery).double(), result.double()[None]).argmax()]]
        return [result] if isinstance(result, str) else result[0][:20]

    own = dict.fromkeys(["equal_originals", "changed", "bytes", "objects_lost", "objects_gained"], 0)
    for image in listed["images"]:
        before = on_original(image["name"])
        own["equal_originals"] += sorted(words(before)) == sorted(image["before"])
        if "write" not in lines:
            continue
        with tempfile.NamedTemporaryFile() as file:
            lines["write"](Path(folder, image["name"]), file.name)
            after = library.run(torch.from_numpy(lines["read"](file.name)))
            own["bytes"] += Path(file.name).stat().st_size
        lost, gained = lost_and_gained(before, after) if isinstance(before, tuple) else (0, 0)
        own["objects_lost"] += lost
        own["objects_gained"] += gained
        own["changed"] += lost + gained > 0 if isinstance(before, tuple) else words(before) != words(after)
    effect = next(one for one in answer["model"]["tested"] if one["name"] == listed["stored_as"])
    images = answer["images"]
    reported = effect | {"equal_originals": images, "changed": round(effect["changed"] * images), "bytes": round(effect["bytes"] * images)}
    return {key: (reported[key], value) for key, value in own.items() if "write" in lines or key == "equal_originals"}


if __name__ == "__main__":
    answer, listed = (json.loads(Path(file).read_bytes()) for file in sys.argv[3:5])
    print(listed["stored_as"], json.dumps(check(Library(sys.argv[1], answer["model"]), sys.argv[2], answer, listed)))
