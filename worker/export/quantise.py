"""Quantises a net to 8-bit integers with ONNX Runtime's static quantiser."""

import tempfile
from pathlib import Path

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


class Pictures(quantization.CalibrationDataReader):  # type: ignore[misc]
    def __init__(self, pictures: NDArray[np.float32]) -> None:
        self.batches = ({"pictures": pictures[start : start + BATCH]} for start in range(0, len(pictures), BATCH))

    def get_next(self) -> dict[str, NDArray[np.float32]] | None:
        return next(self.batches, None)


def quantised(net: bytes, pictures: NDArray[np.float32]) -> bytes:
    """`pictures` are inputs of the net, on which the ranges of its values are calibrated."""
    with tempfile.TemporaryDirectory() as folder:
        folded, result = Path(folder, "folded.onnx"), Path(folder, "result.onnx")
        # This level merges normalisations into convolutions, and uses only standard operators.
        options = onnxruntime.SessionOptions()
        options.graph_optimization_level = onnxruntime.GraphOptimizationLevel.ORT_ENABLE_BASIC
        options.optimized_model_filepath = str(folded)
        onnxruntime.InferenceSession(net, options, providers=["CPUExecutionProvider"], disabled_optimizers=["MatMulAddFusion"])
        graph = onnx.load(folded).graph
        weights = {array.name for array in graph.initializer}
        attention = [node.name for node in graph.node if node.op_type == "MatMul" and node.input[1] not in weights]
        # The sums along a transformer have outliers that 8 bits cannot hold, so only the inputs of its products are quantised.
        is_transformer = any(node.op_type == "LayerNormalization" for node in graph.node)
        quantization.quantize_static(
            folded,
            result,
            Pictures(pictures),
            op_types_to_quantize=["MatMul"] if is_transformer else WITH_WEIGHTS + BETWEEN,
            nodes_to_exclude=attention,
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
