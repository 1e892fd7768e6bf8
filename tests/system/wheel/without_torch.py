"""The usual job in an environment that has only `imgcalc[onnx,heic]`. `wheel.rs` runs this with that environment's Python."""

import filecmp
import importlib.util
import json
import os
import subprocess
import sys
import sysconfig
from pathlib import Path

import numpy as np
import onnx
import onnxruntime
from onnx import TensorProto, helper, numpy_helper
from PIL import Image

FIND = "find photos --faster --lose 20% --resize stretch --mean 0 --std 1 --workers 1"
ON_CPU = "computes on the CPU"
RANDOM = np.random.default_rng(0)
#: The programs report these times, in which the model is so slow that any student pays.
TIMES = Path(__file__).parents[2] / "src/times.json"


def run(words: str, status: int = 0, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [str(Path(sys.executable).with_name("imgcalc")), "--data-dir", "without-torch", *words.split()]
    # The first variable makes this look like a machine with a GPU.
    variables = {**os.environ, "CUDA_VISIBLE_DEVICES": "0", "HF_HUB_OFFLINE": "1", "HF_HUB_CACHE": "no-hub", **variables}
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == status, f"{words}: {done.stdout}{done.stderr}"
    return done


def write_photos() -> None:
    Path("photos").mkdir()
    for nth in range(240):
        pixels = RANDOM.integers(0, 100, (8, 8, 3), np.uint8)
        pixels[..., nth % 3] += 150
        Image.fromarray(pixels).resize((32, 32)).save(f"photos/{nth}.jpg")


def write_model() -> None:
    """It names the strongest colour. Its convolutions hardly change that, but give int8 something to quantise."""
    shapes = {"a": (8, 3, 1, 1), "b": (8, 8, 5, 5), "c": (3, 8, 1, 1)}
    weights = {name: RANDOM.normal(0, 0.01, shape) for name, shape in shapes.items()} | {"scale": np.array(12)}
    nodes = [
        helper.make_node("Conv", ["x", "a"], ["wide"]),
        helper.make_node("Conv", ["wide", "b"], ["mixed"], pads=[2] * 4),
        helper.make_node("Conv", ["mixed", "c"], ["noise"]),
        helper.make_node("Add", ["x", "noise"], ["sum"]),
        helper.make_node("ReduceMean", ["sum"], ["colour"], axes=[2, 3], keepdims=0),
        helper.make_node("Mul", ["colour", "scale"], ["y"]),
    ]
    graph = helper.make_graph(
        nodes,
        "colours",
        [helper.make_tensor_value_info("x", TensorProto.FLOAT, ["n", 3, 32, 32])],
        [helper.make_tensor_value_info("y", TensorProto.FLOAT, ["n", 3])],
        [numpy_helper.from_array(values.astype(np.float32), name) for name, values in weights.items()],
    )
    onnx.save(helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)]), "model.onnx")


def another_torch() -> dict[str, str]:
    """The variables that add a torch which ends whatever imports or loads it."""
    torch = Path("other/torch").resolve()
    (torch / "lib").mkdir(parents=True)
    (torch / "lib/libtorch_cpu.so").write_text("not a library")
    (torch / "version.py").write_text("__version__ = '2.5.1+cu124'")
    (torch / "__init__.py").write_text("raise SystemExit('torch was imported')")
    return {"PYTHONPATH": str(torch.parent), "LD_LIBRARY_PATH": str(torch / "lib")}


def the_libraries_are_unmodified_and_have_their_licences() -> None:
    bundle = Path(sysconfig.get_path("platlib"), "imgcalc/bin/libtorch")
    upstream = Path(__file__).parents[3] / ".deps/torch"
    libraries = list(bundle.glob("*.so*"))
    assert len(libraries) == 5, libraries
    for library in libraries:
        folder = "nvidia/cu13/lib" if library.name.startswith("libcu") else "torch/lib"
        assert filecmp.cmp(library, upstream / folder / library.name, shallow=False), library
        assert library.name in (bundle / "NOTICE").read_text()
    texts = b"".join(file.read_bytes() for file in bundle.glob("licenses/*/*"))
    for words in (b"From PyTorch", b"Intel Simplified", b"GCC RUNTIME LIBRARY EXCEPTION", b"libcupti.so"):
        assert words in texts, words


def what_needs_nets_says_so_before_the_import() -> None:
    for options in ("--model model.onnx --student timm/resnet18.a1_in1k", "--model timm/resnet18.a1_in1k"):
        refusal = run(f"{FIND} {options}", 1).stderr
        assert "the extra `nets`" in refusal, refusal
    assert not Path("without-torch/base/datasets").exists()


def a_model_gets_a_student_and_is_deployed() -> None:
    found = run(f"{FIND} --model model.onnx --spec-only")
    assert [found.stderr.count(words) for words in (ON_CPU, "without MobileNetV4: ", "`nets`")] == [1, 1, 0], found.stderr
    assert Path("without-torch/base/datasets").exists()
    spec = Path(found.stdout.strip())
    assert "int8" not in spec.read_text()
    spec.write_text(spec.read_text().replace("[faster]", "[faster]\nplain = [[8, 8]]\nepochs = 24"))
    built = run(f"build {spec} --json", 0, **another_torch())
    assert built.stderr.count(ON_CPU) == 1, built.stderr
    faster = json.loads(built.stdout)["faster"]
    assert faster["best"]["chain"]["keeps"] and not faster["left_out"], faster

    assert ON_CPU not in run("deploy photos-model", CUDA_VISIBLE_DEVICES="").stderr
    run("deploy photos-model --drop-in fast.onnx")
    pictures = np.stack([np.asarray(Image.open(f"photos/{nth}.jpg"), np.float32) / 255 for nth in range(3)])
    (scores,) = onnxruntime.InferenceSession("fast.onnx").run(None, {"x": pictures.transpose(0, 3, 1, 2)})
    assert scores.argmax(1).tolist() == [0, 1, 2]


if __name__ == "__main__":
    assert not importlib.util.find_spec("torch")
    os.environ["IMGCALC_TEST_TIMES"] = TIMES.read_text()
    write_photos()
    write_model()
    the_libraries_are_unmodified_and_have_their_licences()
    what_needs_nets_says_so_before_the_import()
    a_model_gets_a_student_and_is_deployed()
