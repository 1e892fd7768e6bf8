"""Tests for drop-in files and int8 models: `python3 -m unittest test_faster`. `make test-all` runs them."""

import io
import json
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import graphs
import numpy as np
import onnx
import run
from drop_in_time import Reader
from model_input import ModelInput
from PIL import Image

SETTINGS = {"kind": "classifier", "outputs": ["y"], "size": {"height": 16, "width": 24}, "channels": 3, "bgr": False}
SETTINGS |= {"mean": [120, 110, 100], "std": [50, 60, 70], "threshold": 0.6, "whole": None}
CASCADE = {"block": 8, "factor": 12, "dead_zone": 20, "keeps": [2, 3], "threshold": 0.4}
# None of their coefficients is so near a tie that float32 could round it differently.
LEVELS = np.random.default_rng(1).integers(0, 256, (24, 3, 16, 24))
# The names are also those of students, and of new values.
BODY = "v0 = GlobalAveragePool(x) planes = Flatten(v0) logits = MatMul(planes, w)"


def weights(*shape):
    return np.random.default_rng(shape).normal(0, 1, shape).astype(np.float32)


def parsed(text, opset=17, **arrays):
    head = f'ir_version: {3 if opset < 9 else 10}, opset_import: ["": {opset}, "own": 1], metadata_props: ["names": "a, b"]'
    model = onnx.parser.parse_model(f"<{head}> net {text}")
    model.graph.initializer.extend(onnx.numpy_helper.from_array(array, name) for name, array in arrays.items())
    return model.SerializeToString()


def classifier(end="y = Identity(logits)", outputs="float[n,4] y", inputs="float[n,3,16,24] x", opset=17, functions=""):
    return parsed(f"({inputs}) => ({outputs}) {{ {BODY} {end} }} {functions}", opset, w=20 * weights(3, 4))


def student(keep, classes=4):
    body = "x = Cast<to=1>(planes) rows = ReduceMean<axes=[3]>(x) flat = Flatten(rows) logits = MatMul(flat, w)"
    text = f"(int16[n,3,{2 * keep},{3 * keep}] planes) => (float[n,{classes}] logits) {{ {body} }}"
    return parsed(text, w=weights(6 * keep, classes) / 4)


def normalised(levels, settings=SETTINGS):
    mean, std = (np.reshape(settings[name][: levels.shape[1]], (-1, 1, 1)) for name in ("mean", "std"))
    return ((levels[:, :: -1 if settings["bgr"] else 1] - mean) / std).astype(np.float32)


def stored(levels, keep):
    """The steps of FORMAT.md, one by one."""
    planes = levels - 128.0
    if levels.shape[1] == 3:
        red, green, blue = planes.swapaxes(0, 1)
        luma = 0.299 * red + 0.587 * green + 0.114 * blue
        planes = np.stack([luma, (blue - luma) / 1.772, (red - luma) / 1.402], 1)
    dct = [[np.cos((2 * x + 1) * i * np.pi / 16) / (2 if i else 8**0.5) for x in range(8)] for i in range(keep)]
    exact = np.einsum("ncuyvx,iy,jx->ncuivj", planes.reshape(len(levels), -1, 2, 8, 3, 8), dct, dct)
    zone = np.full((keep, 1, keep), 20)
    zone[0, 0, 0] = 0
    values = np.sign(exact) * ((200 * np.floor(np.abs(exact).round(6) + 0.5) + (100 - zone) * 12) // 2400)
    return values.reshape(len(levels), -1, 2 * keep, 3 * keep).astype(np.int16)


def call(verb, sample, **files):
    files["shapes"] = json.dumps([[["x", x.shape]] for x in sample]).encode()
    files["values"] = b"".join(x.astype("<f4").tobytes() for x in sample)
    with tempfile.TemporaryDirectory() as folder, mock.patch.object(run, "FOLDER", Path(folder)):
        for name, content in files.items():
            Path(folder, name).write_bytes(content)
        return verb()


def drop_in(model, sample, keeps=(2, 3), classes=4, cascade=None, **settings):
    cascade = json.dumps(CASCADE | (cascade or {}) | {"keeps": keeps, "model": SETTINGS | settings}).encode()
    students = {f"student-{nth}": student(keep, classes) for nth, keep in enumerate(keeps)}
    return call(run.drop_in, sample, model=model, cascade=cascade, **students)


def answers(file, batches, output=0):
    session = graphs.session(file)
    return np.array([session.run(None, {session.get_inputs()[0].name: batch})[output] for batch in batches])


def outside(file):
    model = onnx.load_from_string(file)
    return model.graph.input[0], list(model.graph.output), list(model.metadata_props)


def softmax(logits):
    return np.exp(logits) / np.exp(logits).sum(1, keepdims=True)


def sigmoid(logits):
    return 1 / (1 + np.exp(-logits))


def gap(logits):
    return np.diff(np.sort(softmax(logits)))[:, -1]


def distance(shares):
    return np.where(shares > 0.6, (shares - 0.6) / 0.4, 1 - shares / 0.6)


X = normalised(LEVELS)


class DropIn(unittest.TestCase):
    def check(self, model, batches=(X,), form=None, confidence=gap, output=0, classes=4, **settings):
        file = drop_in(model, batches, classes=classes, **settings)
        onnx.checker.check_model(file, full_check=True)
        self.assertEqual(outside(file), outside(model))
        expected = answers(model, batches, output)
        mean = expected.mean()
        form = form or (lambda logits: logits - logits.mean(1, keepdims=True) + mean)
        steps = np.zeros(len(X))
        for keep in (3, 2):
            (logits,) = answers(student(keep, classes), [stored(LEVELS, keep)])
            is_sure = confidence(logits) >= CASCADE["threshold"]
            expected.reshape(len(X), -1)[is_sure] = form(logits)[is_sure]
            steps[is_sure] = keep
        self.assertEqual(set(steps), {0, 2, 3})
        np.testing.assert_allclose(answers(file, batches, output), expected, atol=1e-3)

    def test_every_kind_of_input_gives_the_values_of_the_format(self):
        plain = {"mean": [0] * 3, "std": [1] * 3}
        padded = {"padded": {"height": 20, "width": 28}}
        cases = [("float", {}), ("float", {"bgr": True}), ("float", {"channels": 1}), ("float", padded)]
        for kind, own in [*cases, ("float16", {}), ("uint8", plain), ("int32", plain)]:
            for axes in [(0, 1, 2, 3), (0, 2, 3, 1)]:
                with self.subTest(kind=kind, own=own, axes=axes):
                    settings = SETTINGS | own
                    levels = LEVELS[:, : settings["channels"]]
                    x = np.pad(normalised(levels, settings), [(0, 0)] * 2 + [(0, 4 * (own == padded))] * 2).transpose(axes)
                    model = onnx.load_from_string(parsed(f"({kind}{list(x.shape)} x) => () {{}}"))
                    add = graphs.Builder(model.graph)
                    add.returning([ModelInput(model.graph, settings).planes(add, "x", 3, CASCADE)])
                    (planes,) = answers(model.SerializeToString(), [x.astype(graphs.input_types(model)["x"])])
                    np.testing.assert_array_equal(planes, stored(levels, 3))

    def test_the_first_sure_step_answers_in_any_batch(self):
        self.check(classifier())
        self.check(classifier(), X[:, None])
        for batch in (1, 4):
            self.check(classifier(inputs=f"float[{batch},3,16,24] x", outputs=f"float[{batch},4] y"), np.split(X, 24 // batch))
        text = "(float[3,16,24] x) => (float[4] y) { mean = ReduceMean<axes=[1,2], keepdims=0>(x) y = MatMul(mean, w) }"
        self.check(parsed(text, w=20 * weights(3, 4)), X)

    def test_students_answer_in_the_form_of_each_output(self):
        self.check(classifier("y = LogSoftmax(logits)"), form=lambda logits: np.log(softmax(logits)))
        self.check(classifier("p = Softmax(logits) y = Cast<to=10>(p)", "float16[n,4] y"), form=softmax)
        self.check(classifier("y = Unsqueeze<axes=[2,3]>(logits)", "float[n,4,1,1] y", opset=11))
        three = classifier("y = Softmax(logits) v1 = ArgMax<axis=1, keepdims=0>(y)", "float[n,4] logits, float[n,4] y, int64[n] v1")
        self.check(three)
        self.check(three, output=2, form=lambda logits: logits.argmax(1)[:, None])

    def test_labels_and_abstentions_have_their_own_confidence(self):
        def abstaining(logits):
            first = softmax(logits).max(1)
            return np.minimum(distance(first), np.where(first < 0.6, 1, gap(logits)))

        labels = {"kind": "labels", "confidence": lambda logits: distance(sigmoid(logits)).min(1)}
        self.check(classifier(), form=np.array, rules={"scores": "logits"}, **labels)
        one = classifier("mean = ReduceMean<axes=[1], keepdims=0>(logits) y = Sigmoid(mean)", "float[n] y")
        self.check(one, form=sigmoid, classes=1, **labels)
        self.check(classifier(), confidence=abstaining, rules={"abstains": True})

    def test_old_and_new_files_are_joined(self):
        self.check(classifier("y = Softmax(logits)", inputs="float[n,3,16,24] x, float[3,4] w", opset=7), form=softmax)
        function = '<domain: "own", opset_import: ["": 21]> Twice (a) => (b) { b = Add(a, a) }'
        self.check(classifier("y = own.Twice(logits)", opset=21, functions=function))
        branches = "then_branch = a () => (float[n,4] p) { p = Neg(logits) }, else_branch = b () => (float[n,4] q) { q = Abs(logits) }"
        self.check(classifier(f"size = Size(x) any = Cast<to=9>(size) y = If<{branches}>(any)"))

    def test_the_model_answers_at_other_sizes(self):
        model = classifier(inputs="float[n,3,rows,columns] x")
        self.check(model)
        turned = [X.swapaxes(2, 3)]
        np.testing.assert_allclose(answers(drop_in(model, [X]), turned), answers(model, turned), atol=1e-6)

    def test_the_input_shrinks_to_whole_strides(self):
        x = 4 * np.random.default_rng(0).integers(0, 64, (2, 3, 64, 128))
        half = x.reshape(2, 3, 32, 2, 64, 2).mean((3, 5))
        for kind, whole, expected in [
            ("float[n,3,?,?]", x.astype(np.float32), half),
            ("uint8[?,?,3]", x[0].T.astype(np.uint8), half[0].T),
        ]:
            file = drop_in(parsed(f"({kind} x) => ({kind} y) {{ y = Identity(x) }}"), [whole], [], rules={"shrink": 45})
            np.testing.assert_array_equal(answers(file, [whole])[0], expected)

    def test_inputs_of_any_size_give_students_the_pixels_under_the_centres(self):
        for height, width in [(13, 23), (19, 29), (32, 17)]:
            levels = np.random.default_rng(0).integers(0, 256, (4, 3, height, width))
            picture = levels[:, :, np.int64((np.arange(16) + 0.5) * height / 16)][..., np.int64((np.arange(24) + 0.5) * width / 24)]
            (logits,) = answers(student(2), [stored(picture, 2)])
            for shape, axes, back in [("3,?,?", (0, 1, 2, 3), "0,1,2,3"), ("?,?,3", (0, 2, 3, 1), "0,3,1,2")]:
                text = f"(float[n,{shape}] x) => (float[n,4] y) {{ t = Transpose<perm=[{back}]>(x) {BODY.replace('(x)', '(t)')} y = Softmax(logits) }}"
                cascade = {"threshold": 0, "has_one_size": False}
                file = drop_in(parsed(text, w=weights(3, 4)), [X.transpose(axes)], cascade=cascade, whole=SETTINGS["size"], via_input=True)
                np.testing.assert_allclose(answers(file, [normalised(levels).transpose(axes)])[0], softmax(logits), atol=1e-4)

    def scaled(self, operator, kind, unit, zero, settings):
        """The scores of a model, those of a file in which a student always answers, and that student's logits."""
        element = getattr(onnx.TensorProto, kind.upper())
        end = f"p = {operator}(logits) m = Mul(p, unit) s = Add(m, zero) y = Cast<to={element}>(s)"
        text = f"(float[n,3,16,24] x) => ({kind}[n,4] y) {{ {BODY} {end} }}"
        model = parsed(text, w=20 * weights(3, 4), unit=np.float32([unit]), zero=np.float32([zero]))
        before, after = (answers(file, [X])[0] for file in (model, drop_in(model, [X], cascade={"threshold": 0}, **settings)))
        self.assertEqual(before.dtype, after.dtype)
        return before, after, answers(student(2), [stored(LEVELS, 2)])[0]

    def test_scaled_probabilities_keep_their_scale_and_their_answers(self):
        for kind, unit, zero in [("uint8", 256, 0), ("int8", 256, -128), ("double", 100, 0), ("int64", 2, 0)]:
            rules = {"scores": "probabilities", "scale": {"zero": zero, "unit": unit}}
            _, after, logits = self.scaled("Softmax", kind, unit, zero, {"rules": rules})
            np.testing.assert_allclose(after, zero + unit * softmax(logits), atol=1)
            np.testing.assert_array_equal(after.argmax(1), logits.argmax(1))
            _, after, logits = self.scaled("Sigmoid", kind, unit, zero, {"rules": rules, "kind": "labels"})
            np.testing.assert_allclose(after, zero + unit * sigmoid(logits), atol=1)
            np.testing.assert_array_equal(after >= zero + 0.6 * unit, sigmoid(logits) >= 0.6)

    def test_logits_keep_their_offset_and_similarities_their_range(self):
        quantised = {"rules": {"scores": "logits", "scale": {"zero": 0, "unit": 4}}}
        for kind, unit, zero, settings in [("float", 1, 100, {}), ("uint8", 4, 128, quantised)]:
            before, after, logits = self.scaled("Identity", kind, unit, zero, settings)
            np.testing.assert_allclose(after, before.mean() + unit * (logits - logits.mean(1, keepdims=True)), atol=1.5)
        _, after, logits = self.scaled("Sigmoid", "float", 0.15, 0.2, {})
        self.assertTrue(0.199 < after.min() < 0.22 and 0.33 < after.max() < 0.351)
        np.testing.assert_array_equal(after.argsort(1), logits.argsort(1))

    def test_deferred_answers_go_straight_to_the_model(self):
        decisions = [
            ({}, "Softmax", softmax, lambda shares: [int(shares.argmax())]),
            ({"rules": {"abstains": True}}, "Softmax", softmax, lambda shares: np.flatnonzero(shares >= 0.6).tolist()),
            ({"kind": "labels"}, "Sigmoid", sigmoid, lambda shares: np.flatnonzero(shares >= 0.6).tolist()),
        ]
        for settings, operator, form, decide in decisions:
            for classes in (4, 1000):
                model = parsed(f"(float[n,3,16,24] x) => (float[n,{classes}] y) {{ {BODY} y = {operator}(logits) }}", w=weights(3, classes))
                first, second = (form(answers(student(keep, classes), [stored(LEVELS, keep)])[0]) for keep in (2, 3))
                some = [*map(decide, first[:2]), decide(second[0])]
                for deferred in [[], [[]], some, some + [[one] for one in range(1, classes)]]:
                    steps = zip(first, answers(model, [X])[0], strict=True)
                    expected = [last if decide(own) in deferred else own for own, last in steps]
                    file = drop_in(model, [X], classes=classes, cascade={"threshold": 0, "deferred": deferred}, **settings)
                    np.testing.assert_allclose(answers(file, [X])[0], expected, atol=1e-4)

    def test_a_watched_second_guess_goes_to_the_model_up_to_its_confidence(self):
        model = parsed(f"(float[n,3,16,24] x) => (float[n,4] y) {{ {BODY} y = Softmax(logits) }}", w=weights(3, 4))
        first = softmax(answers(student(2, 4), [stored(LEVELS, 2)])[0])
        seconds = first.argsort(1)[:, -2]
        gaps = np.diff(np.sort(first)[:, -2:])[:, 0]
        watched = int(np.bincount(seconds).argmax())
        most = float(np.sort(gaps[seconds == watched])[:2].mean())
        goes_on = (seconds == watched) & (gaps <= most)
        self.assertEqual(goes_on.sum(), 1)
        file = drop_in(model, [X], cascade={"threshold": 0, "watched": [[watched, most]]})
        expected = np.where(goes_on[:, None], answers(model, [X])[0], first)
        np.testing.assert_allclose(answers(file, [X])[0], expected, atol=1e-4)

    def test_a_calibrated_student_gives_the_mapped_scores_and_the_same_answers(self):
        logits = answers(student(2, 4), [stored(LEVELS, 2)])[0]
        for kind, function, knots in [
            ("classifier", softmax, [[0.4, 0.27], [0.7, 0.3], [0.9, 0.99]]),
            ("classifier", softmax, [[1, 0.9]]),
            ("labels", sigmoid, [[0, 0], [0.3, 0.1], [0.6, 0.6], [0.8, 0.95]]),
        ]:
            model = classifier(f"y = {function.__name__.title()}(logits)")
            file = drop_in(model, [X], cascade={"threshold": 0, "calibrations": [knots, []]}, kind=kind)
            before, after = function(logits), answers(file, [X])[0]
            if kind == "classifier":
                np.testing.assert_array_equal(after.argmax(1), before.argmax(1))
                before, after = before.max(1), after.max(1)
            np.testing.assert_allclose(after, np.interp(before, *np.transpose(knots)), atol=1e-4)

    def test_outputs_that_students_cannot_give_are_left_out(self):
        model = classifier("y = Neg(logits)", "float[n,3] planes, float[n,4] y, float[n,4] logits")
        file = drop_in(model, [X])
        onnx.checker.check_model(file, full_check=True)
        self.assertEqual(outside(file)[1], outside(model)[1][1:2])

    def test_students_of_whole_images_are_refused(self):
        self.assertRaisesRegex(ValueError, "whole image", drop_in, classifier(), [X], whole={"height": 8, "width": 8})


class Int8(unittest.TestCase):
    def check(self, model, sample, quantised):
        file = call(run.quantise_model, sample, model=model)
        self.assertEqual(outside(file), outside(model))
        arrays = onnx.load_from_string(file).graph.initializer
        self.assertEqual({array.name[0] for array in arrays if array.data_type == array.INT8 and len(array.dims) > 1}, quantised)
        expected = answers(model, sample[:1])
        self.assertLess(np.abs(answers(file, sample[:1]) - expected).mean(), 0.05 * expected.std())
        return file

    def test_an_old_detector_decodes_its_boxes_in_floats(self):
        text = """(float[n,3,rows,columns] x, float[8,3,3,3] a) => (float[n,1,?,?] y) {
            first = Conv(x, a) gate = Sigmoid(first) active = Mul(first, gate) second = Conv(active, b) head = Conv(second, c)
            last = Transpose<perm=[0,3,2,1]>(head) shares = Softmax<axis=3>(last) back = Transpose<perm=[0,3,2,1]>(shares)
            y = Conv(back, d) }"""
        model = parsed(text, 9, a=weights(8, 3, 3, 3) / 20, b=weights(8, 8, 1, 1), c=weights(4, 8, 1, 1) / 4, d=weights(1, 4, 1, 1))
        file = self.check(model, [X[:4], X[4:9, :, :12]], {"a", "b"})
        self.assertRaisesRegex(ValueError, "already quantised", call, run.quantise_model, [X], model=file)

    def test_a_transformer_has_only_its_inner_products_in_integers(self):
        text = """(uint8[n,3,16,24] x) => (float[n,2,3,4] y) {
            levels = Cast<to=1>(x) patches = Conv<strides=[8,8]>(levels, a) tokens = Transpose<perm=[0,2,3,1]>(patches)
            normal = LayerNormalization(tokens, s) inner = MatMul(normal, b) sum = Add(inner, tokens) y = MatMul(sum, c) }"""
        model = parsed(text, a=weights(8, 3, 8, 8) / 1000, s=weights(8), b=weights(8, 8), c=weights(8, 4))
        self.check(model, [LEVELS.astype(np.uint8)], {"b"})

    def test_models_that_cannot_gain_are_refused(self):
        halves = parsed(f"(float16[n,3,16,24] x) => (float16[n,4] logits) {{ {BODY} }}", w=weights(3, 4).astype(np.float16))
        self.assertRaisesRegex(ValueError, "float16", call, run.quantise_model, [X], model=halves)
        self.assertRaisesRegex(ValueError, "no inner", call, run.quantise_model, [X], model=classifier())


class Float16(unittest.TestCase):
    def test_only_the_inside_of_a_model_changes(self):
        model = classifier()
        file = call(run.halve_model, [], model=model)
        onnx.checker.check_model(file, full_check=True)
        self.assertEqual(outside(file), outside(model))
        self.assertEqual({array.data_type for array in onnx.load_from_string(file).graph.initializer}, {onnx.TensorProto.FLOAT16})
        np.testing.assert_allclose(answers(file, [X]), answers(model, [X]), atol=0.02)
        self.assertRaisesRegex(ValueError, "float16 already", call, run.halve_model, [], model=file)


class Timing(unittest.TestCase):
    def png(self, levels):
        file = io.BytesIO()
        Image.fromarray(np.uint8(levels.transpose(1, 2, 0))).save(file, "PNG")
        return file.getvalue()

    def test_a_fixed_batch_is_filled_with_the_model_s_own_inputs(self):
        settings = SETTINGS | {"resize": "letterbox:bilinear", "bgr": True}
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "a").write_bytes(self.png(LEVELS[0, :, :10]))
            reader = Reader(Path(folder), graphs.opened(classifier(inputs="float[4,3,16,24] x")), settings)
            runs = reader.runs([reader.picture({"name": "a", "scaled": [24, 10], "box": [0, -3, 24, 13]})] * 5)
        expected = normalised(np.pad(LEVELS[:1, :, :10], [(0, 0), (0, 0), (3, 3), (0, 0)], constant_values=114), settings)
        np.testing.assert_allclose([run["x"] for run in runs], np.broadcast_to(expected, (2, 4, 3, 16, 24)), atol=1e-5)

    def test_each_number_of_images_gets_a_row(self):
        files = [{"name": "a", "scaled": [24, 16], "box": [0, 0, 24, 16]}] * 3
        order = {"model": SETTINGS | {"resize": "stretch:opencv"}, "cores": 4, "runs": [{"at_once": count, "files": files} for count in (40, 1)]}
        inputs = {"drop-in": drop_in(classifier(), [X]), "model": classifier(), "order": json.dumps(order).encode(), "a": self.png(LEVELS[0])}
        times = json.loads(call(run.time_drop_in, [], **inputs))
        self.assertEqual((times["on_gpu"], [row["at_once"] for row in times["rows"]]), (False, [40, 1]))
        self.assertTrue(all(0 < row[side]["net_us"] < row[side]["time_us"] for row in times["rows"] for side in ("drop_in", "model")))
