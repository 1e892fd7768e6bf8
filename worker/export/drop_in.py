"""Joins students and their model in one ONNX file that has the model's own inputs, and the outputs that students can give.

Each step is an `If` that runs only if images are left. It gets their numbers and a table of images × values for each output,
overwrites their rows, and passes on the numbers of those that it is unsure of. Images with a deferred answer skip the later students.
"""

from typing import Any

import graphs
import numpy as np
import onnx
from graphs import Builder, Run
from model_input import ModelInput
from onnx import TensorProto, helper
from scores import Output, outputs_of

# The number of runs on which the result is checked.
RUNS = 4
# As in shared/src/model/calibration.rs.
SECOND_MAX = 0.99
# The best class keeps at least this multiple of an even share.
LEAD_MIN = 1.001
# Probabilities stay between these, so that their logits are finite in float32.
TINY = 1e-30
NEARLY_ONE = 1 - 1e-7


def confidence(add: Builder, logits: str, settings: dict[str, Any]) -> str:
    """`Model::confidence` of shared/src/model/students.rs, for each image."""
    threshold = float(settings["threshold"])

    def distance(shares: str) -> str:
        above = add("Sub", shares, threshold)
        return add("Max", add("Div", above, 1 - threshold), add("Div", above, -threshold))

    if settings["kind"] == "labels":
        # Unlike ReduceMin, this is written in the same way in all opsets.
        least, _ = add.several(2, "TopK", distance(add("Sigmoid", logits)), [1], largest=0)
        return add("Reshape", least, [-1])
    both, _ = add.several(2, "TopK", add("Softmax", logits), [2])
    first = add("Gather", both, 0, axis=1)
    gap = add("Sub", first, add("Gather", both, 1, axis=1))
    if not settings.get("rules", {}).get("abstains"):
        return gap
    own = distance(first)
    return add("Where", add("Less", first, threshold), own, add("Min", own, gap))


def is_deferred(add: Builder, logits: str, settings: dict[str, Any], answers: list[list[int]], classes: int) -> str:
    """Whether `Model::decision` is one of these answers, for each image."""
    threshold = float(settings["threshold"])
    if settings["kind"] == "labels":
        # The labels that an image and an answer do not share are those of both, less twice the common ones.
        given = add("Cast", add("GreaterOrEqual", add("Sigmoid", logits), threshold), to=TensorProto.FLOAT)
        named = sorted(set().union(*answers)) or [0]
        members = np.stack([np.isin(named, answer) for answer in answers], 1).astype(float)
        common = add("MatMul", add("Gather", given, named, axis=1), 2 * members)
        apart = add("Sub", add("Add", add("ReduceSum", given, [1]), members.sum(0)), common)
        least, _ = add.several(2, "TopK", apart, [1], largest=0)
        return add("Less", add("Reshape", least, [-1]), 0.5)
    shares = add("Softmax", logits)
    decision = add("ArgMax", shares, axis=1, select_last_index=1)
    if settings.get("rules", {}).get("abstains"):
        decision = add("Where", add("Less", add("GatherElements", shares, decision, axis=1), threshold), classes, decision)
    listed = np.isin(np.arange(classes + 1), [answer[0] if answer else classes for answer in answers])
    return add("Greater", add("Gather", listed.astype(float), add("Reshape", decision, [-1])), 0.5)


def is_watched(add: Builder, logits: str, sure: str, watched: list[tuple[int, float]], classes: int) -> str:
    """`is_watched` of shared/src/model/students.rs, for each image. `sure` has the confidences."""
    most = np.full(classes, -1.0)
    for number, own in watched:
        most[number] = own
    _, guesses = add.several(2, "TopK", logits, [2])
    return add("LessOrEqual", sure, add("Gather", most, add("Gather", guesses, 1, axis=1)))


def calibrated(add: Builder, logits: str, settings: dict[str, Any], knots: list[list[float]], classes: int) -> str:
    """The logits of `Calibration::apply` of shared/src/model/calibration.rs."""
    # The map is a sum of ramps, one between each two knots. The added knot gives a constant map a ramp too.
    before, after = np.array([*knots, [2, knots[-1][1]]], np.float32).T.astype(float)

    def mapped(scores: str) -> str:
        ramps = add("Div", add("Sub", add("Unsqueeze", scores, [2]), before[:-1]), np.maximum(np.diff(before), TINY))
        rise = add("Squeeze", add("MatMul", add("Clip", ramps, 0.0, 1.0), np.diff(after)[:, None]), [2])
        return add("Clip", add("Add", rise, float(after[0])), TINY, NEARLY_ONE)

    if settings["kind"] == "labels":
        scores = mapped(add("Sigmoid", logits))
        return add("Log", add("Div", scores, add("Sub", 1.0, scores)))
    highest, best = add.several(2, "TopK", add("Softmax", logits), [1])
    top = add("Max", mapped(highest), LEAD_MIN / classes)
    rest = add("Sub", 1.0, top)
    without_best = add("ScatterElements", logits, best, add("Sub", top, 1 / TINY), axis=1)
    others = add("Mul", add("Softmax", without_best), rest)
    mean = add("Div", rest, classes - 1.0)
    second, _ = add.several(2, "TopK", others, [1])
    spread = add("Min", add("Div", add("Mul", add("Sub", top, mean), SECOND_MAX), add("Max", add("Sub", second, mean), TINY)), 1.0)
    others = add("Add", add("Mul", spread, others), add("Mul", add("Sub", 1.0, spread), mean))
    result = add("Log", add("Max", add("ScatterElements", others, best, top, axis=1), TINY))
    # A softmax ignores the logits' mean, so that stays as it was.
    return add("Add", result, add("Div", add("ReduceSum", add("Sub", logits, result), [1]), float(classes)))


class Steps:
    """Adds the steps of a cascade to a graph, in order."""

    def __init__(self, add: Builder, image: ModelInput, outputs: list[Output], cascade: dict[str, Any]) -> None:
        self.add = add
        self.image = image
        self.outputs = outputs
        self.cascade = cascade
        self.images = image.name if image.has_batch else add("Unsqueeze", image.name, [0])
        count = add("Shape", self.images, end=1)
        self.all = add("Range", 0, add("Squeeze", count), 1)
        self.left = self.all
        self.deferred = add("Range", 0, 0, 1)
        empty = (add("ConstantOfShape", add("Concat", count, [output.width], axis=0)) for output in outputs)
        self.tables = [add("Cast", table, to=output.element) for table, output in zip(empty, outputs, strict=True)]

    def student(self, graph: onnx.GraphProto, keep: int, knots: list[list[float]]) -> None:
        add = self.add.branch()
        images = self.images if self.left == self.all else add("Gather", self.images, self.left)
        logits = add.insert(graph, {"planes": self.image.planes(add, images, keep, self.cascade)})["logits"]
        classes = max(output.width for output in self.outputs)
        given = calibrated(add, logits, self.image.settings, knots, classes) if knots else logits
        rows = [output.of_student(add, given, self.image.settings) for output in self.outputs]
        sure = confidence(add, logits, self.image.settings)
        is_sure = add("GreaterOrEqual", sure, float(self.cascade["threshold"]))
        reasons = []
        if answers := self.cascade.get("deferred"):
            reasons.append(is_deferred(add, logits, self.image.settings, answers, classes))
        if watched := self.cascade.get("watched"):
            reasons.append(is_watched(add, logits, sure, watched, classes))
        deferred = self.deferred
        if reasons:
            is_passed = add("And", is_sure, add("Or", reasons[0], reasons[-1]))
            deferred = add("Concat", deferred, add("Compress", self.left, is_passed, axis=0), axis=0)
        runs = self.any_left()
        if self.cascade.get("has_one_size", True):
            # The model may take other sizes too, but its students were tested on this one.
            runs = self.add("And", runs, self.image.has_usual_size(self.add))
        self.finish_step(runs, add, rows, add("Compress", self.left, add("Not", is_sure), axis=0), deferred)

    def model(self, graph: onnx.GraphProto) -> dict[str, str]:
        self.left = self.add("Concat", self.left, self.deferred, axis=0)
        add = self.add.branch()
        takes_any = self.image.takes_any_batch
        inputs = {
            name: add("Gather", name, self.left) if takes_any and not any(shape[:1]) else name
            for name, shape in self.image.shapes.items()
        }
        results = add.insert(graph, self.image.shrunk(add, inputs))
        rows = [add("Reshape", results[output.name], [-1, output.width]) for output in self.outputs]
        self.finish_step(self.any_left(), add, rows if takes_any else [add("Gather", own, self.left) for own in rows], self.left, self.deferred)
        return {
            output.name: self.add("Reshape", table, np.array(output.shape, np.int64))
            for output, table in zip(self.outputs, self.tables, strict=True)
        }

    def any_left(self) -> str:
        return self.add("Greater", self.add("Size", self.left), 0)

    def finish_step(self, runs: str, add: Builder, rows: list[str], left: str, deferred: str) -> None:
        places = add("Unsqueeze", self.left, [1])
        tables = [add("ScatterND", table, places, own) for table, own in zip(self.tables, rows, strict=True)]
        self.left, self.deferred, *self.tables = self.add.several(
            2 + len(tables),
            "If",
            runs,
            then_branch=add.returning([left, deferred, *tables]),
            else_branch=self.add.branch().returning([self.left, self.deferred, *self.tables]),
        )


def joined(file: bytes, students: list[bytes], cascade: dict[str, Any], outputs: list[Output]) -> bytes:
    model = graphs.opened(file)
    graph = helper.make_graph([], model.graph.name, model.graph.input, model.graph.output, doc_string=model.graph.doc_string)
    add = Builder(graph)
    image = ModelInput(graph, cascade["model"])
    if students:
        graphs.replace(graph.output, [value for value in graph.output if any(value.name == own.name for own in outputs)])
        steps = Steps(add, image, outputs, cascade)
        calibrations = cascade.get("calibrations") or [[]] * len(students)
        for student, keep, knots in zip(students, cascade["keeps"], calibrations, strict=True):
            steps.student(graphs.opened(student, graphs.opset(model)).graph, keep, knots)
        results = steps.model(model.graph)
    else:
        results = add.insert(model.graph, image.shrunk(add, {name: name for name in image.shapes}))
    graph.node.extend(helper.make_node("Identity", [value], [name]) for name, value in results.items())
    model.graph.CopyFrom(graph)
    return bytes(model.SerializeToString())


def results_of(file: bytes, runs: list[Run]) -> list[list[Any]]:
    session = graphs.session(file)
    return [session.run(None, run) for run in runs]


def drop_in_file(file: bytes, students: list[bytes], cascade: dict[str, Any], sample: list[Run]) -> bytes:
    """`cascade` has the `model`'s settings, the format's `block`, `factor` and `dead_zone`, the `keeps` and the `threshold`.

    It may list the answers that are `deferred` to the model, the classes that are `watched` and the students' `calibrations`,
    and deny that the preprocessing `has_one_size`.
    """
    settings = cascade["model"]
    if students and settings.get("whole") and not settings.get("via_input"):
        raise ValueError("these students read the whole image, which the model's input does not hold; use the host instead")
    model = graphs.opened(file, opset_min=1)
    runs = [graphs.typed(run, graphs.input_types(model)) for run in (sample if students else sample[:RUNS])]
    results = results_of(file, runs)
    if not students and not settings.get("rules", {}).get("shrink"):
        return file
    outputs = outputs_of(model.graph, ModelInput(model.graph, settings), runs, results) if students else []
    del model
    if students:
        # No student reaches this threshold, so every step runs.
        results_of(joined(file, students, cascade | {"threshold": 2}, outputs), runs[:1])
    result = joined(file, students, cascade, outputs)
    results_of(result, runs[:RUNS])
    return result
