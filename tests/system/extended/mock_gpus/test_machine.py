"""`imgcalc find --faster` and `imgcalc doctor` on simulated GPUs. Their trainings run on the stand-in for libtorch."""

import json
import re
from pathlib import Path

import tomllib
from node import MODEL_OPTIONS, total

#: With these, a search chooses alike on every machine.
TIMES = Path(__file__).parents[3] / "src/times.json"


def spec_of(node, inputs):
    options = ["--faster", "--student=none", "--no-labels", "--lose=20%", "--limit=200", "--spec-only"]
    return node.folder / Path(node.run("find", inputs / "images", "--model", inputs / "small.onnx", *MODEL_OPTIONS, *options).stdout.strip())


def test_find_has_a_worker_for_each_gpu(machine, inputs):
    for gpus, settings, workers in [(8, {}, 8), (2, {}, 4), (8, {"IMGCALC_DEVICE": "cpu"}, 4)]:
        spec = spec_of(machine(gpus, SIM_CORES=16, **settings), inputs)
        assert tomllib.loads(spec.read_text())["workers"] == {"count": workers, "threads": 16 // workers}


def test_find_leaves_a_bad_gpu_out_and_times_nothing_on_the_cpu(machine, inputs):
    node = machine(3, SIM_FULL=1, SIM_CORES=1, SIM_CPU_MS=20, SIM_IMAGE_MS=2, IMGCALC_TEST_TIMES=TIMES.read_text())
    spec = spec_of(node, inputs)
    spec.write_text(spec.read_text().replace("[faster]", "[faster]\nplain = [[8, 8]]\nepochs = 2"))
    examined = node.events("run", device="cpu")
    ended = node.run("build", spec, "--json")
    assert re.search("GPU 1 is left out.*out of memory", ended.stderr) and "fell back" not in ended.stderr
    assert json.loads(ended.stdout)["faster"]["students"]
    sessions = node.on_gpus("open")
    assert {session["device"] for session in sessions} <= {"0", "2"} and node.events("run", device="cpu") == examined
    assert total(node.on_gpus("run"), "images") >= 200
    # A worker may open a net again for another task, but never holds it twice.
    for log in (node.folder / "logs").iterdir():
        held = set()
        for event, net in re.findall(r"(?m)^(open|close) .*device=\d role=model net=(\d+)", log.read_text()):
            assert (net in held) == (event == "close")
            held ^= {net}


def test_the_doctor_tries_a_model_on_each_gpu(machine):
    printed = machine(2, SIM_FULL=0).run("doctor", fails=True).stdout
    verdicts = {line[8:30].strip(): line[:8].strip() for line in printed.splitlines()}
    assert [name for name, verdict in verdicts.items() if verdict in ("FAILED", "warning")] == ["models on GPU 0"], printed
    assert re.search("models on GPU 0.*out of memory", printed)
    assert all(verdicts[name] == "ok" for name in ["models on GPU 1", "host on cuda", "predict on cuda", "cascade on cuda"])
