"""Labels, numbers, regions, text and objects: each image's loss, and the host's answer, against plain PyTorch."""

import itertools
import json
from pathlib import Path

import numpy as np
import onnx
import pytest
import tiny
import torch
from PIL import Image
from test_models import ask, host, listing, one_format, run, upright
from torch.nn.functional import avg_pool2d

PLAIN = "--model net.onnx --resize stretch --filter bilinear --mean 0 --std 1"


class Net(torch.nn.Module):
    def __init__(self, function):
        super().__init__()
        self.function = function

    def forward(self, pictures):
        return self.function(pictures.float())


def export(function, outputs, dtype=torch.float32, **metadata):
    torch.onnx.export(Net(function), (torch.zeros(1, 3, 32, 32, dtype=dtype),), "net.onnx", output_names=outputs, dynamo=False)
    model = onnx.load("net.onnx")
    onnx.helper.set_model_props(model, metadata)
    onnx.save(model, "net.onnx")


@pytest.fixture(autouse=True)
def _with_photos(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    tiny.photos("photos", 25)


def inputs(answer):
    """Each tested image, with the model's input before and after."""
    run(f"deploy {answer['build']}")
    lines = {}
    exec(answer["lead"]["code"], lines)  # noqa: S102
    for image in listing(answer)["images"]:
        before = torch.tensor(np.array(upright(image["name"]).resize((32, 32), Image.BILINEAR))).permute(2, 0, 1) / 255
        lines["write"](Path("photos", image["name"]), "stored")
        yield image, before[None], torch.from_numpy(lines["read"]("stored"))[None]


def region_loss(before, after):
    before, after = np.array(before), np.array(after)
    return 1 - np.mean([((before == one) & (after == one)).sum() / ((before == one) | (after == one)).sum() for one in np.union1d(before, after)])


def assert_class_loss(reported, masks):
    """`masks` show where each image has the class, before and after."""
    percents = [np.ceil(100 * int((before & ~after).sum()) / int(before.sum())) for before, after in masks if before.any()]
    assert (reported["images"], reported["lost"]) == (len(percents), pytest.approx(sum(percents) / 100))


def differs(before, after):
    return before != after


def decoded(scores):
    return "".join(" ab"[one] for one, _ in itertools.groupby(scores[0].argmax(1).tolist()) if one)


# For each kind: the net, its output, the options, the host's field, the answer from the output, and the loss from two answers.
KINDS = {
    "labels": (
        lambda x: torch.sigmoid(9 * x[:, :, 9, 9] - 4.1),
        "probs",
        "--model-classes r,g,b",
        "labels",
        lambda y: [name for name, share in zip("rgb", y[0], strict=True) if share >= 0.5],
        differs,
    ),
    "numbers": (lambda x: x[:, 0, 9:11, 9], "y", "--tolerance 0.03", "values", lambda y: y[0].tolist(), lambda a, b: np.abs(np.subtract(a, b)).max() > 0.03),
    "segmenter": (lambda x: x[:, :, ::2, ::2], "logits", "", "map", lambda y: y[0].argmax(0).tolist(), region_loss),
    "text": (lambda x: x[:, :, 9, ::11].transpose(1, 2), "y", "--blank first --model-classes a,b", "text", decoded, differs),
}


@pytest.mark.parametrize("kind", KINDS)
def test_each_kind_loses_and_is_served_what_it_answers(kind):
    function, output, options, field, read, loss = KINDS[kind]
    dtype = torch.float16 if kind == "labels" else torch.float32
    export(function, [output], dtype)
    answer = one_format(f"{PLAIN} {options}", kind)
    assert answer["model"]["kind"] == kind
    pairs = [(image, *(read(function(side.to(dtype).float())) for side in sides)) for image, *sides in inputs(answer)]
    losses = [float(loss(before, after)) for _, before, after in pairs]
    assert [image["loss"] for image, *_ in pairs] == pytest.approx(losses, abs=1e-6)
    assert 0 < np.mean(losses) == pytest.approx(-answer["difference"], abs=1e-6)
    assert np.mean(losses) < -answer["difference_low"] < np.mean(losses) + 0.25
    if kind == "segmenter":
        worst = answer["classes"]["worst"]
        masks = [[np.array(side) == int(worst["of"]["class"]) for side in sides] for _, *sides in pairs]
        assert_class_loss(worst, masks)
    with host(answer) as post:
        assert not any(loss(post(image["name"])[field], after) for image, _, after in pairs)
    assert {"segmenter": "<path transform", "numbers": "<b>value "}.get(kind, " → ") in Path(f"data/reports/{answer['build']}.html").read_text()


def queries(pictures):
    """Sixteen boxes side by side, as RT-DETR lists them. Red gives their scores."""
    boxes = torch.tensor([[[(x + 0.5) / 4, (y + 0.5) / 4, 0.2, 0.2] for y in range(4) for x in range(4)]])
    scores = avg_pool2d(pictures[:, :1], 8).reshape(1, 16, 1)
    return torch.cat([boxes, scores, 0 * scores], 2)


RTDETR = {"task": "detect", "imgsz": "[32, 32]", "names": "{0: 'cell'}", "head": "RTDETRDecoder"}


def test_rt_detr_is_judged_by_its_objects_or_by_map():
    export(queries, ["output0"], **RTDETR)
    answer = one_format("--model net.onnx --filter bilinear --threshold 0.45 --loss objects", "objects")
    assert (answer["model"]["kind"], answer["model"]["resize"]) == ("rtdetr", "stretch:bilinear") and answer["difference"] < 0
    masks = []
    for image, *sides in inputs(answer):
        before, after = (queries(side)[0, :, 4] >= 0.45 for side in sides)
        assert image["loss"] == pytest.approx(float((before ^ after).sum() / (before | after).sum().clamp(min=1)))
        masks.append((before, after))
    assert_class_loss(answer["classes"]["proofs"][0], masks)
    assert 'class="changed"' in Path(f"data/reports/{answer['build']}.html").read_text()

    # The truth is what it finds in the originals, so their mAP is 1.
    coco = {"images": [], "annotations": [], "categories": [{"id": 1, "name": "cell"}]}
    for number, name in enumerate(str(file.relative_to("photos")) for file in Path("photos").glob("*/*")):
        image = upright(name)
        coco["images"].append({"id": number, "file_name": name, "width": image.width, "height": image.height})
        rows = queries(torch.tensor(np.array(image.resize((32, 32), Image.BILINEAR))).permute(2, 0, 1)[None] / 255)[0]
        for x, y, *_ in rows[rows[:, 4] > 0.45].tolist():
            box = [(x - 0.1) * image.width, (y - 0.1) * image.height, 0.2 * image.width, 0.2 * image.height]
            coco["annotations"].append({"id": len(coco["annotations"]), "image_id": number, "category_id": 1, "bbox": box})
    Path("photos/boxes.json").write_text(json.dumps(coco))
    answer = one_format("--model net.onnx --filter bilinear --loss map", "map")
    assert (answer["measure"], answer["reference"]["accuracy"]) == ("mAP@50", 1) and -0.05 < answer["difference"] < 0


def test_what_a_model_says_and_gives_is_not_overruled():
    def added(options=""):
        return ask(f"nets add net.onnx {options}")

    def refusal(options=""):
        return run(f"nets add net.onnx {options}", fails=True).stderr

    export(lambda x: 9 * x[:, 0, 0, :1] - 4, ["y"])
    assert added("--kind classifier")["model"]["rules"]["scores"] == "logits"
    assert "--tolerance" in refusal("--kind numbers") and "--kind" not in refusal("--kind segmenter")
    export(lambda x: (torch.sigmoid(x[:, :, 0, 0]), x), ["y", "heat"])
    assert added()["unread"] == ["heat"] and "comes from a sigmoid" in refusal("--kind classifier")
    export(queries, ["output0"])
    assert "boxes must be in pixels" in refusal("--kind yolo-nms")
    export(queries, ["output0"], **RTDETR | {"head": "Other"})
    assert 'its head is "Other"' in refusal()
