"""`imgcalc find --model` with tiny models of each kind, against their own libraries. `models.rs` runs this."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import time
import urllib.request
from pathlib import Path

import imgcalc
import numpy as np
import onnx
import oracle
import pytest
import tiny
import torch
import torchvision
from PIL import Image, ImageOps

COMMAND = [os.environ["IMGCALC"], "--data-dir", "data"]
FORMAT = "1x1-b16-square-k16-q40-z20"
torch.set_num_threads(1)


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    folder = tmp_path_factory.mktemp("made")
    tiny.photos(folder / "photos", 75)
    module = tiny.classifier(folder / "classifier", folder / "photos")
    torch.onnx.export(module, (torch.zeros(2, 3, 32, 32),), folder / "plain.onnx", dynamo=False)
    return folder


@pytest.fixture(autouse=True)
def _in_a_copy(made, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(made, tmp_path / "copy"))


def run(line, fails=False):
    ended = subprocess.run(COMMAND + line.split(), capture_output=True, text=True, timeout=600, check=False)
    assert (ended.returncode != 0) == fails and "panicked" not in ended.stderr, ended.stderr
    return ended


def ask(line):
    return json.loads(run(f"{line} --json").stdout)


def one_format(options, name):
    """Builds the spec that `find` writes, without its searches."""
    spec = Path(run(f"find photos {options} --name {name} --lose 50% --spec-only").stdout.strip())
    spec.write_text(spec.read_text().replace("[confirm]", f'[confirm]\ntrainings = 0\nformats = ["{FORMAT}"]'))
    answer = ask(f"build {spec}")
    return answer | answer["confirmation"]


def listing(answer):
    return json.loads(Path(f"data/reports/{answer['build']}.answers.json").read_bytes())


def assert_reproduced(library, answer):
    run(f"deploy {answer['build']}")
    pairs = oracle.check(library, "photos", answer, listing(answer))
    assert "changed" in pairs and all(reported == found for reported, found in pairs.values()), pairs
    assert answer["model"]["commonest"] < 0.9
    return pairs["changed"][0]


def assert_unchanged_code_measures_the_same(library, answer):
    """Converts to the smallest JPEG files that were tested, and reads them with timm's own Resize and CenterCrop."""
    effect = min((one for one in answer["model"]["tested"] if one["name"].startswith("jpeg")), key=lambda one: one["bytes"])
    run(f"convert photos --like {answer['build']} --as {effect['name']} --out small")
    names = [image["name"] for image in listing(answer)["images"]]
    assert all(image.width > 1.2 * image.height for image in (Image.open(f"small/{name}") for name in names))
    folder = torchvision.datasets.ImageFolder("small", library.prepare)
    stored = {path: picture for (path, _), (picture, _) in zip(folder.samples, folder, strict=True)}
    inputs = [library.prepare(upright(name)) for name in names], [stored[f"small/{name}"] for name in names]
    before, after = (library.module(torch.stack(side)).detach().double().softmax(1) for side in inputs)
    assert (before.argmax(1) != after.argmax(1)).sum() == round(effect["changed"] * len(names))
    assert float((before.sqrt() - after.sqrt()).norm(dim=1).mean()) / 2**0.5 == pytest.approx(effect["distance"], rel=0.01)


def upright(name):
    return ImageOps.exif_transpose(Image.open(Path("photos", name)))


def assert_as_served(answer, served):
    """Compares the predictor's answer, or one of its objects, with the host's JSON."""
    for field, expected in served.items():
        own = getattr(answer, "name" if field == "class" else field)
        if field == "objects":
            for pair in zip(own, expected, strict=True):
                assert_as_served(*pair)
        elif field in ("class", "text", "labels"):
            assert list(own) == list(expected)
        else:
            np.testing.assert_array_equal(np.float32(own @ 2 ** np.arange(32) if field == "mask" else own), np.float32(expected))


@contextlib.contextmanager
def host(answer):
    """Gives a function that stores a photo with the printed lines, and posts the file. The predictor must answer the same."""
    name = answer["model"]["package"]
    lines = {}
    exec(answer["lead"]["code"], lines)  # noqa: S102
    predictor = imgcalc.Predictor(f"{name}.onnx")

    def post(photo, as_it_is=False):
        (shutil.copy if as_it_is else lines["write"])(Path("photos", photo), "sent.ic")
        with urllib.request.urlopen(f"http://{address}/v2/models/{name}/classify", Path("sent.ic").read_bytes(), 60) as response:
            served = json.load(response)
        assert_as_served(predictor.predict(["sent.ic"])[0], served)
        return served

    command = [COMMAND[0], "host", f"{name}.onnx", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            address = next(found[0] for line in process.stdout if (found := re.search(r"127\.0\.0\.1:\d+", line)))
            yield post
        finally:
            process.kill()


def test_a_classifier_is_scored_by_name_converted_once_and_served():
    answer = ask("find photos --model classifier --lose 20%")
    model = answer["model"]
    assert model["labelled"] and answer["reference"]["accuracy"] > 0.9 and not model["assumed"]
    assert (model["choice_images"], answer["images"], answer["use"], answer["decision"]) == (15, 60, "format", "holds")
    assert re.fullmatch(r"jpeg-9\d", model["only_shrunk"]) and model["other_margins"]
    assert all(any(part in one["name"] for one in model["screened"]) for part in ["avif444", "webp", "jpeg", "/2", "z20-t"])
    library = oracle.Library("classifier", model)
    assert_reproduced(library, answer)
    assert_unchanged_code_measures_the_same(library, answer)
    assert answer["rival"]["input_bytes"] < answer["rival"]["bytes"]
    with host(answer) as post:
        assert all([post(image["name"])["class"]] == image["after"] for image in listing(answer)["images"])
    run("encode photos --format photos-model --out encoded")
    images = listing(answer)["images"]
    encoded = [Path("encoded", image["name"]).with_suffix(".ic") for image in images]
    with host(answer) as post:
        assert [[post(file.absolute(), as_it_is=True)["class"]] for file in encoded] == [image["after"] for image in images]
    run("deploy photos-model --files jpeg-source")
    with host(answer) as post:
        assert all([post(image["name"], as_it_is=True)["class"]] == image["before"] for image in listing(answer)["images"])
    again = run("find photos --model classifier --lose 20%")
    assert "best format" in again.stdout or "a codebook; without it" in again.stdout
    assert "a codebook; without it they take" in run("explain photos-model").stdout
    assert "converting" not in again.stderr and "shorter side to 36 (bicubic), centre crop of 32×32" in run("explore").stdout
    assert ask("plan data/specs/photos-model.toml")["hours"] > 0
    assert len(ask("explore")) == len(model["searched"])
    assert "trains nothing" in run("refine photos-model --bucket 0", fails=True).stderr


@pytest.mark.usefixtures("recorded_times")
def test_an_onnx_file_without_labels_survives_a_kill_and_is_packaged_unchanged():
    Path("flat").mkdir()
    for file in Path("photos").glob("*/*"):
        file.rename(f"flat/<b>{file.name}")
    line = "find flat --model plain.onnx --lose 20% --for time --store input --mean 0.485,0.456,0.406 --std 0.229,0.224,0.225"
    with subprocess.Popen(COMMAND + line.split(), stderr=subprocess.PIPE, text=True) as process:
        next(line for line in process.stderr if "started build" in line)
        for _ in range(600):
            if ask("status")["tasks_done"] >= 3:
                break
            time.sleep(0.05)
        process.kill()
    answer = ask(line)
    assert "input_bytes" not in answer["rival"]
    assert "% of the answers, and at most 20.0 %" in answer["lead"]["headline"]
    assert "--filter bilinear" in answer["lead"]["warnings"][0]
    shutil.rmtree("data")
    assert ask(line)["model"]["tested"] == answer["model"]["tested"]

    coarse = ask("confirm flat-model --formats 1x1-b16-square-k1-q4000 --trainings 0 --report report.html")
    assert (coarse["decision"], coarse["use"], coarse["looks"]) == ("fails", "reference", 2)
    report = Path("report.html").read_text()
    assert report.count("<img") == 48 and report.count("&lt;b&gt;") == 24
    assert "does not recommend" in run("deploy flat-model").stderr
    assert "that `confirm --formats` named" in run(line).stderr
    run("deploy flat-model --format 1x1-b16-square-k1-q4000")
    package = Path("flat-model.onnx").read_bytes()
    assert package.startswith(Path("plain.onnx").read_bytes())
    onnx.checker.check_model("flat-model.onnx")
    Path("damaged.onnx").write_bytes(package[:1] + bytes([package[1] - 1]) + package[2:])
    assert "checksum" in run("host damaged.onnx --listen 127.0.0.1:0", fails=True).stderr


def test_an_embedder_keeps_its_nearest_neighbours():
    tiny.embedder("embedder")
    answer = one_format("--model embedder", "vectors")
    library = oracle.Library("embedder", answer["model"])
    assert assert_reproduced(library, answer) > 0
    with host(answer) as post:
        assert len(post("red/2.jpg")["embedding"]) == 16

    # What `convert --verify` asks of the worker: the build's own pairs, and then an image of the gallery beside its neighbour.
    lines = {}
    exec(answer["lead"]["code"], lines)  # noqa: S102
    listed = listing(answer)
    names = [image["name"] for image in listed["images"]] + listed["gallery"]
    for pair, name in enumerate(names):
        before = library.processor(upright(name), do_rescale=False, do_normalize=False, return_tensors="pt").pixel_values[0]
        Image.fromarray(before.byte().permute(1, 2, 0).numpy()).save(f"{pair}-before.png")
        lines["write"](Path("photos", name), "stored")
        Image.fromarray(lines["codebook"].decode_image(Path("stored").read_bytes())).save(f"{pair}-after.png")
    vectors = torch.stack([library.run(library.prepare(upright(name))) for name in listed["gallery"]])
    nearest = 1 + int(torch.cosine_similarity(vectors[1:], vectors[:1]).argmax())
    shutil.copy(f"{60 + nearest}-before.png", "60-after.png")
    fields = ["digest", "kind", "outputs", "size", "channels", "resize", "bgr", "mean", "std", "threshold"]
    build = json.dumps([ask("inspect vectors.onnx")["dataset"], {field: answer["model"][field] for field in fields}, len(listed["gallery"])])
    command = [f"{COMMAND[0]}-worker", "compare-pairs", "--base=data/base", f"--build={build}", "--pairs=61", "."]
    changed = json.loads(subprocess.check_output(command, timeout=600))
    assert changed[:60] == [image["changed"] for image in listed["images"]]
    assert changed[60:] == [False], "an image of the gallery is never its own neighbour"


def test_detr_gets_each_image_at_its_own_size():
    tiny.detr("detr")
    answer = one_format("--model detr --threshold 0.4", "objects")
    assert answer["model"]["resize"] == "shorter-32-43:torch-bilinear"
    assert_reproduced(oracle.Library("detr", answer["model"]), answer)
    run("deploy objects --files jpeg-source")
    with host(answer) as post:
        image = max(listing(answer)["images"], key=lambda image: len(image["before"]))
        upright(image["name"]).save("photos/exact.png")
        assert [one["class"] for one in post("exact.png", as_it_is=True)["objects"]] == image["before"]


@pytest.mark.parametrize("kind", ["yolo", "yolov5", "yolo-nms", "torchvision"])
def test_exported_detectors_are_recognised_and_lose_and_gain_objects(kind):
    detector = tiny.Detector(kind)
    detector.save("detector.onnx")
    answer = one_format("--model detector.onnx --filter bilinear --threshold 0.25 --recall 20%", kind)
    assert answer["model"]["kind"] == kind
    assert assert_reproduced(detector, answer) > 0
    with host(answer) as post:
        assert all([one["class"] for one in post(image["name"])["objects"]] == image["after"] for image in listing(answer)["images"])


def test_what_cannot_be_used_is_refused_with_its_cause():
    torch.onnx.export(torch.nn.Conv2d(3, 5, 1), (torch.zeros(1, 3, 8, 8),), "masks.onnx", dynamo=False)
    torch.onnx.export(torch.nn.Linear(3, 5), (torch.zeros(1, 3),), "table.onnx", dynamo=False)
    onnx.save(onnx.load("plain.onnx"), "split.onnx", save_as_external_data=True, location="split.data")
    assert ask("nets add split.onnx")["model"]["kind"] == "classifier"
    # Its weights are missing, so the limit is named before they are read.
    huge = onnx.load("split.onnx", load_external_data=False)
    apart = [{"key": "location", "value": "huge.data"}]
    huge.graph.initializer.add(name="huge", data_type=onnx.TensorProto.FLOAT, dims=[3, 1 << 28], data_location="EXTERNAL", external_data=apart)
    Path("huge.onnx").write_bytes(huge.SerializeToString())
    for options, cause in [
        ("--model huge.onnx", "at most 2 GiB, and its weights take at least 3.00 GiB"),
        ("--model masks.onnx", "[1, 5, 8, 8]; say what they mean with --kind"),
        ("--model photos", "has no files"),
        ("--model table.onnx", "its inputs are"),
        ("--model classifier/model.safetensors", "not an ONNX file"),
        ("--model plain.onnx --size 64", "takes 32×32"),
        ("--model plain.onnx --resize crop-20", "leaves less"),
        ("--model plain.onnx --mean 123,116,103", "--range 255"),
        ("--model plain.onnx --model-classes a,b", "3 outputs, but 2 names"),
        ("--model plain.onnx --mean 0 --std 1 --model-classes a,b,c --class-level 1", '"blue" is not one of the model\'s classes'),
        ("--model plain.onnx --mean 0 --std 1 --limit 10", "at least 20 images"),
        ("--net plain.onnx", "--model"),
        ("--weights plain.onnx", "--model"),
        ("--model plain.onnx", "how its input is normalised"),
        ("--model plain.onnx --mean 0.5", "how its input is normalised"),
        ("--mean 0.5", "--model"),
        ("--store input", "--model"),
    ]:
        assert cause in run(f"find photos {options}", fails=True).stderr


SPEC = """name = "trained"\nbase = "data/base"\ndataset = "{}"\n{}
[space]\nsamplings = ["1x1"]\nblocks = [8]\nkeeps = {{ list = [8] }}\nquants = [10, 20]\n[buckets]\ncount = 1\nsampled = 1\n"""


def test_a_net_that_is_trained_further_keeps_its_head_only_for_its_own_classes():
    run("nets add classifier --side-max 32")
    shutil.copytree("photos", "others")
    Path("others/red").rename("others/rust")
    frozen = "net = { name = 'torchscript', script = 'classifier' }\nbaselines.files = ['png']\n[training]\nepochs = 1\nepochs_transfer = 1\nlearning_rate = 1e-9"
    for name in ["photos", "others"]:
        run(f"data import {name} --name {name} --base data/base --size 32 --split 50/50")
        Path("spec.toml").write_text(SPEC.format(name, frozen))
        ended = run("build spec.toml --json")
        accuracy = json.loads(ended.stdout)["baselines"][0]["accuracy"]
        assert (accuracy > 0.85, "gets a new head" in ended.stderr) == (name == "photos", name == "others")


def test_images_without_labels_serve_the_embedding_but_no_training():
    line = "data import photos/red --name flat --base data/base --size 32"
    assert "--no-labels" in run(line, fails=True).stderr
    run(f"{line} --no-labels")
    Path("spec.toml").write_text(SPEC.format("flat", ""))
    assert "it has no labels" in run("build spec.toml", fails=True).stderr
    Path("spec.toml").write_text(SPEC.format("flat", 'method = "embedding"\nembedding.steps = 2'))
    built = run("build spec.toml --json")
    answer = json.loads(built.stdout)
    assert answer["recommended"] and all(row["recommended"] for row in answer["recommendations"])
    assert answer["lead"]["headline"].startswith(f"The embedding recommends {ask('explore')[0]['format']} ")
    run(re.search(r"imgcalc (data columns .* --format \S+)", built.stderr)[1])
    for command in ("confirm", "deploy"):
        assert "has no labels" in run(f"{command} {answer['build']}", fails=True).stderr


def test_a_conversion_stores_what_was_confirmed():
    answer = one_format("--model classifier", "like")
    run("deploy like")
    assert ask(f"convert photos --like like --as {FORMAT} --out like-converted")["new"]["images"] == 75
    verified = ask(f"convert photos --like like --as {FORMAT} --out like-converted --verify")
    assert verified["verified"] and verified["account"]["converted"] == 75 and verified["answers"]["images"] > 5
    lines = {}
    exec(answer["lead"]["code"], lines)  # noqa: S102
    printed = re.search(r"loader = (.*\n.*)\)", run("explain like").stdout)[1]
    loader = eval(f"{printed}, ids=True)", {"imgcalc": imgcalc, "torch": torch})
    pictures, labels, ids = next(iter(loader))
    for picture, label, name in zip(pictures, labels, loader.file_names(ids), strict=True):
        lines["write"](f"photos/{name}", "stored")
        assert (picture.permute(1, 2, 0).numpy() == lines["codebook"].decode_image(Path("stored").read_bytes())).all()
        assert name.startswith(loader.classes[label])
