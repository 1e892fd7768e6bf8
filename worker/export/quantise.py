"""Quantises a net or a user's model to 8-bit integers with ONNX Runtime's static quantiser, or converts a model to float16."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import graphs
import numpy as np
import onnx
import onnxruntime
from numpy.typing import NDArray
from onnxruntime import quantization

# The range of a value is the mean of its ranges in batches of this size, so that one outlier does not coarsen all others.
BATCH = 4
WITH_WEIGHTS = ["Conv", "Gemm", "MatMul"]
# These stay in integers between convolutions, which saves converting to floats and back.
BETWEEN = ["Add", "AveragePool", "Clip", "Concat", "GlobalAveragePool", "MaxPool", "Relu"]
# The same for the activations, gates and feature pyramids of users' models.
BETWEEN_IN_MODELS = [*BETWEEN, "LeakyRelu", "Mul", "Resize", "Sigmoid", "Slice", "Split"]
REARRANGING = {"Reshape", "Transpose"}
QUANTISED = {"ConvInteger", "DequantizeLinear", "DynamicQuantizeMatMul", "MatMulInteger", "MatMulNBits", "QLinearConv"}


class Runs(quantization.CalibrationDataReader):  # type: ignore[misc]
    def __init__(self, runs: Iterator[graphs.Run]) -> None:
        self.runs = runs

    def get_next(self) -> graphs.Run | None:
        return next(self.runs, None)


def fold(net: bytes, folder: str) -> Path:
    folded = Path(folder, "folded.onnx")
    # This level merges normalisations into convolutions, and uses only standard operators.
    options = onnxruntime.SessionOptions()
    options.graph_optimization_level = onnxruntime.GraphOptimizationLevel.ORT_ENABLE_BASIC
    options.optimized_model_filepath = str(folded)
    onnxruntime.InferenceSession(net, options, providers=["CPUExecutionProvider"], disabled_optimizers=["MatMulAddFusion"])
    return folded


def calibrated(folded: Path, runs: Iterator[graphs.Run], operators: list[str], excluded: list[str]) -> bytes:
    result = folded.with_name("result.onnx")
    quantization.quantize_static(
        folded,
        result,
        Runs(runs),
        op_types_to_quantize=operators,
        nodes_to_exclude=excluded,
        activation_type=quantization.QuantType.QUInt8,
        per_channel=True,
        # Products with 8-bit weights can overflow on processors without VNNI. With 7 bits, all give the same answers.
        reduce_range=True,
        extra_options={
            "CalibMovingAverage": True,
            "OpTypesToExcludeOutputQuantization": ["Gemm", "MatMul"],
        },
    )
    return result.read_bytes()


def quantised(net: bytes, pictures: NDArray[np.float32]) -> bytes:
    """`pictures` are inputs of the net, on which the ranges of its values are calibrated."""
    with tempfile.TemporaryDirectory() as folder:
        folded = fold(net, folder)
        graph = onnx.load(folded).graph
        weights = {array.name for array in graph.initializer}
        attention = [node.name for node in graph.node if node.op_type == "MatMul" and node.input[1] not in weights]
        # The sums along a transformer have outliers that 8 bits cannot hold, so only the inputs of its products are quantised.
        is_transformer = any(node.op_type == "LayerNormalization" for node in graph.node)
        batches = ({"pictures": pictures[start : start + BATCH]} for start in range(0, len(pictures), BATCH))
        return calibrated(folded, batches, ["MatMul"] if is_transformer else WITH_WEIGHTS + BETWEEN, attention)


def in_integers(graph: onnx.GraphProto) -> set[str]:
    """The names of the nodes that are worth quantising: layers with weights, and what joins convolutions.

    The last layers stay in floats, and so does all that follows them, such as the decoding of boxes. So do attention, the sums along a
    transformer, and the convolutions that start those sums.
    """
    weights = {array.name for array in graph.initializer}
    layers = set()
    shares: set[str] = set()
    for node in graph.node:
        reads_shares = not shares.isdisjoint(node.input[:1])
        if node.op_type == "Softmax" or (node.op_type in REARRANGING and reads_shares):
            shares.update(node.output)
        # YOLO decodes the sides of boxes with a convolution of shares.
        elif node.op_type in WITH_WEIGHTS and node.input[1] in weights and not reads_shares:
            layers.add(node.name)
    before_layers: set[str] = set()
    for node in reversed(graph.node):
        if node.name in layers or (node.op_type != "Shape" and not before_layers.isdisjoint(node.output)):
            before_layers.update(filter(None, node.input))
    rearranged = {node.input[0] for node in graph.node if node.op_type in REARRANGING}
    chosen = set()
    integers: set[str] = set()
    for node in graph.node:
        if node.name in layers:
            suits = node.op_type != "Conv" or node.output[0] not in rearranged
        else:
            data = node.input if node.op_type in ("Add", "Concat", "Mul") else node.input[:1]
            suits = node.op_type in BETWEEN_IN_MODELS and integers.issuperset(data)
        if suits and not before_layers.isdisjoint(node.output):
            chosen.add(node.name)
            if node.op_type not in ("Gemm", "MatMul"):
                integers.update(node.output)
    return chosen


def choose_nodes(folded: Path) -> tuple[list[str], list[str]]:
    """Gives every node of the file a name. Returns the operators to quantise, and the nodes to leave out."""
    model = onnx.load(folded)
    for nth, node in enumerate(model.graph.node):
        node.name = f"{node.name or node.op_type}#{nth}"
    # ONNX Runtime has listed all its domains, in versions that older ones refuse.
    domains = {node.domain for graph in graphs.nested(model.graph) for node in graph.node}
    graphs.replace(model.opset_import, [entry for entry in model.opset_import if entry.domain in domains])
    onnx.save(model, folded)
    chosen = in_integers(model.graph)
    if not chosen:
        raise ValueError("the model has no inner convolutions or linear layers that could be quantised")
    operators = {node.op_type for node in model.graph.node if node.name in chosen}
    return sorted(operators), [node.name for node in model.graph.node if node.name not in chosen]


def check_float32(model: onnx.ModelProto, advice: str) -> None:
    if any(node.op_type in QUANTISED for graph in graphs.nested(model.graph) for node in graph.node):
        raise ValueError("the model is already quantised")
    if any(array.data_type == onnx.TensorProto.FLOAT16 and len(array.dims) > 1 for array in model.graph.initializer):
        raise ValueError(f"the model's weights are float16{advice}")


def halved_model(file: bytes) -> bytes:
    """A user's model that computes in float16, with the same inputs, outputs and metadata."""
    from onnxruntime.transformers.float16 import convert_float_to_float16
    from onnxruntime.transformers.onnx_model import OnnxModel

    model = graphs.opened(file, opset_min=1)
    check_float32(model, " already")
    result = convert_float_to_float16(model, keep_io_types=True)
    # The converter appends its casts. ONNX Runtime sorts the nodes itself, but other runtimes do not.
    OnnxModel(result).topological_sort()
    return bytes(result.SerializeToString())


def quantised_model(file: bytes, sample: list[graphs.Run]) -> bytes:
    """A user's model with the same inputs, outputs and metadata."""
    # It warns of every weight that folding leaves unused.
    onnxruntime.set_default_logger_severity(4)
    model = graphs.opened(file)
    check_float32(model, "; export it in float32 to try int8")
    types = graphs.input_types(model)
    outside = onnx.helper.make_graph([], "", model.graph.input, model.graph.output)
    metadata = {entry.key: entry.value for entry in model.metadata_props}
    with tempfile.TemporaryDirectory() as folder:
        folded = fold(model.SerializeToString(), folder)
        del model
        result = onnx.load_from_string(calibrated(folded, (graphs.typed(run, types) for run in sample), *choose_nodes(folded)))
    graphs.replace(result.graph.output, list(outside.output))
    onnx.helper.set_model_props(result, metadata)
    file = result.SerializeToString()
    graphs.session(file).run(None, graphs.typed(sample[0], types))
    return file
