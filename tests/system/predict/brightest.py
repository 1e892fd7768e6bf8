"""Writes `model.onnx`, which names the brightest channel."""

import onnx

GRAPH = """
<ir_version: 8, opset_import: ["": 17]>
brightest (float[n, 3, 32, 32] images) => (float[n, 3] logits) <float gain = {30}> {
    means = ReduceMean<axes = [2, 3], keepdims = 0>(images)
    logits = Mul(means, gain)
}"""

onnx.save(onnx.parser.parse_model(GRAPH), "model.onnx")
