"""`predict` with models as people download them and photographs as phones write them, without torch. `wheel.rs` runs this."""

import contextlib
import csv
import io
import json
import math
import os
import re
import subprocess
import sys
import tempfile
import warnings
from pathlib import Path

import imgcalc
import numpy as np
import onnx
import pillow_heif
from onnx import TensorProto, helper, numpy_helper
from PIL import ExifTags, Image, ImageOps

PLAIN = "--resize stretch --mean 0 --std 1"
MEAN = helper.make_node("ReduceMean", ["x"], ["mean"], axes=[2, 3], keepdims=0)


def run(words, status=0, **variables):
    command = [str(Path(sys.executable).with_name("imgcalc")), *words.split()]
    done = subprocess.run(command, env=os.environ | {"CUDA_VISIBLE_DEVICES": ""} | variables, capture_output=True, text=True, check=False)
    assert done.returncode == status, f"{words}: {done.stdout}{done.stderr}"
    return done


def predict(words, out="t.csv", **variables):
    summary = json.loads(run(f"predict {words} --out {out} --json", **variables).stdout)
    with open(out, encoding="utf-8-sig", newline="") as file:
        return summary, list(csv.DictReader(file))


def save(file, nodes=(), **outputs):
    """A model for 64x64 pixels. An output is a constant, or else the result of one of the nodes."""
    constants = {name: np.float32(values) for name, values in outputs.items() if values is not None}
    nodes = [*nodes, *(helper.make_node("Constant", [], [name], value=numpy_helper.from_array(values)) for name, values in constants.items())]
    ends = [helper.make_tensor_value_info(name, TensorProto.FLOAT, None) for name in outputs]
    graph = helper.make_graph(nodes, "tiny", [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, 64, 64])], ends)
    Path(file).parent.mkdir(parents=True, exist_ok=True)
    onnx.save(helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)]), file)


def photo(name, colour="red", size=(64, 64), **options):
    Path("photos", name).parent.mkdir(parents=True, exist_ok=True)
    Image.new("RGB", size, colour).save(Path("photos", name), **options)


def box(row):
    return [float(row[corner]) for corner in ("x_min", "y_min", "x_max", "y_max")]


def yolox_is_decoded_and_padded_at_the_end():
    rows = np.zeros((1, 84, 8))
    rows[0, 69] = [0.5, 0.5, math.log(2), math.log(1.5), 0.95, 0.95, 0.01, 0.01]
    # The same place, with a lower score for another class.
    rows[0, 70] = [-0.5, 0.5, math.log(2), math.log(1.5), 0.9, 0.01, 0.9, 0.01]
    save("m.onnx", output=rows)
    photo("1.png")
    photo("2.png", size=(128, 96))
    _, table = predict("photos --model m.onnx --per-object --model-classes a,b,c")
    assert [(row["class"], box(row)) for row in table] == [("a", [8, 12, 40, 36]), ("a", [16, 24, 80, 72])], table
    summary, table = predict("photos --model m.onnx --per-object --model-classes a,b,c --detect b")
    assert [(row["file"], row["class"]) for row in table] == [("1.png", ""), ("2.png", "")] and summary["new"] == 0
    assert "--kind yolox" in run("predict photos --model m.onnx --kind yolov5 --out u.csv", 1).stderr


def scores_beside_boxes_are_read_in_each_layout():
    photo("1.png", size=(128, 64))
    corners = np.array([[[0.25, 0.125, 0.75, 0.5], [0.26, 0.125, 0.75, 0.5], [0.8, 0.8, 0.9, 0.9], [0.7, 0.1, 0.8, 0.2], [0.6, 0.1, 0.7, 0.3]]])
    centres = np.concatenate([(corners[..., :2] + corners[..., 2:]) / 2, corners[..., 2:] - corners[..., :2]], 2)
    face = np.array([[[0.9], [0.8], [0.1], [0.0], [0.0]]])
    layouts = [
        (np.concatenate([1 - face, face], 2), corners, "--model-classes face"),
        (np.concatenate([1 - face, face], 2), 64 * corners, "--model-classes background,face"),
        (np.concatenate([face, 0 * face, 1 - face], 2), centres, "--model-classes face,hand"),
        (face.transpose(0, 2, 1), 64 * corners[..., [1, 0, 3, 2]], "--model-classes face --boxes yxyx"),
    ]
    for number, (scores, boxes, options) in enumerate(layouts):
        save("m.onnx", scores=scores, boxes=boxes)
        _, table = predict(f"photos --model m.onnx --per-object --mean 0 --std 1 {options}", f"{number}.csv")
        assert [(row["class"], row["confidence"], box(row)) for row in table] == [("face", "0.9", [32, 8, 96, 32])], (number, table)
    assert len(predict(f"photos --model m.onnx --per-object --mean 0 --std 1 {options} --iou 0.99")[1]) == 2
    save("m.onnx", scores=layouts[0][0], boxes=centres - 0.5)
    assert "offsets from priors" in run("predict photos --model m.onnx --out u.csv", 1).stderr


def further_columns_need_no_model():
    exif = Image.Exif()
    exif.get_ifd(ExifTags.IFD.Exif)[ExifTags.Base.DateTimeOriginal] = "2024:05:06 07:08:09"
    exif.get_ifd(ExifTags.IFD.GPSInfo).update({1: "S", 2: (33.0, 30.0, 0.0), 3: "W", 4: (70.0, 15.0, 36.0)})
    photo("1.jpg", (250, 130, 0), exif=exif)
    photo("2.png", "blue")
    save("m.onnx", [MEAN], mean=None)
    line = f"photos --model m.onnx {PLAIN} --kind classifier --model-classes crane,green,crane"
    _, plain = predict(line)
    summary, table = predict(f"{line} --top 3 --exif")
    # Only the photograph with a place is read again.
    assert summary["new"] == 1 and list(table[0])[:5] == list(plain[0]) == ["file", "class", "confidence", "step", "error"]
    assert [table[0][f"class_id_{rank}"] for rank in (1, 2, 3)] == ["0", "1", "2"] and table[1]["class_id_1"] == "2"
    assert math.isclose(sum(float(table[0][f"confidence_{rank}"]) for rank in (1, 2, 3)), 1, rel_tol=1e-5)
    assert [table[0][name] for name in ("time", "latitude", "longitude")] == ["2024-05-06T07:08:09", "-33.5", "-70.26"] and not table[1]["time"]
    save("yes.onnx", probability=[[0.34]])
    line = "photos --model yes.onnx --model-classes defect"
    assert "how its input is normalised" in run(f"predict {line} --out yes.csv", 1).stderr and not list(Path().glob("*yes.csv*"))
    assert [(row["labels"], row["score"]) for row in predict(f"{line} --mean 0 --std 1", "yes.csv")[1]] == [("[]", "0.34")] * 2
    assert predict(f"photos --model m.onnx {PLAIN} --kind numbers", "numbers.csv")[1][1]["values"] == "[0.0,0.0,1.0]"


def a_first_look_is_reused_and_has_a_report():
    for number in range(12):
        photo(f"{number // 6}/{number}.png", (20 * number, 0, 100))
    photo("@Recycle/1.png")
    save("m.onnx", [MEAN], mean=None)
    line = f"photos --model m.onnx {PLAIN} --kind classifier"
    summary, table = predict(f"{line} --limit 5")
    assert (len(table), summary["not_chosen"], summary["bins"], summary["report"]) == (5, 7, 1, "imgcalc report t.csv")
    assert run("report t.csv").stdout == "t.csv.html\n" and all(row["file"] in Path("t.csv.html").read_text() for row in table)
    assert predict(line)[0]["new"] == 7
    options = {"model": "m.onnx", "out": "t.csv", "resize": "stretch", "mean": 0, "std": 1, "kind": "classifier", "progress": False}
    summary = imgcalc.predict("photos", files=[Path("photos/0").absolute(), "1/7.png"], exclude=["1.png", "2.*"], **options)
    assert (summary["rows"], summary["new"], summary["dropped"]) == (5, 0, 7)
    photo("0/trip [raw]/1.png")
    done = run(f"predict {line} --out t.csv --exclude thumb --exclude 0/trip*")
    assert "--exclude thumb matches no file" in done.stderr and "0/trip*" not in done.stderr
    assert imgcalc.predict("photos", exclude="trip [raw]", **options)["rows"] == 12
    for sources in ["photos/0 photos/1", "photos/*.png", "t.csv"]:
        assert "--files" in run(f"predict {sources} --model m.onnx --out u.csv", 1).stderr
    assert "/dev/stdout" not in run(f"predict {line} --out -", 1).stderr


def files_from_phones_have_the_pixels_of_pillow():
    pillow_heif.register_heif_opener()
    image = Image.fromarray(np.random.default_rng(0).integers(0, 255, (6, 8, 3), np.uint8)).resize((160, 120), Image.BICUBIC)
    exif = Image.Exif()
    exif[ExifTags.Base.Orientation] = 6
    exif[ExifTags.Base.DateTime] = "2023:04:27 19:44:18"
    # As large as Xiaomi's.
    exif.get_ifd(ExifTags.IFD.Exif)[ExifTags.Base.MakerNote] = bytes(190_000)
    Path("photos").mkdir()
    image.save("photos/turned.HEIC", exif=exif.tobytes())
    expected = {"turned.HEIC": ImageOps.exif_transpose(Image.open("photos/turned.HEIC"))}
    for name, progressive in [("panorama.jpg", False), ("progressive.jpg", True)]:
        image.save(file := io.BytesIO(), "JPEG", progressive=progressive)
        Path("photos", name).write_bytes(file.getvalue()[:-2] + b"\0\0\x01\x0aMotion_Panorama\xff\xc0SEFHSEFT")
        Path("photos", f"cut-{name}").write_bytes(file.getvalue()[:-300] + bytes(3000))
        expected[name] = Image.open(file)
    image.save(file := io.BytesIO(), "HEIF", exif=None)
    Path("photos/cut.heic").write_bytes(file.getvalue()[:-300])
    save("m.onnx", [helper.make_node("Identity", ["x"], ["y"])], y=None)
    line = "photos --model m.onnx --resize stretch --filter bilinear --range 255 --mean 0 --std 1 --kind numbers"
    assert "the extra `heic`" in predict(line, IMGCALC_LIBHEIF="absent.so")[1][-1]["error"]
    for row in predict(line)[1]:
        if row["file"] in expected:
            pixels = np.array(expected.pop(row["file"]).resize((64, 64), Image.BILINEAR)).transpose(2, 0, 1)
            np.testing.assert_array_equal(json.loads(row["values"]), pixels.ravel(), row["file"])
        else:
            assert re.search("truncated|end of file", row["error"], re.IGNORECASE), row["error"]
    assert not expected
    assert predict(f"{line} --exif")[1][-1]["time"] == "2023-04-27T19:44:18"


def the_settings_beside_a_model_are_used_or_stop_the_run():
    photo("1.png", (255, 0, 51))
    save("vit/onnx/model.onnx", [MEAN, helper.make_node("Identity", ["mean"], ["logits"])], logits=None)
    Path("vit/config.json").write_text(json.dumps({"model_type": "vit", "id2label": {"0": "red", "1": "green", "2": "blue"}}))
    settings = {"image_processor_type": "ViTImageProcessor", "size": 64, "image_mean": [0.5] * 3, "image_std": [0.5] * 3}
    Path("vit/preprocessor_config.json").write_text(json.dumps(settings))
    (row,) = predict("photos --model vit")[1]
    assert row["class"] == "red" and math.isclose(float(row["confidence"]), math.e / np.exp([1, -1, -0.6]).sum(), rel_tol=1e-5)
    (answer,) = imgcalc.Predictor("vit/onnx/model.onnx").predict(["photos/1.png"])
    assert (answer.name, np.float32(answer.confidence)) == ("red", np.float32(row["confidence"]))
    for text in [json.dumps(settings | {"do_sharpen": True}), json.dumps(settings)[:-9]]:
        Path("vit/preprocessor_config.json").write_text(text)
        assert "--resize, --mean, --std" in run("predict photos --model vit --out u.csv", 1).stderr
    assert predict(f"photos --model vit {PLAIN}", "u.csv")[1][0]["class"] == "red"


def padding_has_a_colour_and_a_side():
    Image.new("L", (32, 64), 10).save("grey.jpg")
    save("m.onnx", [helper.make_node("Identity", ["x"], ["y"])], y=None)
    cases = [({"pad": 255}, 16, [255] * 3), ({"pad": 0, "pad_side": "end"}, 0, [0] * 3), ({"pad": (1, 2, 3), "scaled_jpeg": True}, 16, [1, 2, 3])]
    for options, left, colour in cases:
        predictor = imgcalc.Predictor(model="m.onnx", kind="numbers", filter="bilinear", range=255, mean=0, std=1, **options)
        expected = np.zeros((3, 64, 64)) + np.reshape(colour, (3, 1, 1))
        expected[:, :, left : left + 32] = 10
        np.testing.assert_array_equal(predictor.predict(["grey.jpg"])[0].values, expected.ravel())


def a_predictor_warns_of_what_it_assumes():
    save("m.onnx", [MEAN], mean=None)
    Image.new("I;16", (64, 64), 4000).save("deep.png")
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        levels = {"mean": [0.485, 0.456, 0.406], "std": [0.229, 0.224, 0.225]}
        predictor = imgcalc.Predictor("m.onnx", kind="classifier", **levels, threshold=0.9, model_classes=["a", "b, c", "d"])
        (answer,) = predictor.predict(["deep.png"])
    assert predictor.classes[1] == "b, c" and answer.name is None and answer.confidence < 0.9
    assert "--resize stretch" in str(said[0].message) and "white=" in str(said[1].message)


if __name__ == "__main__":
    for case in [
        yolox_is_decoded_and_padded_at_the_end,
        scores_beside_boxes_are_read_in_each_layout,
        further_columns_need_no_model,
        a_first_look_is_reused_and_has_a_report,
        files_from_phones_have_the_pixels_of_pillow,
        the_settings_beside_a_model_are_used_or_stop_the_run,
        padding_has_a_colour_and_a_side,
        a_predictor_warns_of_what_it_assumes,
    ]:
        with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
            case()
