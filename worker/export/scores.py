"""Finds out what a model's outputs are, and gives a student's logits their type and scale."""

import dataclasses
import math
from typing import Any

import numpy as np
import onnx
from graphs import Builder, Run
from model_input import ModelInput
from numpy.typing import NDArray
from onnx import TensorProto, helper

# How far a sum of probabilities may be from 1, as in shared/infer/src/model/outputs.rs.
TOLERANCE = 2e-3
KEEPING_VALUES = ("Cast", "Flatten", "Identity", "Reshape", "Squeeze", "Unsqueeze")


@dataclasses.dataclass
class Form:
    """Scores are `zero` + `unit` × `operator`(logits)."""

    operator: str
    zero: float = 0
    unit: float = 1
    #: Whether the logits first lose their mean, which a softmax ignores and a student so never learns.
    is_centred: bool = False
    #: How far below and above that mean they may lie.
    reach: tuple[float, float] | None = None

    def probabilities(self, values: NDArray[Any], has_labels: bool) -> NDArray[Any]:
        own: NDArray[Any] = (values - self.zero) / self.unit
        if self.operator in ("Sigmoid", "Softmax"):
            return own
        return np.asarray((1 + np.tanh(own / 2)) / 2 if has_labels else np.exp(own - np.logaddexp.reduce(own, 1, keepdims=True)))


@dataclasses.dataclass
class Output:
    name: str
    element: int
    shape: list[int]
    #: The number of values for each image.
    width: int
    form: Form

    def of_student(self, add: Builder, logits: str, settings: dict[str, Any]) -> str:
        form = self.form
        if form.operator == "ArgMax":
            return add("Cast", add("ArgMax", logits, axis=1), to=self.element)
        own = add(form.operator, logits)
        if form.is_centred:
            own = add("Sub", own, add("Div", add("ReduceSum", own, [1]), float(self.width)))
        if form.reach:
            excess, _ = add.several(2, "TopK", add("Max", *(add("Div", own, end) for end in form.reach)), [1])
            own = add("Div", own, add("Max", excess, 1.0))
        scores = add("Add", add("Mul", own, float(form.unit)), float(form.zero))
        if helper.tensor_dtype_to_np_dtype(self.element).kind != "f":
            scores = self.rounded(add, scores, own, settings)
        return add("Cast", scores, to=self.element)

    def rounded(self, add: Builder, scores: str, unscaled: str, settings: dict[str, Any]) -> str:
        """Integers within the type that give the same answer: rounding must neither cross the threshold nor cause a tie."""
        limits = np.iinfo(np.uint8 if self.element == TensorProto.BOOL else helper.tensor_dtype_to_np_dtype(self.element))
        has_labels = settings["kind"] == "labels"
        scores = add("Min", add("Round", scores), float(limits.max))
        if self.form.operator in ("Sigmoid", "Softmax") and (has_labels or settings.get("rules", {}).get("abstains")):
            threshold = float(settings["threshold"])
            least = float(math.ceil(self.form.zero + self.form.unit * threshold - 1e-9))
            scores = add("Where", add("Less", unscaled, threshold), add("Min", scores, least - 1), add("Max", scores, least))
        if not has_labels:
            best = add("ArgMax", unscaled, axis=1)
            top = add("Max", add("GatherElements", scores, best, axis=1), limits.min + 1.0)
            scores = add("ScatterElements", add("Min", scores, add("Sub", top, 1.0)), best, top, axis=1)
        return add("Clip", scores, float(limits.min), float(limits.max))


def form_of(values: NDArray[Any], has_labels: bool, rules: dict[str, Any]) -> Form:
    """`rules` are the `Rules` of shared/src/model/rules.rs. Without a scale, a classifier's scores show what they are."""
    scale = rules.get("scale", {})
    if has_labels:
        return Form("Identity" if rules.get("scores") == "logits" else "Sigmoid", **scale)
    if rules.get("scores") == "probabilities":
        return Form("Softmax", **scale)
    if not scale and values.min() >= 0 and np.abs(values.sum(1) - 1).max() < TOLERANCE:
        return Form("Softmax")
    if not scale and np.abs(np.logaddexp.reduce(values, 1)).max() < TOLERANCE:
        return Form("LogSoftmax")
    finite = values[np.isfinite(values)]
    least, mean, most = float(finite.min()), float(finite.mean()), float(finite.max())
    # Similarities lie so close together that a student's errors can exceed their whole range. A threshold needs the softmax unchanged.
    is_narrow = not scale and not rules.get("abstains") and least < mean < most <= least + 2
    # Ordinary logits lie around zero, as a student's do.
    if not scale and not is_narrow and 4 * abs(mean) < finite.std():
        return Form("Identity")
    return Form("Identity", mean, scale.get("unit", 1), is_centred=True, reach=(least - mean, most - mean) if is_narrow else None)


def outputs_of(graph: onnx.GraphProto, image: ModelInput, runs: list[Run], results: list[list[Any]]) -> list[Output]:
    """Those that students can give: the scores that are read, the same scores in another form, and the best class."""
    counts = [len(run[image.name]) if image.has_batch else 1 for run in runs]
    tables = {}
    for value, arrays in zip(graph.output, zip(*results, strict=True), strict=True):
        if all(isinstance(array, np.ndarray) and array.dtype.kind in "fiub" for array in arrays):
            widths = {array.size / count for array, count in zip(arrays, counts, strict=True)}
            if len(widths) == 1 and min(widths) >= 1 and min(widths).is_integer():
                tables[value.name] = np.concatenate(arrays, axis=None).reshape(sum(counts), -1)
    has_labels = image.settings["kind"] == "labels"
    rules = image.settings.get("rules", {})
    chosen = (image.settings["outputs"] or [graph.output[0].name])[0]
    read = tables.pop(chosen).astype(float)
    forms = {chosen: form_of(read, has_labels, rules)}
    probabilities = forms[chosen].probabilities(read, has_labels)
    best: set[str] = set()
    for node in graph.node:
        if node.op_type == "ArgMax" or (node.op_type in KEEPING_VALUES and node.input[0] in best):
            best.update(node.output)
    for name, table in tables.items():
        if name in best and np.array_equal(table.ravel(), read.argmax(1)):
            forms[name] = Form("ArgMax")
        elif table.shape == read.shape:
            for scores in ("logits", "probabilities"):
                form = form_of(table.astype(float), has_labels, {"scores": scores, "abstains": rules.get("abstains")})
                if np.abs(form.probabilities(table.astype(float), has_labels) - probabilities).max() < TOLERANCE:
                    forms[name] = form
    return [
        Output(
            value.name,
            value.type.tensor_type.elem_type,
            [-1, *array.shape[1:]] if image.takes_any_batch else list(array.shape),
            array.size // counts[0],
            forms[value.name],
        )
        for value, array in zip(graph.output, results[0], strict=True)
        if value.name in forms
    ]
