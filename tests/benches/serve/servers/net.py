"""The net that all servers run, with ONNX Runtime in one thread."""

import os

import numpy as np
import onnxruntime
import simplejpeg

# An answer that takes longer is no longer needed. Every server but Triton applies this limit.
LIMIT_MS = int(os.environ["LIMIT_MS"])


class Net:
    def __init__(self, file):
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        self.session = onnxruntime.InferenceSession(file, options, providers=["CPUExecutionProvider"])
        self.shape = self.session.get_inputs()[0].shape[1:]

    def read(self, image):
        """The integers of an image, which a request carries either raw or as a JPEG file."""
        if simplejpeg.is_jpeg(image):
            return simplejpeg.decode_jpeg(image, colorspace="GRAY").reshape(self.shape).astype(np.int16)
        return np.frombuffer(image, np.int16).reshape(self.shape)

    def run(self, images):
        """The probabilities of all classes for each image, as bytes."""
        [found] = self.session.run(["probabilities"], {"planes": np.stack(images)})
        return [row.tobytes() for row in found]
