"""`imgcalc predict`: its tables against the models' own libraries, with students, and from columns."""

import csv
import json
import shutil
from pathlib import Path

import imgcalc
import numpy as np
import pandas
import pytest
import tiny
import torch
from PIL import Image, ImageOps
from test_faster import MODEL, Wasteful, served
from test_kinds import PLAIN, export
from test_models import COMMAND, ask, run
from test_students import search
from torch.nn.functional import avg_pool2d


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    torch.manual_seed(0)


def lines(file):
    return [json.loads(line) for line in Path(file).read_text().splitlines()]


def upright(name):
    return ImageOps.exif_transpose(Image.open(Path("photos", name)))


def tensor(name):
    return torch.tensor(np.array(upright(name).resize((32, 32), Image.BILINEAR))).permute(2, 0, 1)[None] / 255


def save(module):
    torch.onnx.export(module, (torch.zeros(2, 3, 32, 32),), "model.onnx", input_names=["x"], dynamic_axes={"x": {0: "n"}}, dynamo=False)


def test_a_classifier_s_table_has_its_answers_and_the_reasons_of_bad_files():
    tiny.photos("photos", 30)
    whole = Path("photos/red/2.jpg").read_bytes()
    Path("photos/cut.jpg").write_bytes(whole[: len(whole) - 300])
    Path("photos/text.png").write_text("hello")
    Path("photos/notes.txt").write_text("hello")
    module = Wasteful(4)
    save(module)
    options = {"model_classes": tiny.CLASSES, "resize": "stretch", "filter": "bilinear", "mean": 0, "std": (1, 1, 1), "program": COMMAND[0]}
    summary = imgcalc.predict(Path("photos"), model="model.onnx", out="t.csv", **options)
    table = pandas.read_csv("t.csv", index_col="file")
    assert list(table[table.error.notna()].index) == ["cut.jpg", "text.png"] and table.loc["cut.jpg"].drop("error").isna().all()
    good = table[table.error.isna()]
    expected = torch.cat([module(tensor(name)) for name in good.index]).softmax(1).detach()
    assert list(good["class"]) == [tiny.CLASSES[at] for at in expected.argmax(1)] and set(good.step) == {"model"}
    np.testing.assert_allclose(good.confidence, expected.max(1).values, atol=1e-5)
    assert (summary["rows"], summary["errors"], summary["passed_over"], summary["classes"]) == (32, 2, 1, dict(good["class"].value_counts()))
    assert "looked at 0" in run(f"predict photos {MODEL} --out t.csv").stdout
    with pytest.raises(imgcalc.PredictError, match="other preprocessing"):
        imgcalc.predict("photos", model="model.onnx", out="t.csv", **options | {"filter": "bicubic"})
    assert "COCO" in run(f"predict photos {MODEL} --out t.json", fails=True).stderr
    assert "need at least" in ask(f"predict photos/red/2.jpg {MODEL} --out one.jsonl --faster")["faster"]["no_students"]
    assert [(row["file"], row["class"]) for row in lines("one.jsonl")] == [("2.jpg", good["class"]["red/2.jpg"])]


def test_every_kind_of_answer_has_its_columns():
    tiny.photos("photos", 6)

    def rows(function, outputs, options):
        export(function, outputs)
        out = f"{outputs[0]}.jsonl"
        run(f"predict photos {PLAIN} {options} --out {out}")
        return [(row, function(tensor(row["file"]))[0]) for row in lines(out)]

    for row, scores in rows(lambda x: 30 * x.mean((2, 3)) - 14, ["tags"], "--kind labels --scores logits --model-classes r,g,b"):
        assert [label["class"] for label in row["labels"]] == [name for name, score in zip("rgb", scores, strict=True) if score >= 0]
    for row, vector in rows(lambda x: avg_pool2d(x, 8).flatten(1), ["vector"], "--kind embedder"):
        np.testing.assert_allclose(row["embedding"], vector, atol=1e-5)
    for row, scores in rows(lambda x: avg_pool2d(x, 2), ["regions"], "--kind segmenter"):
        found = np.full(row["width"] * row["height"], -1)
        for region in row["regions"]:
            for start, length in np.reshape(region["runs"], (-1, 2)):
                found[start : start + length] = int(region["class"])
        assert found.tolist() == scores.argmax(0).flatten().tolist()


def test_coco_results_have_a_detector_s_boxes_in_pixels_and_a_table_beside_them():
    tiny.photos("photos", 24)
    Path("photos/99.jpg").write_text("hello")
    detector = tiny.Detector("yolo")
    detector.save("model.onnx")
    run("predict photos --model model.onnx --filter bilinear --out boxes.json")
    results = json.loads(Path("boxes.json").read_text())
    rows = list(csv.DictReader(Path("boxes.images.csv").read_text().splitlines()))
    assert rows[0]["error"] and not rows[0]["objects"] and len(rows) == 25 and results
    for row in rows[1:]:
        image = upright(row["file"])
        names, boxes = detector.run(detector.prepare(image))
        height = round(32 * image.height / image.width)
        top = round((32 - height) / 2 - 0.1)
        boxes = ((boxes - torch.tensor([0, top] * 2)) / torch.tensor([32, height] * 2)).clamp(0, 1) * torch.tensor(image.size * 2)
        seen = [(name, box) for name, box in zip(names, boxes.tolist(), strict=True) if box[3] > box[1]]
        own = [one for one in results if one["image_id"] == int(Path(row["file"]).stem)]
        assert [one["class"] for one in json.loads(row["objects"])] == [tiny.CLASSES[2 - one["category_id"]] for one in own] == [name for name, _ in seen]
        for one, (_, (left, top, right, bottom)) in zip(own, seen, strict=True):
            assert one["bbox"] == pytest.approx([left, top, right - left, bottom - top], abs=0.05)


def test_faster_learns_from_the_folder_and_the_full_table_confirms_its_bound():
    tiny.photos("photos", 2400)
    save(Wasteful(320))
    Path("photos/bad.jpg").write_text("hello")
    line = f"predict photos {MODEL} --out t.jsonl --faster --lose 15% --protect red"
    summary = ask(line)
    (proof,) = summary["faster"]["proofs"]
    rows = [row for row in lines("t.jsonl") if not row["error"]]
    module = Wasteful(1)
    before = np.array([tiny.CLASSES[module(tensor(row["file"])).argmax()] for row in rows])
    after = np.array([row["class"] for row in rows])
    by_student = np.array([row["step"] != "model" for row in rows])
    assert len(rows) == 2400 and by_student.sum() > 600 and np.mean(before != after) <= 0.15
    assert np.mean(after[before == "red"] == "red") >= 0.8 and np.mean((before != after)[~by_student]) < 0.01
    assert proof["classes"]["proofs"][1]["of"] == {"class": "red"}
    shutil.copy("photos/red/2.jpg", "photos/new.jpg")
    text = " ".join(run(line).stdout.split())
    assert "looked at 1 " in text and "With 95 % certainty, at most 15 %" in text and "With all set-up" in text


def test_students_read_columns_and_give_the_table_of_the_files():
    tiny.photos("photos", 300)
    save(Wasteful())
    search(f"{MODEL} --student none --lose 20% --protect none", "plain = [[8, 8]]\nepochs = 24")
    by_host = served(lambda host: ask(f"classify --host 127.0.0.1:{host._place[1]} photos"))
    assert "Keep the source" in run("convert photos --like photos-model --out columns").stdout
    shutil.copy("photos/blue/0.jpg", "photos/red/2.jpg")
    files = ask("predict photos --model photos-model.onnx --out files.jsonl")
    columns = ask("predict columns --model photos-model.onnx --out columns.jsonl")
    assert (files["from_columns"], columns["from_columns"]) == (0, 299) and columns["bytes_read"] < 0.7 * files["bytes_read"]
    for one, other in zip(lines("files.jsonl"), lines("columns.jsonl"), strict=True):
        assert one == other | {"confidence": pytest.approx(other["confidence"], abs=1e-5)}
    answers = {f"photos/{row['file']}": row for row in lines("files.jsonl") if row["step"] != "model" and row["file"] != "red/2.jpg"}
    assert len(by_host) == 300 and len(answers) > 100 and all(answers.get(one["file"], one)["class"] == one["class"] for one in by_host)
    assert "not the columns" in run(f"predict photos --columns columns {MODEL} --out plain.csv").stderr
    assert "not the columns" not in run(f"predict photos --columns columns {MODEL} --faster --out other.csv").stderr
