"""`imgcalc predict`: its tables against the models' own libraries, and with students."""

import collections
import csv
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import imgcalc
import numpy as np
import pytest
import tiny
import torch
from PIL import Image, ImageOps
from test_faster import MODEL, OneSpot
from test_kinds import PLAIN, export
from test_models import COMMAND, ask, run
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
    module = OneSpot()
    save(module)
    options = {"model_classes": tiny.CLASSES, "resize": "stretch", "filter": "bilinear", "mean": 0, "std": (1, 1, 1), "program": COMMAND[0]}
    summary = imgcalc.predict(Path("photos"), model="model.onnx", out="t.csv", **options)
    table = {row["file"]: row for row in csv.DictReader(Path("t.csv").read_text().splitlines())}
    good = {name: row["class"] for name, row in table.items() if not row["error"]}
    assert table.keys() - good.keys() == {"cut.jpg", "text.png"} and not any(table["cut.jpg"][name] for name in ["class", "confidence", "step"])
    expected = torch.cat([module(tensor(name)) for name in good]).softmax(1).detach()
    assert list(good.values()) == [tiny.CLASSES[at] for at in expected.argmax(1)]
    np.testing.assert_allclose([float(table[name]["confidence"]) for name in good], expected.max(1).values, atol=1e-5)
    assert (summary["rows"], summary["errors"], summary["passed_over"], summary["steps"]) == (32, 2, 1, {"model": 30})
    assert summary["classes"] == collections.Counter(good.values())
    assert "with 0 from this run" in run(f"predict photos {MODEL} --out t.csv").stdout
    with pytest.raises(imgcalc.PredictError, match="other preprocessing"):
        imgcalc.predict("photos", model="model.onnx", out="t.csv", **options | {"filter": "bicubic"})
    stored = {file: file.read_bytes() for file in Path(".t.csv.imgcalc/models").rglob("*") if file.is_file()}
    save(torch.nn.Sequential(module, torch.nn.Softmax(1)))
    assert "another model" in run(f"predict photos {MODEL} --out t.csv", fails=True).stderr
    assert {file: file.read_bytes() for file in Path(".t.csv.imgcalc/models").rglob("*") if file.is_file()} == stored
    save(module)
    assert "COCO" in run(f"predict photos {MODEL} --out t.json", fails=True).stderr and not Path(".t.json.imgcalc").exists()
    Path("own/.imgcalc").mkdir(parents=True)
    Path("own/.imgcalc/mine").write_text("hello")
    run("predict photos --model absent.onnx --out own", fails=True)
    assert Path("own/.imgcalc/mine").exists()
    assert "need at least" in ask(f"predict photos/red/2.jpg {MODEL} --out one.jsonl --faster")["faster"]["no_students"]
    assert [(row["file"], row["class"]) for row in lines("one.jsonl")] == [("2.jpg", good["red/2.jpg"])]


def test_answers_follow_the_contents_of_images_and_serve_other_tables() -> None:
    tiny.photos("photos", 12)
    save(OneSpot())
    ask(f"predict photos {MODEL} --out t.jsonl")
    before = {row["file"]: row["confidence"] for row in lines("t.jsonl")}
    Path("photos").rename("moved")
    assert ask(f"predict moved {MODEL} --out t.jsonl")["new"] == 0

    shutil.copytree("moved", "copy/sorted", copy_function=shutil.copy)
    low, middle, high = (sorted(before, key=before.__getitem__)[rank] for rank in (0, 1, -1))
    shutil.copy(f"moved/{low}", f"copy/sorted/{high}")
    line = f"predict copy {MODEL} --out t.jsonl"
    assert ask(line)["reused"] == 12 and before[low] < before[middle]
    after = before | {high: before[low]}
    assert {row["file"].removeprefix("sorted/"): row["confidence"] for row in lines("t.jsonl")} == after

    # Blank files of the same length and time would get errors if they were read again.
    for file in Path("copy").glob("*/*/*"):
        stat = file.stat()
        file.write_bytes(bytes(stat.st_size))
        os.utime(file, ns=(stat.st_atime_ns, stat.st_mtime_ns))
    assert ask(f"{line} --threshold {(before[low] + before[middle]) / 2}")["errors"] == 0
    assert {row["file"] for row in lines("t.jsonl") if not row["class"]} == {f"sorted/{low}", f"sorted/{high}"}
    renamed = re.sub(r"--model-classes \S+", "--model-classes a,b,c", MODEL)
    summary = ask(f"predict copy {renamed} --out t.parquet")
    assert summary["steps"] == {"model": 12} and summary["classes"].keys() <= set("abc")


def test_a_place_is_stored_only_on_request() -> None:
    tiny.photos("photos", 3)
    exif = Image.Exif()
    exif.get_ifd(0x8825).update({1: "N", 2: (48.0, 7.0, 30.0), 3: "E", 4: (11.0, 30.0, 0.0)})
    Image.open("photos/red/2.jpg").rotate(5).save("photos/there.jpg", exif=exif)
    save(OneSpot())
    line = f"predict photos {MODEL} --out t.jsonl"
    ask(line)
    # Only the image with a place has to be read again.
    assert ask(f"{line} --exif")["new"] == 1
    assert [row["latitude"] for row in lines("t.jsonl") if row["latitude"]] == [48.125]


def test_a_stopped_run_leaves_a_partial_table_and_a_second_command_waits_and_continues(monkeypatch: pytest.MonkeyPatch) -> None:
    tiny.photos("photos", 6)
    save(OneSpot())
    line = f"predict photos {MODEL} --out t.csv --json"
    run(line)
    finished = Path("t.csv").read_text()
    Image.new("RGB", (32, 32)).save("photos/new.png")
    # This worker crashes the first time, and then never answers.
    worker = os.environ.get("IMGCALC_WORKER") or Path(COMMAND[0]).with_name("imgcalc-worker")
    script = f'#!/bin/sh\n[ "$1" = run-tasks ] || exec "{worker}" "$@"\nmkdir crashed && kill -9 $$\necho stuck >&2\nexec sleep 300\n'
    Path("worker").write_text(script)
    Path("worker").chmod(0o755)

    def start_until(words: str) -> subprocess.Popen[str]:
        process = subprocess.Popen(COMMAND + line.split(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        assert any(words in message for message in process.stderr or ())
        return process

    with monkeypatch.context() as patch:
        patch.setenv("IMGCALC_WORKER", str(Path("worker").absolute()))
        first = start_until("stuck")
    second = start_until("another command is working on")
    second.send_signal(signal.SIGSTOP)
    try:
        first.send_signal(signal.SIGINT)
        assert "t.partial.csv" in first.communicate(timeout=120)[1] and first.returncode == 130
        assert Path("t.partial.csv").read_text() == finished
    finally:
        second.send_signal(signal.SIGCONT)
    summary = json.loads(second.communicate(timeout=120)[0])
    assert (summary["rows"], summary["new"]) == (7, 1) and not Path("t.partial.csv").exists()


def test_refusals_leave_no_hidden_folder_and_show_no_secret() -> None:
    Path("photos").mkdir()
    assert "no image files" in run("predict photos --model m.onnx --out t.csv", fails=True).stderr
    Image.new("RGB", (8, 8)).save("photos/a.png")
    words = ["predict", "photos", "--model", "m.onnx", "--out", "t.json"]
    url = "s3://key:hush@bucket/t.json"
    commands = [[url if word == replaced else word for word in words] for replaced in words[1::2]]
    for command in [*commands, [*words, "--columns", url]]:
        assert "hush" not in run(" ".join(command), fails=True).stderr
    assert not list(Path().glob(".t.*"))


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
    assert "--labels" in run("predict photos --model model.onnx --filter bilinear --out boxes.json").stderr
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


def export_fixed(outputs, **metadata):
    """A model that gives these arrays for every image."""
    export(lambda x: tuple(values + 0 * x.mean() for values in outputs.values()), list(outputs), **metadata)


def covered(segmentation):
    """The pixels of COCO's packed run lengths."""
    counts = []
    for digits in re.findall("[P-o]*[0-O]", segmentation["counts"]):
        number = sum((ord(digit) - 48) % 32 * 32**place for place, digit in enumerate(digits)) - (digits[-1] >= "@") * 32 ** len(digits)
        counts.append(number + (counts[-2] if len(counts) > 2 else 0))
    return np.repeat(np.arange(len(counts)) % 2, counts).reshape(segmentation["size"], order="F")


def test_coco_results_have_the_ids_of_the_annotations_and_masks_and_key_points():
    Image.new("RGB", (128, 64)).save("dog.jpg")
    Path("labels.json").write_text(json.dumps({"images": [{"id": 0, "file_name": "dog.jpg"}], "categories": [{"id": 18, "name": "dog"}]}))

    def result(task, more, **outputs):
        anchors = torch.zeros(1, 6 + len(more), 21)
        anchors[0, :, 0] = torch.tensor([16, 16, 20, 8, 0, 0.9, *more])
        export_fixed({"output0": anchors, **outputs}, task=task, imgsz="[32, 32]", names="{0: 'cat', 1: 'dog'}", kpt_shape="[2, 3]")
        imgcalc.predict("dog.jpg", model="net.onnx", out=f"{task}.json", labels=Path("labels.json"), program=COMMAND[0])
        (found,) = json.loads(Path(f"{task}.json").read_text())
        assert (found["image_id"], found["category_id"], found["bbox"]) == (0, 18, [24, 16, 80, 32])
        return found

    triangle = torch.ones(32, 32).tril()
    expected = np.zeros((64, 128))
    expected[16:48, 24:104] = np.kron(triangle[12:20, 6:26].numpy(), np.ones((4, 4)))
    np.testing.assert_array_equal(covered(result("segment", [1], output1=triangle[None, None] - 0.5)["segmentation"]), expected)
    assert result("pose", [8, 14, 0.5, 20, 18, 1])["keypoints"] == [32, 24, 0.5, 80, 40, 1]
    assert result("obb", [0])["segmentation"] == [[104, 48, 104, 16, 24, 16, 24, 48]]


def test_a_detector_s_objects_all_stay_and_get_the_names_of_their_ids():
    Image.new("RGB", (32, 32)).save("a.jpg")
    logits = torch.full((1, 400, 91), -9.0)
    logits[..., 18] = 3
    export_fixed({"dets": torch.full((1, 400, 4), 0.5), "labels": logits})
    options = {"model": "net.onnx", "out": "t.jsonl", "mean": 0.5, "std": 0.5, "program": COMMAND[0]}
    with pytest.raises(imgcalc.PredictError, match="91 classes, but 80 names"):
        imgcalc.predict("a.jpg", model_classes=[f"class {number}" for number in range(80)], **options)
    imgcalc.predict("a.jpg", model_classes={1: "person", 18: "dog", 90: "toothbrush"}, **options)
    assert [found["class"] for found in lines("t.jsonl")[0]["objects"]] == ["dog"] * 400
    export_fixed({"logits": torch.tensor([[1.0, 2.0]])})
    with pytest.raises(imgcalc.PredictError, match="output 0 has no name"):
        imgcalc.predict("a.jpg", model_classes={1: "cat", 2: "dog"}, **options)


def test_a_table_has_one_white_and_an_error_for_an_infinite_value():
    Path("scans").mkdir()
    for level in [0, 4000, 4200]:
        Image.fromarray(np.full((8, 8), level, np.uint16)).save(f"scans/{level}.png")
    export(lambda x: x.log().mean((1, 2, 3))[:, None], ["y"])
    line = f"predict scans {PLAIN} --tolerance 1 --out t.jsonl"
    assert ask(line)["white"] == 65535
    black, *rows = lines("t.jsonl")
    assert "infinite" in black["error"] and np.exp([row["values"][0] for row in rows]) == pytest.approx([0.061, 0.064], abs=0.002)
    Path("scans/0.png").unlink()
    text = " ".join(run(f"{line} --white 8000").stdout.split())
    assert "answered again 2, because" in text and "rows dropped 1," in text and "level 8000" in text
    assert np.exp([row["values"][0] for row in lines("t.jsonl")]) == pytest.approx([0.5, 0.525], abs=0.003)


@pytest.fixture
def _on_one_core():
    """With more cores, the model would finish before anything could pay."""
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(cores)})
    yield
    os.sched_setaffinity(0, cores)


@pytest.mark.usefixtures("_on_one_core", "recorded_times")
def test_faster_learns_from_the_folder_and_the_full_table_confirms_its_bound(monkeypatch):
    tiny.photos("photos", 2400)
    net, _ = tiny.cache_mobilenet("photos", monkeypatch)
    # The means of a frozen net do not show a small spot.
    module = OneSpot(spot=16)
    save(module)
    Path("photos/bad.jpg").write_text("hello")
    line = f"predict photos {MODEL} --out t.jsonl --faster --lose 15% --protect red"
    with monkeypatch.context() as patch:
        # The samples follow from the number of a run, and one proof in twenty may be wrong.
        patch.setenv("IMGCALC_TEST_RUN", "2")
        summary = ask(line)
    (proof,) = summary["faster"]["proofs"]
    rows = [row for row in lines("t.jsonl") if not row["error"]]
    before = np.array([tiny.CLASSES[module(tensor(row["file"])).argmax()] for row in rows])
    after = np.array([row["class"] for row in rows])
    by_student = np.array([row["step"] == "student" for row in rows])
    assert len(rows) == 2400 and by_student.sum() > 800 and np.mean(before != after) <= 0.15, proof
    assert np.mean(after[before == "red"] == "red") >= 0.8 and np.mean((before != after)[~by_student]) < 0.01
    median = np.median([module(tensor(row["file"])).softmax(1).max().item() for row in rows[::10]])
    confidences = np.array([row["confidence"] for row in rows])
    assert proof["is_calibrated"] and 0.25 < np.mean(confidences >= median) < 0.75
    assert proof["classes"]["proofs"][1]["of"] == {"class": "red"}
    assert summary["faster"]["gain"]["elapsed"]["devices"] == 1 and not list(Path().glob(".t.jsonl.imgcalc/pools/*/*"))

    page = run("report t.jsonl --out /dev/stdout").stdout
    sure = int(re.search(r"On (\d+), the student was sure", page)[1])
    assert (sure == proof["changed"] or proof["changed_before_repair"] > proof["changed"]) and page.count("(sure enough to answer)") == min(sure, 24)

    # The kept features are the channel means of timm's net. With these weights, those of the last stage exceed float16.
    blocks = sorted(Path().glob(".t.jsonl.imgcalc/features/*/*"))
    # Only the first sample, which times the model, has none.
    assert sum(file.stat().st_size // (8 + 2 * 1152) for file in blocks) > 2200
    block = blocks[0].read_bytes()
    kept = np.frombuffer(block[26 : 26 + 2 * 192], np.float16)
    pictures = np.stack([upright(row["file"]).resize((160, 160), Image.BILINEAR) for row in rows if row["step"] == "model"][:40])
    stage = net.bn1(net.conv_stem((torch.tensor(pictures) / 255 - torch.tensor([0.485, 0.456, 0.406])).div(torch.tensor([0.229, 0.224, 0.225])).permute(0, 3, 1, 2)))
    stages = [stage := layers(stage) for layers in net.blocks[:3]]
    means = torch.cat([own.mean((2, 3)) for own in stages], 1).detach().numpy()
    assert any(np.allclose(own, kept, rtol=0.01, atol=0.01) for own in means)

    shutil.copy("photos/red/2.jpg", "photos/new.jpg")
    text = " ".join(run(line).stdout.split())
    assert "with 1 from this run" in text and "with 95 % certainty, at most 15 %" in text and "with all set-up" in text
    Path("photos/red/2.jpg").unlink()
    text = run(line).stdout
    assert "certainty" not in text and "Files have been deleted" in text


@pytest.mark.usefixtures("_on_one_core")
def test_faster_proves_scaled_decoding_for_a_model_without_students(recorded_times):
    tiny.photos("small", 6)
    Path("photos").mkdir()
    large = [Path(f"{nth}.jpg") for nth in range(6)]
    for file, source in zip(large, sorted(Path("small").glob("*/*")), strict=True):
        Image.open(source).resize((800, 600), Image.BICUBIC).save(file)
    # No variant is tried unless the model would take 20 s, and the trial is at most a twentieth of the images.
    recorded_times(decoding_us=15_000, scaled_decoding_us=3000, model_us=100)
    count = 2400
    for nth in range(count):
        Path(f"photos/{nth:05}.jpg").hardlink_to(large[nth % 6])
    save(torch.nn.Sequential(torch.nn.AvgPool2d(8), torch.nn.Flatten()))
    line = f"predict photos {MODEL} --kind embedder --out t.jsonl --faster --lose 5%"
    (proof,) = ask(line)["faster"]["proofs"]
    rows = lines("t.jsonl")
    assert proof["variant"] == {"scaled_jpeg": True, "float16": False}
    assert collections.Counter(row["step"] for row in rows)["scaled-jpeg"] > count / 2
    for row in rows[::97]:
        assert np.allclose(row["embedding"], avg_pool2d(tensor(row["file"]), 8).flatten(), atol=0.02)
    assert "at most 5 % of the embeddings have a cosine similarity below 0.99" in " ".join(run(line).stdout.split())
