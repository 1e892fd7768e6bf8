"""Runs a net in Triton's Python backend."""

import os
import sys

# The backend ignores this variable.
sys.path[:0] = os.environ["PYTHONPATH"].split(os.pathsep)

import numpy as np  # noqa: E402
import triton_python_backend_utils as triton  # noqa: E402
from net import Net  # noqa: E402


class TritonPythonModel:
    def initialize(self, args):
        self.net = Net(os.environ["NET"])

    def execute(self, requests):
        bodies = [triton.get_input_tensor_by_name(request, "image").as_numpy() for request in requests]
        found = self.net.run([self.net.read(body.tobytes()) for body in bodies])
        answers = [triton.Tensor("probabilities", np.frombuffer(row, np.float32).reshape(1, -1)) for row in found]
        return [triton.InferenceResponse([answer]) for answer in answers]
