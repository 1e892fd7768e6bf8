"""Probes like those of extra_python.py, for faster.tar.gz."""

from typing import Any

from faster_programs import paths
from programs import Programs


def python_takes_the_steps_of_students_and_gets_labels(programs: Programs) -> Any:
    import imgcalc

    def inputs(*folders: str) -> list[str]:
        return [str(file) for folder in folders for file in paths(programs, folder)]

    with programs.serving("imgcalc-host quick.onnx tags.onnx --audit 0") as host:
        classes = imgcalc.Host(host.address, model="quick").classify(inputs("inputs", "encoded"))
        labels = imgcalc.Host(host.address, model="tags").label(inputs("few/red"))
    return [answer._asdict() for answer in classes + labels]


def a_new_drop_in_file_gives_the_same_outputs(programs: Programs) -> Any:
    import numpy as np
    import onnxruntime
    from PIL import Image

    programs.run("imgcalc deploy quick --drop-in fast.onnx")
    pictures = np.float32([Image.open(file).convert("RGB") for file in paths(programs, "inputs")]).transpose(0, 3, 1, 2) / 255
    return onnxruntime.InferenceSession(programs.root / "fast.onnx").run(["logits"], {"image": pictures})[0].tolist()
