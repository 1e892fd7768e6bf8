"""Writes `model.onnx`, which names the brightest channel. It wastes enough time on any machine for a student to pay."""

import time
import timeit

import numpy as np
import onnx
import onnxruntime

IMAGE_SECONDS = 0.025
TRIAL_WIDTH = 96
GRAPH = """
<ir_version: 8, opset_import: ["": 17]>
slow (float[n, 3, 32, 32] images) => (float[n, 3] logits) <float gain = {30}> {
    wide = Conv(images, widening)
    mixed = Conv<pads = [2, 2, 2, 2]>(wide, mixing)
    ballast = ReduceMean<axes = [1]>(mixed)
    sum = Add(images, ballast)
    means = ReduceMean<axes = [2, 3], keepdims = 0>(sum)
    logits = Mul(means, gain)
}"""


def model(width: int) -> onnx.ModelProto:
    parsed = onnx.parser.parse_model(GRAPH)
    for name, shape in {"widening": (width, 3, 1, 1), "mixing": (width, width, 5, 5)}.items():
        parsed.graph.initializer.append(onnx.numpy_helper.from_array(np.full(shape, 1e-3, np.float32), name))
    return parsed


options = onnxruntime.SessionOptions()
options.intra_op_num_threads = 1
session = onnxruntime.InferenceSession(model(TRIAL_WIDTH).SerializeToString(), options)
batch = np.zeros((8, 3, 32, 32), np.float32)
seconds = min(timeit.repeat(lambda: session.run(None, {"images": batch}), timer=time.thread_time, number=1)) / len(batch)
onnx.save(model(16 * round(TRIAL_WIDTH / 16 * (IMAGE_SECONDS / seconds) ** 0.5)), "model.onnx")
