"""Trainings side by side in one runner, on the stand-in."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from node import write_classes

CHECK = Path(__file__).parents[3] / "benches/gpu_check"
sys.path.append(str(CHECK))
import training

SEEDS = range(3)


@pytest.fixture(scope="module")
def train(machine, tmp_path_factory):
    """Runs trainings at once in a new base. Returns their outcomes, and the runner's log."""
    photos = tmp_path_factory.mktemp("photos")
    write_classes(photos, 240)

    def run(node, *rounds):
        dataset = json.loads(node.run("data", "import", photos, "--base=base", "--name=tints", "--size=32", "--json").stdout)
        command = [Path(os.environ["IMGCALC"]).with_name("imgcalc-trainer"), "runner", "--base=base", "--threads=1"]
        log, outcomes = node.folder / "runner.log", {}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with log.open("w") as errors, subprocess.Popen(command, env=node.environment, cwd=node.folder, stderr=errors, **pipes) as runner:
            for seeds in rounds:
                for seed in seeds:
                    task = training.task(dataset | {"weights": None}, 32, 12, seed, 1)
                    task |= {"net": {"name": "plain", "width": 16}, "start": "scratch"}
                    print(json.dumps({"seat": [seed, {"job": {"task": task, "token": 1, "weights": None}}]}), file=runner.stdin, flush=True)
                while not outcomes.keys() >= set(seeds):
                    seed, event = json.loads(runner.stdout.readline()).get("seat", (None, {}))
                    assert "failed" not in event, event
                    if "done" in event:
                        outcomes[seed] = event["done"]["outcome"]["weights"]["digest"]
        return outcomes, log.read_text()

    return run


@pytest.fixture(scope="module")
def alone(machine, train):
    node = machine(1, STANDIN_CAPABILITY=8)
    weights, _ = train(node, *([seed] for seed in SEEDS))
    assert len(set(weights.values())) == len(SEEDS)
    return node, weights


def largest_uploads(node):
    """The stand-in's reports that contain an upload of the training images."""
    reports = [report for name in ("step", "capture", "synchronize", "empty_cache") for report in node.events(name)]
    return [report for report in reports if int(report["h2d_bytes"]) >= 160 * 3 * 32 * 32]


def test_the_images_are_uploaded_once_for_all_trainings_of_a_runner(alone):
    assert len(largest_uploads(alone[0])) == 1


def test_trainings_side_by_side_learn_what_they_learn_alone(machine, train, alone):
    node = machine(1, STANDIN_CAPABILITY=8, STANDIN_STEP_MS=50)
    weights, log = train(node, SEEDS)
    assert weights == alone[1]
    assert log.rindex("the training has begun") < log.index("the training has ended") and log.count("one CUDA graph") == len(SEEDS)
    assert len(largest_uploads(node)) == 1


def test_a_training_without_memory_waits_for_the_others(machine, train, alone):
    needed = max(int(step["reserved_mib"]) for step in alone[0].events("step"))
    weights, log = train(machine(1, STANDIN_CAPABILITY=8, STANDIN_STEP_MS=50, STANDIN_MIB=needed + 2), SEEDS)
    assert "waits until it has the GPU to itself" in log
    assert weights == alone[1]
