"""`imgcalc.Predictor` and `imgcalc host` on simulated GPUs, with a released package of a model and its student."""

import json
import re
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import imgcalc
import numpy as np
import pytest
from PIL import Image

ROOT = Path(__file__).parents[4]
#: More sizes than ONNX Runtime keeps plans for.
COUNTS = [1, 2, 3, 5, 7, 9, 12, 17, 23, 31, 40, 70]
# The libraries of a mock must be there when a process starts.
PREDICT = """
import json, sys, imgcalc
from concurrent.futures import ThreadPoolExecutor
package, device, calls = json.load(sys.stdin)
predictor = imgcalc.Predictor(package, device, audit=0)
with ThreadPoolExecutor(4) as threads:
    print(json.dumps([[[one.name, one.step] for one in answers] for answers in threads.map(predictor.predict, calls)]))
"""


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    folder = tmp_path_factory.mktemp("released")
    subprocess.run(["tar", "-xf", ROOT / "tests/releases/2a150bc2/faster.tar.gz", "-C", folder, "--wildcards", "*quick.onnx"], check=True)
    return str(folder / "quick.onnx")


@pytest.fixture(scope="module")
def calls(tmp_path_factory):
    folder = tmp_path_factory.mktemp("frames")
    frames = np.random.default_rng(0).integers(0, 256, (sum(COUNTS), 5, 6, 3), np.uint8).repeat(8, 1).repeat(8, 2)
    files = [str(folder / f"{number}.png") for number in range(len(frames))]
    for file, frame in zip(files, frames, strict=True):
        Image.fromarray(frame).save(file)
    return [part.tolist() for part in np.split(np.array(files), np.cumsum(COUNTS)[:-1])]


@pytest.fixture(scope="module")
def expected(package, calls):
    predictor = imgcalc.Predictor(package, audit=0)
    answers = [[[one.name, one.step] for one in predictor.predict(files)] for files in calls]
    assert {step for part in answers for _, step in part} == {"keep-4", "model"}
    return answers


def predicted(node, *arguments):
    command = [sys.executable, "-c", PREDICT]
    return subprocess.run(command, input=json.dumps(arguments), env=node.environment, capture_output=True, text=True, timeout=600, check=False)


def assert_one_session_and_few_plans_for_each_net(node, device):
    sessions = node.on_gpus("open")
    assert [session["device"] for session in sessions] == [device] * 2 and len({session["net"] for session in sessions}) == 2
    plans = Counter(batch["net"] for batch in node.on_gpus("run") if batch["planned"] == "1")
    assert len(plans) == 2 and max(plans.values()) <= 4


def test_threads_share_the_sessions_of_a_predictor(machine, package, calls, expected):
    node = machine(2, SIM_MODEL="")
    ended = predicted(node, package, "cuda:1", calls)
    assert ended.returncode == 0, ended.stderr
    assert json.loads(ended.stdout) == expected
    assert_one_session_and_few_plans_for_each_net(node, "1")


def test_a_predictor_answers_in_a_shortage_and_never_falls_back_to_the_cpu(machine, package, calls, expected):
    node = machine(2, SIM_MODEL="", SIM_FULL=0, SIM_MAX_BATCH=8)
    refusal = predicted(node, package, "cuda", calls)
    assert refusal.returncode == 1 and "out of memory" in refusal.stderr and not node.events("run")
    assert json.loads(predicted(node, package, "cuda:1", calls).stdout) == expected
    assert max(int(batch["images"]) for batch in node.on_gpus("run")) == 8


def test_a_host_keeps_its_sessions_whatever_its_batches(machine, package, calls, expected):
    node = machine(2, SIM_MODEL="")
    command = node.command("host", package, "--listen=127.0.0.1:0", "--audit=0", "--device=cuda:1")
    with subprocess.Popen(command, env=node.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            address = next(found[0] for line in process.stdout if (found := re.search(r"127\.0\.0\.1:\d+", line)))
            with ThreadPoolExecutor(4) as threads:
                answers = list(threads.map(lambda files: imgcalc.Host(address).classify(files), calls))
        finally:
            process.kill()
    assert [[one.name for one in part] for part in answers] == [[name for name, _ in part] for part in expected]
    assert_one_session_and_few_plans_for_each_net(node, "1")
