"""A rare class that no student can see, from the search to the deployed files."""

from pathlib import Path

import numpy as np
import onnxruntime
import pytest
from onnx import TensorProto, helper, numpy_helper
from PIL import Image
from test_faster import served
from test_models import ask, run

NAMES = ["nut", "bolt", "defect", "washer"]
FIND = f"find photos --model model.onnx --model-classes {','.join(NAMES)} --resize stretch --filter bilinear --mean 0 --std 1 --lose 10%"
CHESSBOARD = 2 * (np.indices((32, 32)).sum(0) % 2) - 1


def parts(folder, count, seed):
    """Nuts are red, and bolts green. One part in twenty is a bolt with a faint chessboard of single pixels."""
    random = np.random.default_rng(seed)
    for number in range(count):
        label = (number % 4 == 0) + (number % 20 == 0)
        colours = random.integers(20, 140, (5, 5, 3)) + 90 * (np.arange(3) == min(label, 1))
        pixels = np.array(Image.fromarray(np.uint8(colours)).resize((32, 32), Image.BILINEAR)) + 4 * (label == 2) * CHESSBOARD[..., None]
        Path(folder, NAMES[label]).mkdir(parents=True, exist_ok=True)
        Image.fromarray(np.uint8(pixels)).save(Path(folder, NAMES[label], f"{number}.png"))
    return sorted(Path(folder).glob("*/*"))


def save_model():
    """Matched filters."""
    filters = np.zeros((4, 3, 32, 32))
    filters[0, 0] = filters[1, 1] = 0.02
    filters[2] = CHESSBOARD / 2
    # Never wins, but leaves students less sure of nuts than of defects, so that no threshold can save those.
    filters[3] = 0.97 * filters[0]
    nodes = [helper.make_node("Conv", ["x", "filters"], ["seen"]), helper.make_node("Flatten", ["seen"], ["logits"])]
    sides = ([helper.make_tensor_value_info(name, TensorProto.FLOAT, shape)] for name, shape in [("x", ["n", 3, 32, 32]), ("logits", ["n", 4])])
    graph = helper.make_graph(nodes, "parts", *sides, [numpy_helper.from_array(np.float32(filters), "filters")])
    Path("model.onnx").write_bytes(helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)]).SerializeToString())


@pytest.mark.usefixtures("recorded_times")
def test_a_class_that_students_cannot_see_is_left_to_the_model(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    parts("photos/train", 160, 0)
    parts("photos/test", 320, 1)
    fresh = parts("fresh", 200, 2)
    save_model()
    spec = Path(run(f"{FIND} --faster --student none --protect defect --spec-only").stdout.strip())
    spec.write_text(spec.read_text().replace("[faster]", "[faster]\nplain = [[8, 8]]\nepochs = 30\nint8 = false"))
    first = ask(f"build {spec}")
    assert first["faster"]["best"]["deferred"] == [["bolt"]]
    assert all(words in first["lead"]["headline"] for words in ["at most 10.0 points", "80 % of the answers “defect”", "not probabilities"])
    (suspect,) = first["faster"]["protection"]["suspects"]
    assert (suspect["name"], suspect["repair"]["lost"]) == ("defect", 0) and "Before any repair" in first["lead"]["headline"]

    assert "needs 63 such test images" in ask("confirm photos-model --recall 95%")["lead"]["headline"]
    former = ask("confirm photos-model --protect none --lose 40%")["faster"]["best"]["worst_class"]
    assert former["name"] == "defect" and former["lost"] > 8
    assert "all classes are unprotected" in run("deploy photos-model").stderr

    # The spec's own limits return, and a search for size gets another name.
    assert ask(f"build {spec}")["faster"]["best"] == first["faster"]["best"]
    other = run(f"{FIND} --spec-only")
    assert "is a search with --faster" in other.stderr and other.stdout.strip().endswith("photos-model-smaller.toml")
    smaller = Path(other.stdout.strip())
    smaller.write_text(smaller.read_text().replace("[confirm]", '[confirm]\ntrainings = 0\nformats = ["1x1-b16-square-k8-q12-z20"]'))
    assert ask(f"build {smaller}")["confirmation"]["use"] == "reference"
    assert "loses much of a class" in run("deploy photos-model-smaller", fails=True).stderr
    deployed = ask("deploy photos-model --drop-in fast.onnx")
    assert (deployed["build"], deployed["model"], deployed["lose"]) == (first["build"], "model.onnx", 0.1)
    assert deployed["protection"]["unprotected"] == []

    truth = [file.parent.name for file in fresh]
    pictures = np.float32([Image.open(file) for file in fresh]).transpose(0, 3, 1, 2) / 255
    fast, plain = (onnxruntime.InferenceSession(file).run(None, {"x": pictures})[0] for file in ("fast.onnx", "model.onnx"))
    hosted = served(lambda host: host.classify(fresh))
    assert [NAMES[best] for best in fast.argmax(1)] == [one.name for one in hosted] == truth

    # The students answer the nuts, on the model's scale.
    fast, plain = (1 / np.exp(logits - logits.max(1, keepdims=True)).sum(1) for logits in (fast, plain))
    for confidences in (fast, [one.confidence for one in hosted]):
        np.testing.assert_allclose(*(np.quantile(side, [0.2, 0.4, 0.6]) for side in (confidences, plain)), atol=0.02)
