"""`imgcalc find --time` and `imgcalc deploy` on simulated GPUs. Trainings run on the stand-in for libtorch."""

import json
import re
from pathlib import Path

import tomllib
from node import write_classes

NET = '{"name": "plain", "width": 4}'


def search(node, images, *options, budget):
    """The spec that `find` writes, and the answers of its build and of `deploy`. Only the nets from random weights are made smaller."""
    write_classes(node.folder / "tints", images)
    fixed = ["--time=1s", f"--budget={budget}", "--size=8", "--net", NET, "--weights=none", "--shelf=none", "--spec-only"]
    spec = node.folder / Path(node.run("find", "tints", *fixed, *options).stdout.strip())
    text = re.sub(r"(?m)^stages = .*", "stages = [1, 2]", spec.read_text())
    spec.write_text(re.sub(r"(?m)^widths = .*", "widths = [4, 6, 8]", text))
    answer = json.loads(node.run("build", spec, "--json").stdout)
    searched = node.events("run")
    deployed = node.run("deploy", "tints", "--json")
    processes = {run["process"] for run in searched}
    of_deploy = [run for run in node.events("run") if run["process"] not in processes]
    return tomllib.loads(text), answer["confirmation"], json.loads(deployed.stdout), searched, of_deploy


def test_a_joint_search_uses_all_eight_gpus_and_times_its_package_as_deploy_does(machine):
    node = machine(8, STANDIN_CAPABILITY=8, STANDIN_STEP_MS=400)
    spec, found, deployed, searched, of_deploy = search(node, 1200, budget="20min")
    assert spec["workers"]["count"] == 8
    assert deployed["package"]["accuracy"] > 0.9
    serving = {"device": "cuda", "cores": 1, "batch": 512}
    assert found["serving"] == deployed["serving"] == serving and found["runtime"] == "onnx_runtime"
    for runs in (searched, of_deploy):
        assert any(run["device"] != "cpu" and run["images"] == "512" for run in runs)

    gpus = set()
    steps = []
    for log in (node.folder / "logs").iterdir():
        text = log.read_text()
        assert "MIXED" not in text and "MISMATCH" not in text
        gpus.update(re.findall(r"init gpu=(\d)", text) if "\nstep " in text else [])
        # A training frees its memory when it ends. Its first step also counts its set-up.
        for training in text.split("empty_cache"):
            lines = re.findall(r"(?m)^step (.*)", training)[1:]
            steps += [{name: int(count) for name, count in re.findall(r"(\w+)=(\d+)", line)} for line in lines]
    assert gpus == set("01234567")
    assert any(step["allreduce"] for step in steps)
    # The counts of the other steps include a validation and a checkpoint, which downloads every tensor.
    plain = [step for step in steps if step["d2h"] < 10]
    assert len(plain) > 0.8 * len(steps) and not any(step["h2d_blocking"] for step in plain)
    # The entrants have batches of 256.
    assert max(step["launches"] for step in plain) <= 256

    tasks = json.loads(node.run("status", "--json").stdout)["attempts"]
    assert all(len(task["attempts"]) == 1 for task in tasks)
    assert any(task["attempts"][0].get("lenders") for task in tasks)
    # Steps take far longer than the planner first guesses, so the reference is cut short to end with the first rung.
    assert found["joint"]["reference_images_seen"] < found["joint"]["reference_images_wanted"] / 4


def test_a_search_on_gpus_keeps_the_limit_on_the_cpu_that_will_serve(machine):
    node = machine(1, SIM_CORES=2)
    _, found, deployed, searched, of_deploy = search(node, 240, "--serve-on=cpu", "--serve-cores=2", "--batch=3", budget="20s")
    assert found["hardware"].startswith("gpu-")
    assert found["serving"] == deployed["serving"] == {"device": "cpu", "cores": 2, "batch": 3}
    for runs in (searched, of_deploy):
        nets = [run for run in runs if run["role"] != "trial"]
        assert {run["device"] for run in nets} == {"cpu"} and any(run["images"] == "3" for run in nets)
