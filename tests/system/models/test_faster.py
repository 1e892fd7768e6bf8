"""`imgcalc find --faster` with a model that spends nearly all its time on nothing, so that any student pays."""

import csv
import re
import subprocess
from pathlib import Path

import imgcalc
import numpy as np
import onnxruntime
import pytest
import tiny
import torch
from PIL import Image, ImageOps
from test_models import COMMAND, ask, run

FIND = "find photos --faster --student none --lose 20%"
MODEL = "--model model.onnx --model-classes blue,green,red --resize stretch --filter bilinear --mean 0 --std 1"


class Wasteful(torch.nn.Module):
    """Looks only at one spot, so it is sometimes wrong."""

    def __init__(self):
        super().__init__()
        self.ballast = torch.nn.Sequential(torch.nn.Conv2d(3, 96, 1), torch.nn.ReLU(), torch.nn.Conv2d(96, 96, 5, padding=2))

    def forward(self, pictures):
        return 30 * pictures[:, :, 10:13, 5:8].mean((2, 3)).flip(1) - 15 + 1e-3 * self.ballast(pictures).mean((2, 3))[:, :3]


@pytest.fixture(autouse=True)
def _with_photos(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    tiny.photos("photos/train", 240)
    for file in sorted(Path("photos/train").glob("*/*"))[::3]:
        Path("photos/test", file.parent.name).mkdir(parents=True, exist_ok=True)
        file.rename(Path("photos/test", file.parent.name, file.name))
    torch.manual_seed(0)
    torch.onnx.export(Wasteful(), (torch.zeros(2, 3, 32, 32),), "model.onnx", input_names=["x"], dynamic_axes={"x": {0: "n"}}, dynamo=False)


def spec_with_one_student(options, model=MODEL, epochs=24):
    spec = Path(run(f"{FIND} {model} {options} --spec-only").stdout.strip())
    spec.write_text(spec.read_text().replace("[faster]", f"[faster]\nplain = [[8, 8]]\nepochs = {epochs}\nint8 = false"))
    return spec


def unseen():
    return sorted(Path("photos/test").glob("*/*"))


def logits(model, size=(32, 32)):
    pictures = np.stack([ImageOps.exif_transpose(Image.open(file)).resize(size, Image.BILINEAR) for file in unseen()])
    return onnxruntime.InferenceSession(model).run(None, {"x": np.float32(pictures.transpose(0, 3, 1, 2)) / 255})[-1]


def served(use):
    run("deploy photos-model")
    command = [COMMAND[0], "host", "photos-model.onnx", "--listen", "127.0.0.1:0", "--audit", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            return use(imgcalc.Host(next(found[0] for line in process.stdout if (found := re.search(r"127\.0\.0\.1:\d+", line)))))
        finally:
            process.kill()


def test_a_few_labels_prove_the_accuracy_that_the_drop_in_file_and_the_host_have():
    spec = spec_with_one_student("--no-labels")
    assert "students" in run(f"plan {spec}").stdout
    first = ask(f"build {spec}")
    assert (first["faster"]["labelled"], first["faster"]["images"], first["faster"]["left_out"]) == (False, 80, [])
    table = Path(first["labels"])
    rows = list(csv.DictReader(table.read_text("utf-8-sig").splitlines()))
    assert 0 < len(rows) < 50
    table.write_text("file,label\n" + "".join(f"{row['file']},{Path(row['file']).parent.name}\n" for row in rows))

    second = ask(f"build {spec}")
    assert second["faster"]["labelled"] and second["labels"] is None
    assert ask(f"status {second['build']}")["device_seconds"] == 0
    best = second["faster"]["best"]
    assert "no audit" in run("deploy photos-model --drop-in fast.onnx").stderr
    before, after = (np.array(tiny.CLASSES)[logits(model).argmax(1)] for model in ["model.onnx", "fast.onnx"])
    truth = [file.parent.name for file in unseen()]
    assert best["chain"]["keeps"] == [4]
    assert best["on_source"]["changed"] == pytest.approx(np.mean(before != after))
    assert best["on_source"]["loss"] == pytest.approx(np.mean(before == truth) - np.mean(after == truth))
    assert (after != [one.name for one in served(lambda host: host.classify(unseen()))]).sum() == 0
    answers = imgcalc.Predictor("photos-model.onnx", audit=0).predict(unseen())
    assert [one.name for one in answers] == list(after)
    assert best["steps"][0]["answers"] == pytest.approx(np.mean([one.step == "keep-4" for one in answers]))


class Quantised(Wasteful):
    def forward(self, pictures):
        scores = 12 * pictures.mean((2, 3)) + 1e-3 * super().forward(pictures)
        return pictures.mean(3).flatten(1), (256 * scores.softmax(1)).round().clamp(max=255).to(torch.uint8)


def test_names_and_quantised_scores_stay_as_they_are_at_a_size_that_no_block_tiles():
    names = ["Pepper,_bell___spot", "Pepper,_bell___healthy", "Potato"]
    Path("names.txt").write_text("\n".join(names), "utf-16")
    named = {"input_names": ["x"], "output_names": ["features", "y"], "dynamic_axes": {"x": {0: "n"}}}
    torch.onnx.export(Quantised(), (torch.zeros(2, 3, 37, 29),), "model.onnx", dynamo=False, **named)
    best = ask(f"build {spec_with_one_student('--no-labels', MODEL.replace('blue,green,red', 'names.txt'))}")["faster"]["best"]
    assert 'cannot give the outputs ["features"]' in run("deploy photos-model --drop-in fast.onnx").stderr
    before, after = (logits(model, (29, 37)) for model in ["model.onnx", "fast.onnx"])
    assert after.dtype == np.uint8 and (before != after).any()
    assert best["on_source"]["changed"] == pytest.approx(np.mean(before.argmax(1) != after.argmax(1)))
    answers = served(lambda host: host.classify(unseen()))
    assert [one.name for one in answers] == [names[best] for best in after.argmax(1)]
    assert [256 * one.confidence for one in answers] == pytest.approx(after.max(1).tolist(), abs=1.5)


def test_a_wrong_order_of_classes_gets_a_warning():
    spec = spec_with_one_student("", MODEL.replace("blue,green,red", "green,red,blue"), epochs=2)
    assert any("order of its outputs" in warning for warning in ask(f"build {spec}")["lead"]["warnings"])


def test_students_give_several_labels():
    best = ask(f"build {spec_with_one_student('--kind labels --scores logits')}")["faster"]["best"]
    run("deploy photos-model --drop-in fast.onnx")
    before, after = logits("model.onnx"), logits("fast.onnx")
    assert best["steps"][0]["answers"] == pytest.approx(np.mean(np.abs(before - after).max(1) > 1e-3), abs=0.02)
    assert best["on_source"]["changed"] == pytest.approx(np.mean(((before > 0) != (after > 0)).any(1)), abs=0.02)
    answers = served(lambda host: host.label(unseen()))
    assert sum(set(one.labels) != set(np.array(tiny.CLASSES)[own > 0]) for one, own in zip(answers, after, strict=True)) <= 1
