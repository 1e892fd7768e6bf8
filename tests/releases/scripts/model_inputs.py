"""Makes up the images and the ONNX models from which model.tar.gz starts."""

import io
import tarfile
from pathlib import Path

import numpy as np
from onnx import TensorProto, helper, numpy_helper
from PIL import Image, ImageDraw

CLASSES = ["red", "green", "blue"]
dice = np.random.default_rng(0)


def save(image: Image.Image, file: Path) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    image.save(file, optimize=True)


def photo(label: int, size: tuple[int, int]) -> Image.Image:
    """Rectangles, which make a small PNG file. The one in the middle has the colour of the class."""
    image = Image.new("P", size)
    colours = dice.integers(40, 170, (4, 3))
    colours[3] = 90 + dice.integers(0, 25, 3) + 45 * (np.arange(3) == label)
    image.putpalette(colours.flatten().tolist())
    for colour in (1, 2, 3):
        corner = dice.uniform(*((0.2, 0.3) if colour == 3 else (0, 0.5)), 2) * size
        ImageDraw.Draw(image).rectangle([*corner, *(corner + np.array(size) / 2)], colour)
    return image


def draw(folder: Path, numbers: range, size: tuple[int, int]) -> None:
    for number in numbers:
        save(photo(number % 3, size), folder / f"{CLASSES[number % 3]}/{number}.png")


def wave(number: int) -> Image.Image:
    """The class is the direction of a wave. Its frequency decides which step of a cascade can see it."""
    line = np.cos((np.arange(16) % 8 + 0.5) * [1, 3, 6][number % 3] * np.pi / 8)
    grey = 118 + 80 * np.broadcast_to(line if number % 2 else line[:, None], (16, 16)) + 20 * dice.random((16, 16))
    return Image.fromarray(grey.astype("u1"))


def net(file: Path, side: int, weights: np.ndarray, names: list[str] | None = None) -> None:
    """Pools the picture to 5×5 cells, and weighs those."""
    nodes = [
        helper.make_node("AveragePool", ["image"], ["cells"], kernel_shape=[side // 5] * 2, strides=[side // 5] * 2),
        helper.make_node("Flatten", ["cells"], ["flat"]),
        helper.make_node("MatMul", ["flat", "weights"], ["logits"]),
    ]
    shapes = {"image": ["n", 3, side, side], "logits": ["n", weights.shape[1]]}
    given, result = ([helper.make_tensor_value_info(name, TensorProto.FLOAT, shape)] for name, shape in shapes.items())
    graph = helper.make_graph(nodes, "net", given, result, [numpy_helper.from_array(weights.astype("f4"), "weights")])
    model = helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)])
    helper.set_model_props(model, {"names": str(names)} if names else {})
    file.write_bytes(model.SerializeToString())


def write(root: Path) -> None:
    # Thirty images of 20×20 blocks, a fifth of these, are enough for a codebook with contexts.
    draw(root / "photos", range(156), (200, 180))
    draw(root / "few", range(200, 230), (48, 40))
    for number in range(3):
        save(photo(number, (200, 180)), root / f"inputs/{number}.png")
    centre = np.outer(*[[0.02, 0.3, 1, 0.3, 0.02]] * 2)
    net(root / "classifier.onnx", 160, 6 * np.einsum("cd,yx->cyxd", np.eye(3), centre).reshape(75, 3), CLASSES)
    net(root / "embedder.onnx", 40, dice.normal(size=(75, 8)))
    for split, count in (("train", 120), ("val", 30), ("test", 90)):
        for number in range(count):
            save(wave(number), root / f"scratch/waves/{split}/{number % 2}/{number}.png")
    for number in range(6):
        save(wave(number), root / f"wave-inputs/{number}.png")
    (root / "shards").mkdir()
    for shard in range(4):
        with tarfile.open(root / f"shards/shard-00{shard}.tar", "w", format=tarfile.USTAR_FORMAT) as archive:
            for number in range(5 * shard, 5 * shard + 5):
                wave(number).save(image := io.BytesIO(), "PNG")
                for end, content in (("png", image.getvalue()), ("cls", b"%d" % (number % 2))):
                    entry = tarfile.TarInfo(f"{number:04}.{end}")
                    entry.size = len(content)
                    archive.addfile(entry, io.BytesIO(content))
