"""Pretrained students, classes in words, detectors that skip empty images, and students that serve again."""

import io
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import imgcalc
import numpy as np
import onnx
import onnxruntime
import pytest
import safetensors.torch
import sentencepiece
import tiny
import torch
import transformers
from PIL import Image, ImageOps
from test_faster import MODEL, OneSpot, Places, served
from test_models import COMMAND, ask, one_format, run


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    torch.manual_seed(0)


def export(module):
    torch.onnx.export(module, (torch.zeros(3, 3, 32, 32),), "model.onnx", input_names=["x"], dynamic_axes={"x": {0: "n"}}, dynamo=False)


def search(options, fields):
    spec = Path(run(f"find photos --faster --no-labels {options} --spec-only").stdout.strip())
    spec.write_text(spec.read_text().replace("[faster]", f"[faster]\n{fields}\nint8 = false"))
    return ask(f"build {spec}")


@pytest.mark.usefixtures("recorded_times")
def test_the_default_student_is_timm_s_net_with_a_fitted_head_and_needs_no_python(monkeypatch):
    tiny.photos("photos", 300)
    export(OneSpot())
    net, pictures = tiny.cache_mobilenet("photos", monkeypatch)
    spec = Path(run(f"find photos --faster --no-labels --lose 30% --protect none {MODEL} --spec-only").stdout.strip())
    spec.write_text(spec.read_text().replace("[faster]", "[faster]\nplain = []\nepochs = 2\nint8 = false"))
    monkeypatch.setenv("IMGCALC_PYTHON", "/nowhere")
    found = ask(f"build {spec}")["faster"]
    (fitted,) = (student for student in found["students"] if student["epochs"] == 0)
    assert (fitted["name"], found["left_out"]) == ("MobileNetV4, 32×32", []) and fitted["agreement"] > 0.6

    def is_timm_s(weights, package):
        values = {name: value for name, value in safetensors.torch.load_file(weights).items() if not name.startswith("input.")}
        net.reset_classifier(3)
        assert all("num_batches" in name for name in net.load_state_dict(values, strict=False).missing_keys)
        graph = onnx.load(package)
        graph.graph.input[0].name = "pictures"
        graph.graph.input[0].type.tensor_type.elem_type = onnx.TensorProto.FLOAT
        body = onnx.utils.Extractor(graph).extract_model(["pictures"], ["logits"]).SerializeToString()
        return np.allclose(onnxruntime.InferenceSession(body).run(None, {"pictures": pictures.numpy()})[0], net.eval()(pictures).detach(), atol=0.01)

    weights, packages = (sorted(Path("data/base/tasks").glob(f"*/*/{kind}-*")) for kind in ["weights", "student"])
    # The fitted head, and the whole net after it has learned on.
    head, whole = ({package for package in packages if is_timm_s(own, package)} for own in weights)
    assert head and whole and not head & whole


def with_words(kind, words):
    """Saves a tiny model of this kind, and returns it with its processor."""
    sizes = {"hidden_size": 16, "intermediate_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2}
    vision = sizes | {"image_size": 32, "patch_size": 8}
    if kind == "clip":
        letters = sorted(set("".join(words)))
        tokens = [*letters, *(f"{letter}</w>" for letter in letters), "<|startoftext|>", "<|endoftext|>"]
        tokenizer = transformers.CLIPTokenizer(vocab={token: at for at, token in enumerate(tokens)}, merges=[])
        text = sizes | {"vocab_size": len(tokens), "eos_token_id": len(tokens) - 1, "max_position_embeddings": 24}
        model = transformers.CLIPModel(transformers.CLIPConfig(text_config=text, vision_config=vision, projection_dim=8))
        processor = transformers.CLIPProcessor(transformers.CLIPImageProcessor(size={"shortest_edge": 32}, crop_size=32), tokenizer)
    elif kind.startswith("siglip2"):
        tokens = ["<pad>", "<eos>", "<bos>", "<unk>", "<mask>", "▁", *sorted(set("".join(words)))]
        tokenizer = transformers.GemmaTokenizer(vocab={token: at for at, token in enumerate(tokens)}, padding_side="right", model_input_names=["input_ids"])
        text = sizes | {"vocab_size": len(tokens), "max_position_embeddings": 24}
        if kind == "siglip2":
            model = transformers.SiglipModel(transformers.SiglipConfig(text_config=text, vision_config=vision))
            processor = transformers.SiglipProcessor(transformers.SiglipImageProcessor(size={"height": 32, "width": 32}), tokenizer)
        else:
            model = transformers.Siglip2Model(transformers.Siglip2Config(text_config=text, vision_config=sizes | {"num_patches": 16}))
            processor = transformers.Siglip2Processor(transformers.Siglip2ImageProcessor(max_num_patches=12), tokenizer)
        torch.nn.init.constant_(model.logit_scale, 3)
    else:
        pieces = io.BytesIO()
        sentencepiece.SentencePieceTrainer.train(sentence_iterator=iter(words), model_writer=pieces, model_type="char", vocab_size=16, minloglevel=2)
        Path("spiece.model").write_bytes(pieces.getvalue())
        tokenizer = transformers.SiglipTokenizer("spiece.model", model_max_length=24, model_input_names=["input_ids"])
        text = sizes | {"vocab_size": 32, "max_position_embeddings": 24}
        model = transformers.SiglipModel(transformers.SiglipConfig(text_config=text, vision_config=vision))
        torch.nn.init.constant_(model.logit_scale, 3)
        processor = transformers.SiglipProcessor(transformers.SiglipImageProcessor(size={"height": 32, "width": 32}), tokenizer)
    model.save_pretrained(kind)
    processor.save_pretrained(kind)
    return model.eval(), processor


@pytest.mark.parametrize("kind", ["clip", "siglip"])
def test_prompts_make_the_classifier_of_the_model_s_own_library(kind):
    tiny.photos("photos", 30)
    words = ["a blue thing", "green", "a red one, dear"]
    model, processor = with_words(kind, words)
    Path("prompts.csv").write_text("name;prompt\n" + "".join(f"{name};{text}\n" for name, text in zip(tiny.CLASSES, words, strict=True)), "utf-8-sig")
    answer = one_format(f"--model {kind} --prompts prompts.csv", "words")
    assert answer["model"]["labelled"] and answer["model"]["assumed"] == []
    run("deploy words --files jpeg-source --out words.onnx")
    files = sorted(Path("photos").glob("*/*"))
    images = [ImageOps.exif_transpose(Image.open(file)) for file in files]
    inputs = processor(text=words, images=images, padding="max_length" if kind == "siglip" else True, return_tensors="pt")
    expected = model(**inputs).logits_per_image.softmax(1).detach().numpy()
    predictor = imgcalc.Predictor("words.onnx")
    assert predictor.classes == tiny.CLASSES and np.ptp(expected) > 0.1
    np.testing.assert_allclose([one.probabilities for one in predictor.predict(files)], expected, atol=0.002)

    prompt, fault = {"clip": ("Green", "as the same"), "siglip": ("red " * 30, "shorten it")}[kind]
    ended = subprocess.run([*COMMAND, "find", "photos", "--model", kind, "--prompts", "green", prompt], capture_output=True, text=True, check=False)
    assert ended.returncode == 1 and fault in ended.stderr


def test_the_tutorial_leads_from_a_model_to_a_table(capsys):
    root = Path(__file__).parents[3]
    steps = (root / "docs/tutorials/predictions.md").read_text().partition("\n## 1. ")[2]
    commands, prompts, program = ("".join(re.findall(f"```{language}\n(.*?)```", steps, re.DOTALL)) for language in ["sh", "json", "python"])
    Path("prompts.json").write_text(prompts)
    with_words("clip", [prompt.lower() for prompt in json.loads(prompts).values()])
    small = {"google/siglip-base-patch16-224": "clip", "fashion-mnist/data/fashion": str(root / ".deps/fashion-mnist-plain"), "--limit 1000": "--limit 120"}
    for written, here in small.items():
        assert written in commands
        commands = commands.replace(written, here)
    path = os.pathsep.join([str(Path(COMMAND[0]).parent), os.environ["PATH"]])
    subprocess.run(["bash", "-ec", commands], env=os.environ | {"PATH": path}, timeout=600, check=True)
    exec(program, {})  # noqa: S102
    assert " of 120 " in capsys.readouterr().out and Path("answers.csv.html").exists()


def test_siglip_s_own_scores_come_from_the_kept_answers():
    tiny.photos("photos", 6)
    words = ["a blue thing", "green", "a red one, dear"]
    model, processor = with_words("siglip", words)
    options = {"model": "siglip", "out": "t.jsonl", "program": COMMAND[0]}
    imgcalc.predict("photos", prompts=words, **options)
    assert imgcalc.predict("photos", prompts=words, own_scores=True, **options)["new"] == 0
    imgcalc.predict("photos", prompts=words[1:2], **options | {"out": "one.jsonl"})
    rows, alone = ([json.loads(line) for line in Path(file).read_text().splitlines()] for file in ["t.jsonl", "one.jsonl"])
    images = [ImageOps.exif_transpose(Image.open(Path("photos", row["file"]))) for row in rows]
    expected = model(**processor(text=words, images=images, padding="max_length", return_tensors="pt")).logits_per_image.sigmoid().detach()
    np.testing.assert_allclose([[row[f"score_{text}"] for text in words] for row in rows], expected, rtol=0.01)
    np.testing.assert_allclose([row["score"] for row in alone], expected[:, 1], rtol=0.01)


@pytest.mark.parametrize("kind", ["siglip2", "siglip2-naflex"])
def test_siglip_2_gets_its_prompts_in_lower_case_and_without_punctuation(kind):
    tiny.photos("photos", 3)
    Image.open("photos/red/2.jpg").resize((40, 130)).save("photos/tall.png")
    typed = ["A Deer.", "red_fox, asleep!"]
    plain = ["a deer", "red fox asleep"]
    model, processor = with_words(kind, typed + plain)
    imgcalc.predict("photos", model=kind, prompts=typed, out="t.jsonl", program=COMMAND[0])
    rows = [json.loads(line) for line in Path("t.jsonl").read_text().splitlines()]
    images = processor.image_processor([ImageOps.exif_transpose(Image.open(Path("photos", row["file"]))) for row in rows], return_tensors="pt")

    def best(texts):
        tokens = processor.tokenizer(texts, padding="max_length", max_length=24, return_tensors="pt").input_ids
        return model(input_ids=tokens, **images).logits_per_image.softmax(1).detach().max(1)

    assert [row["class"] for row in rows] == [typed[at] for at in best(plain).indices]
    confidences = pytest.approx([row["confidence"] for row in rows], abs=0.002)
    assert best(plain).values.tolist() == confidences and best(typed).values.tolist() != confidences


def test_a_later_find_with_other_options_leaves_an_earlier_spec_its_model():
    tiny.photos("photos", 30)
    export(TwoColours())

    def model_of(wanted):
        spec = run(f"find photos --model model.onnx --kind yolo-nms --model-classes red,green --lose 50% --detect {wanted} --name {wanted} --spec-only")
        return re.findall(r'(?m)^model = "(.*)"$', Path(spec.stdout.strip()).read_text())[0]

    red = model_of("red")
    stored = Path("data/base/models/names", red).read_bytes()
    assert model_of("green") != red and Path("data/base/models/names", red).read_bytes() == stored
    assert model_of("red") == red


class TwoColours(Places):
    """Finds red and green quarters."""

    def __init__(self):
        super().__init__(is_traced=False)

    def forward(self, pictures):
        green = super().forward(pictures[:, 1:]) + torch.tensor([0, 0, 0, 0, 0, 1.0])
        return torch.cat([super().forward(pictures), green], 1)


def scene(file, number, colour=None):
    pixels = np.random.default_rng(number).integers(0, 110, (6, 8, 3)).astype(np.uint8)
    if colour is not None:
        pixels[:3, 4 * (number % 2) :][:, :4] = colour
    Path(file).parent.mkdir(exist_ok=True)
    Image.fromarray(pixels).resize((80, 60), Image.NEAREST).save(file, quality=92)


@pytest.mark.usefixtures("recorded_times")
def test_a_detector_s_student_skips_images_without_the_wanted_class():
    for number in range(400):
        scene(f"photos/{number}.jpg", number, {0: (255, 0, 0), 1: (0, 255, 0), 2: (0, 255, 0)}.get(number % 5))
    export(TwoColours())
    options = "--model model.onnx --kind yolo-nms --model-classes red,green --filter bilinear --student none --lose 5%"
    assert "not one of its classes" in run(f"find photos --faster {options} --detect blue", fails=True).stderr
    answer = search(f"{options} --detect red", "plain = [[8, 8]]\nepochs = 24")
    best = answer["faster"]["best"]
    assert 0.7 < best["steps"][0]["answers"] < 0.9 and best["classes"]["proofs"][0]["of"] == "all"
    assert answer["faster"]["protection"]["unprotected"] == []
    assert "paid for itself after about" in answer["lead"]["headline"]
    assert "--detect" in run("deploy photos-model --drop-in fast.onnx", fails=True).stderr

    files = [f"photos/{number}.jpg" for number in range(40)]
    of_host, printed = served(lambda host: (host.detect(files), ask(f"classify --host 127.0.0.1:{host._place[1]} {' '.join(files)}")))
    answers = imgcalc.Predictor("photos-model.onnx", audit=0).predict(files)
    audited = imgcalc.Predictor("photos-model.onnx", audit=1)
    whole = audited.predict(files)
    assert [[own.name for own in one.objects] for one in whole] == [["red"], [], [], [], []] * 8
    assert [one.objects for one in answers] == [other.objects if one.step == "model" else [] for one, other in zip(answers, whole, strict=True)]
    kept = sum(len(one.objects) for one in answers)
    assert kept >= 6 and sum(one.step != "model" for one in answers) > 24
    # The letterbox has a border above and below, which the boxes do not include.
    assert whole[0].objects[0].box == pytest.approx((0, 0, 0.5, 0.5))
    assert [[own.box for own in one] for one in of_host] == [[pytest.approx(own.box) for own in one.objects] for one in answers]
    assert json.dumps(printed).count('"red"') == kept
    assert audited.audit.classes["any object"] == {"images": 8, "changes": 8 - kept}


@pytest.mark.usefixtures("recorded_times")
def test_added_images_test_the_earlier_students_on_images_that_are_new_to_them():
    tiny.photos("all", 900)
    export(OneSpot())
    shutil.copytree("all", "photos", ignore=lambda _, names: [name for name in names if name.endswith(".jpg") and int(name[:-4]) >= 300])
    options = f"{MODEL} --student none --lose 30% --protect none --limit 300"
    first = search(options, "plain = [[8, 8]]\nepochs = 24")
    trained = set(Path("data/base/tasks").glob("*/*/weights-*"))

    # The new sample is another one, so it would test on images that the student has learned from.
    shutil.copytree("all", "photos", dirs_exist_ok=True)
    second = search(options, "")
    found = second["faster"]
    assert (found["has_earlier_students"], found["learning_images"]) == (True, 0) and found["best"]["chain"]["keeps"] == [4]
    assert set(Path("data/base/tasks").glob("*/*/weights-*")) == trained
    assert 60 < found["images"] < first["faster"]["images"]
    assert search(options, "")["build"] == second["build"] != first["build"]
