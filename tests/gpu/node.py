"""A machine with mock GPUs, and a model and images for it. For the tests in tests/system/extended/mock_gpus, and tests/benches/gpu_node.py."""

import csv
import os
import tempfile
from pathlib import Path

import numpy as np
import onnx
from PIL import Image

DEPS = Path(__file__).resolve().parents[2] / ".deps"
#: The direction in which each class's colour differs from grey.
COLOURS = np.array([[2, -1, -1], [1, 1, -2], [-1, 2, -1], [-2, 1, 1], [-1, -1, 2], [1, -2, 1]], np.float32)
CLASSES = ["red", "yellow", "green", "cyan", "blue", "magenta"]
MODEL_OPTIONS = [
    "--kind=classifier", f"--model-classes={','.join(CLASSES)}", "--resize=stretch", "--filter=bilinear", "--channel-order=rgb",
    "--mean=0.5", "--std=0.25",
]
FILES_IN_FOLDER = 1000
GRAPH = """
<ir_version: 8, opset_import: ["": 17]>
tint (float[n, 3, SIDE, SIDE] images) => (float[n, 6] logits) {
    means = GlobalAveragePool(images)
    scores = Conv(means, class_colours)
    logits = Flatten(scores)
}"""


def write_model(file: Path, side: int) -> None:
    """It names an image's mean colour, in next to no time. Its convolution makes a GPU plan."""
    model = onnx.parser.parse_model(GRAPH.replace("SIDE", str(side)))
    model.graph.initializer.append(onnx.numpy_helper.from_array(4 * COLOURS[:, :, None, None], "class_colours"))
    onnx.save(model, file)


def write_images(folder: Path, count: int, side: int) -> None:
    """JPEG files of coloured blotches, all different. Each has the tint of a class, but a few are nearer to another."""
    random = np.random.default_rng(count)
    for number in range(count):
        tint = 128 + 22 * COLOURS[random.integers(len(CLASSES))] + random.normal(0, 9, 3)
        blotches = np.clip(tint + random.normal(0, 25, (6, 6, 3)), 0, 255).astype(np.uint8)
        file = folder / f"{number // FILES_IN_FOLDER:03}/{number:06}.jpg"
        if number % FILES_IN_FOLDER == 0:
            file.parent.mkdir(parents=True)
        Image.fromarray(blotches).resize((side, side), Image.Resampling.BILINEAR).save(file, quality=85)


def write_classes(folder: Path, count: int) -> None:
    """Tiny noisy PNG files, in a folder for each tint."""
    random = np.random.default_rng(0)
    for number in range(count):
        label = number % len(COLOURS)
        pixels = np.clip(128 + 22 * COLOURS[label] + random.normal(0, 30, (8, 8, 3)), 0, 255).astype(np.uint8)
        (folder / str(label)).mkdir(parents=True, exist_ok=True)
        Image.fromarray(pixels).save(folder / str(label) / f"{number}.png")


def read_table(file: Path) -> list[dict[str, str]]:
    with file.open(newline="") as text:
        return sorted(csv.DictReader(text), key=lambda row: row["file"])


class Node:
    """`mock` is a folder in .deps, and `settings` are further environment variables. It keeps its logs in a new folder in `scratch`."""

    def __init__(self, scratch: Path, gpus: int, mock: str = "gpu-sim", **settings: object) -> None:
        libraries = DEPS / mock
        if not (libraries / "stamp").exists():
            raise FileNotFoundError(f"{libraries} is not set up: run `make set-up-gpu-sim set-up-gpu-null set-up-gpu-stand-in`")
        self.folder = Path(tempfile.mkdtemp(dir=scratch)).resolve()
        (self.folder / "logs").mkdir()
        own = {
            # The stand-in is for the trainer.
            "LD_LIBRARY_PATH": f"{libraries}:{DEPS / 'gpu-stand-in'}",
            # The real runtime looks for its CUDA provider beside this path, so it must be no link.
            "ORT_DYLIB_PATH": (libraries / "libonnxruntime.so").resolve(),
            "ORT_DISABLE_TELEMETRY": 1,
            "STANDIN_GPUS": gpus,
            "STANDIN_LOG": self.folder / "logs",
            "SIM_MODEL": "class_colours",
        }
        if "SIM_CORES" in settings:
            own["LD_PRELOAD"] = DEPS / "gpu-sim/cores.so"
        inherited = {name: value for name, value in os.environ.items() if name not in ("CUDA_VISIBLE_DEVICES", "IMGCALC_DEVICE")}
        self.environment = inherited | {name: str(value) for name, value in (own | settings).items()}

    def events(self, event: str, **wanted: str) -> list[dict[str, str]]:
        """The fields of the logs' lines that start with this word and have these values, with the `process` of each."""
        found = []
        for log in (self.folder / "logs").iterdir():
            for first, *words in map(str.split, log.read_text().splitlines()):
                fields = dict(word.split("=", 1) for word in words if "=" in word) | {"process": log.stem}
                if first == event and wanted.items() <= fields.items():
                    found.append(fields)
        return found

    def on_gpus(self, event: str) -> list[dict[str, str]]:
        """The events of the model."""
        return [fields for fields in self.events(event, role="model") if fields["device"] != "cpu"]


def total(events: list[dict[str, str]], field: str) -> int:
    return sum(int(fields[field]) for fields in events)
