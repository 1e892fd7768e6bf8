"""`imgcalc find --faster` with recorded times, in which the model is so slow that any student pays."""

import csv
import json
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

pytestmark = pytest.mark.usefixtures("recorded_times")


class OneSpot(torch.nn.Module):
    """Looks only at one spot, so it is sometimes wrong."""

    def __init__(self, spot=3):
        super().__init__()
        self.spot = spot

    def forward(self, pictures):
        return 30 * pictures[:, :, 10 : 10 + self.spot, 5 : 5 + self.spot].mean((2, 3)).flip(1) - 15


@pytest.fixture(autouse=True)
def _with_photos(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    tiny.photos("photos/train", 240)
    for file in sorted(Path("photos/train").glob("*/*"))[::3]:
        Path("photos/test", file.parent.name).mkdir(parents=True, exist_ok=True)
        file.rename(Path("photos/test", file.parent.name, file.name))
    for nth, file in enumerate(sorted(Path("photos").glob("*/*/*"))[::5]):
        image = ImageOps.exif_transpose(Image.open(file))
        kind, options = [("JPEG", {"progressive": True}), ("PNG", {}), ("JPEG", {"subsampling": 0})][nth % 3]
        image.resize((60 + 9 * nth, 200 - nth)).save(file, kind, **options)
    torch.manual_seed(0)
    torch.onnx.export(OneSpot(), (torch.zeros(2, 3, 32, 32),), "model.onnx", input_names=["x"], dynamic_axes={"x": {0: "n"}}, dynamo=False)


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


def assert_columns_give_the_table_of_the_files():
    by_host = served(lambda host: ask(f"classify --host 127.0.0.1:{host._place[1]} photos"))
    assert "Keep the source" in run("convert photos --like photos-model --out columns").stdout
    changed, other, *_ = unseen()
    changed.write_bytes(other.read_bytes())
    files, columns = (ask(f"predict {source} --model photos-model.onnx --out {source}.jsonl") for source in ["photos", "columns"])
    assert (files["from_columns"], columns["from_columns"]) == (0, 239) and columns["bytes_read"] < files["bytes_read"]
    of_files, of_columns = ([json.loads(line) for line in Path(f"{source}.jsonl").read_text().splitlines()] for source in ["photos", "columns"])
    assert of_files == [row | {"confidence": pytest.approx(row["confidence"], abs=1e-5)} for row in of_columns]
    sure = {Path("photos", row["file"]): row["class"] for row in of_files if row["step"] != "model"}
    assert len(by_host) == 240 and len(sure) > 60
    assert all(sure.get(Path(one["file"]), one["class"]) == one["class"] for one in by_host if Path(one["file"]) != changed)
    assert "not the columns" in run(f"predict photos --columns columns {MODEL} --out plain.csv").stderr
    assert "not the columns" not in run(f"predict photos --columns columns {MODEL} --faster --out other.csv").stderr
    assert "students are unsure" in run("predict columns --no-listing --model photos-model.onnx --out alone.csv", fails=True).stderr
    for file in Path("photos").rglob("*.*"):
        file.touch()
    assert "240 images were read from their files" in run("predict columns --model photos-model.onnx --out copied.csv").stderr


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
    assert second["faster"]["students"] == first["faster"]["students"]
    best = second["faster"]["best"]
    measured = second["faster"]["measured"]
    assert (measured["batch"], measured["on_source"]["speedup"]) == (32, best["on_source"]["speedup"])
    assert "with 32 images at once" in second["lead"]["headline"] and "For single images" in second["lead"]["headline"]
    written = run("deploy photos-model --drop-in fast.onnx")
    assert "no audit" in written.stderr and "as fast for single images" in written.stdout
    before, dropped_in = (np.array(tiny.CLASSES)[logits(model).argmax(1)] for model in ["model.onnx", "fast.onnx"])
    after = np.array([one.name for one in served(lambda host: host.classify(unseen()))])
    truth = [file.parent.name for file in unseen()]
    assert best["chain"]["keeps"] == [4]
    assert best["on_source"]["changed"] == pytest.approx(np.mean(before != after))
    assert best["on_source"]["loss"] == pytest.approx(np.mean(before == truth) - np.mean(after == truth))
    predictor = imgcalc.Predictor("photos-model.onnx", audit=0)
    assert [one.name for one in predictor.predict(map(Image.open, unseen()))] == list(dropped_in)
    answers = predictor.predict(unseen())
    assert [one.name for one in answers] == list(after)
    assert best["steps"][0]["answers"] == pytest.approx(np.mean([one.step == "keep-4" for one in answers]))

    # Both kinds of file hold the same coefficients, a progressive one bit by bit.
    for name, options in [("plain", {}), ("progressive", {"progressive": True}), ("restarts", {"restart_marker_rows": 1})]:
        for nth, file in enumerate(unseen()[:20]):
            Image.open(file).convert("L" if nth % 4 == 0 else "RGB").save(f"{name}-{nth}.jpg", quality=90, **options)
    plain, *others = (predictor.predict(sorted(Path().glob(f"{name}-*.jpg"))) for name in ["plain", "progressive", "restarts"])
    assert others == [plain, plain] and any(one.step == "keep-4" for one in plain)
    assert_columns_give_the_table_of_the_files()


class Quantised(torch.nn.Module):
    def forward(self, pictures):
        scores = 12 * pictures.mean((2, 3))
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
    assert best["on_source"]["changed"] == pytest.approx(np.mean(before.argmax(1) != after.argmax(1)), abs=0.04)
    answers = served(lambda host: host.classify([np.asarray(ImageOps.exif_transpose(Image.open(file))) for file in unseen()]))
    assert [one.name for one in answers] == [names[best] for best in after.argmax(1)]
    assert [256 * one.confidence for one in answers] == pytest.approx(after.max(1).tolist(), abs=1.5)


def test_a_wrong_order_of_classes_gets_a_warning():
    spec = spec_with_one_student("", MODEL.replace("blue,green,red", "green,red,blue"), epochs=2)
    assert any("order of its outputs" in warning for warning in ask(f"build {spec}")["lead"]["warnings"])


def test_students_give_several_labels():
    best = ask(f"build {spec_with_one_student('--kind labels --scores logits')}")["faster"]["best"]
    run("deploy photos-model --drop-in fast.onnx")
    before, after = logits("model.onnx"), logits("fast.onnx")
    assert best["steps"][0]["answers"] == pytest.approx(np.mean(np.abs(before - after).max(1) > 1e-3), abs=0.07)
    assert best["on_source"]["changed"] == pytest.approx(np.mean(((before > 0) != (after > 0)).any(1)), abs=0.07)
    answers = served(lambda host: host.label([np.asarray(ImageOps.exif_transpose(Image.open(file))) for file in unseen()]))
    assert sum(set(one.labels) != set(np.array(tiny.CLASSES)[own > 0]) for one, own in zip(answers, after, strict=True)) <= 1


class Places(torch.nn.Module):
    """A detector with a box in each quarter that is mostly red. It may have been traced for two images, and leave the others empty."""

    def __init__(self, is_traced):
        super().__init__()
        self.is_traced = is_traced

    def forward(self, pictures):
        scores = torch.sigmoid(9 * torch.nn.functional.avg_pool2d(pictures[:, :1], 16).flatten(1) - 6)
        corners = torch.tensor([[x, y, x + 16.0, y + 16.0] for y in (0, 16) for x in (0, 16)])
        rows = torch.cat([corners + 0 * scores[..., None], scores[..., None], 0 * scores[..., None]], 2)
        return torch.cat([rows[:2], 0 * rows[2:]]) if self.is_traced else rows


@pytest.mark.parametrize("is_traced", [False, True])
def test_a_detector_reads_large_photos_at_a_smaller_scale_and_in_batches_if_its_file_allows_it(is_traced, recorded_times):
    recorded_times(decoding_us=3000, scaled_decoding_us=600, model_us=100)
    files = unseen()
    Path("large").mkdir()
    for file in files:
        Image.open(file).resize((800, 600)).save(Path("large", file.name))
    torch.onnx.export(Places(is_traced), (torch.zeros(3, 3, 32, 32),), "model.onnx", input_names=["x"], dynamic_axes={"x": {0: "n"}}, dynamo=False)
    options = "--model model.onnx --kind yolo-nms --model-classes red --filter bilinear --lose 20% --protect none --batch 8 --student none --spec-only"
    spec = Path(run(f"find large --faster {options}").stdout.strip())
    spec.write_text(spec.read_text().replace("[faster]", "[faster]\nplain = []\nint8 = false"))
    found = ask(f"build {spec}")["faster"]
    assert ([step["name"] for step in found["best"]["steps"]], found["measured"]["batch"]) == (["your model, with scaled decoding"], 8)
    assert "scaled decoding" in run("deploy large-model --drop-in fast.onnx", fails=True).stderr
    run("deploy large-model")
    predictor = imgcalc.Predictor("large-model.onnx")
    files = sorted(Path("large").iterdir())
    scaled = predictor.predict(files)
    whole = [predictor.predict([Image.open(file)])[0] for file in files]
    pairs = [(own, other) for one, two in zip(scaled, whole, strict=True) for own in one.objects for other in two.objects if own.box == other.box]
    assert len(pairs) >= 0.9 * sum(len(one.objects) for one in whole) > 10
    assert 0 < max(abs(own.confidence - other.confidence) for own, other in pairs) < 0.02
