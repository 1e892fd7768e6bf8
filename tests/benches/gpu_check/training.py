"""The speed of trainings, alone and side by side: ours in a real runner, and `tuned.py` in as many processes."""

import json
import subprocess
import sys
import time

from machine import HERE, Machine

NET, MODEL = "mobilenet_v4_conv_small", "timm/mobilenetv4_conv_small.e2400_r224_in1k"
SIDE_BY_SIDE = 8


def task(dataset: dict, batch: int, steps: int, seed: int, cores: int) -> dict:
    """As in `tuned.py`: all layers and statistics learn, in bfloat16 with AdamW, from crops and flips."""
    unchanged = dict.fromkeys(["vertical_flip", "rotation", "translation", "cutout", "brightness", "contrast", "chroma"], 0.0)
    piece = {"steps": steps, "warmup_steps": 10, "rate_shares": [1.0, 0.0], "frozen": 0.0, "keeps_statistics": False, "validation_images": 0}
    hyper = {
        "learning_rate": 3e-4, "momentum": 0.9, "weight_decay": 0.05, "batch_size": batch, "epochs": 1, "seed": seed, "batch_auto": False,
        "optimizer": "adamw", "schedule": "cosine", "warmup_epochs": 0, "label_smoothing": 0.1, "precision": "bf16", "deterministic": False,
        "augment": {"horizontal_flip": 0.5, "crop": 0.7, **unchanged}, "window_mib": 2048, "tuning": {"steps": piece},
        "representation": {"picture": {"mean": [0.485, 0.456, 0.406], "std": [0.229, 0.224, 0.225]}},
    }  # fmt: skip
    images = {"train": dataset["splits"]["train"] // batch * batch, "validation": dataset["splits"]["validation"], "test": 0}
    return {
        "kind": "train", "dataset": dataset["digest"], "images": images, "input": {"format": "1x1-b8-square-k8-q4"}, "net": {"name": NET},
        "hyper": hyper, "start": {"file": dataset["weights"]}, "threads": cores,
    }  # fmt: skip


def rate(marks: list[tuple[float, int]], begin: float, end: float) -> float:
    within = [(at, step) for at, step in marks if begin <= at <= end]
    return (within[-1][1] - within[0][1]) / (within[-1][0] - within[0][0])


def ours(machine: Machine, runner: subprocess.Popen, tasks: list[dict]) -> dict:
    """Counts the steps while all trainings are taking some."""
    figures: dict = {"accuracies": []}
    marks: list[list[tuple[float, int]]] = [[] for _ in tasks]
    with machine.measured(figures):
        start = time.perf_counter()
        for seat, own in enumerate(tasks):
            job = {"job": {"task": own, "token": 1, "weights": None}}
            print(json.dumps({"seat": [seat, job]} if len(tasks) > 1 else job), file=runner.stdin, flush=True)
        while len(figures["accuracies"]) < len(tasks):
            event = json.loads(runner.stdout.readline())
            seat, event = event.get("seat", (0, event))
            if "failed" in event:
                raise RuntimeError(event["failed"])
            if "done" in event:
                figures["accuracies"].append(round(event["done"]["outcome"]["accuracy"], 3))
            elif event.get("progress", {}).get("step"):
                marks[seat].append((time.perf_counter(), event["progress"]["step"]))
    begin, end = max(own[0][0] for own in marks), min(own[-1][0] for own in marks)
    figures["set_up_seconds"] = round(begin - start, 2)
    figures["images_per_second"] = round(tasks[0]["hyper"]["batch_size"] * sum(rate(own, begin, end) for own in marks))
    return figures


def rivals(processes: list[subprocess.Popen], side: int, batch: int, seconds: float) -> int:
    """Images a second of all together. They start when the last has captured its step."""
    for line in f"{side} {batch}", str(seconds):
        for process in processes:
            print(line, file=process.stdin, flush=True)
        answers = [float(process.stdout.readline()) for process in processes]
    return round(sum(answers))


def compare(machine: Machine, sides: list[int], steps: int, has_rivals: bool) -> list[dict]:
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": machine.log()}
    scripts = [machine.start(sys.executable, HERE / "tuned.py", machine.photos, MODEL, **pipes) for _ in range(SIDE_BY_SIDE * has_rivals)]
    weights = machine.imgcalc("weights", "add", MODEL, "--net", NET, "--name", "check", "--base=base")["digest"]
    datasets = {side: machine.imgcalc("data", "import", "photos", "--base=base", f"--name=s{side}", f"--size={side}") for side in sides}
    # The variables that a worker sets for its runner.
    variables = ["OMP_WAIT_POLICY=PASSIVE", "CUDA_DEVICE_MAX_CONNECTIONS=32", "CUBLAS_WORKSPACE_CONFIG=:4096:8"]
    runner = machine.start("env", *variables, "imgcalc-trainer", "runner", "--base", machine.base, "--threads", machine.cores, **pipes)
    rows = []
    try:
        for script in scripts:
            script.stdout.readline()
        for side in sides:
            for count, batch in (1, 32), (SIDE_BY_SIDE, 32), (1, 256):
                dataset, own_steps = {**datasets[side], "weights": weights}, max(steps * 64 // side * 32 // batch, steps // 8)
                if batch <= dataset["splits"]["train"]:
                    tasks = [task(dataset, batch, own_steps, seed + count, machine.cores) for seed in range(count)]
                    rows.append({"side": side, "batch": batch, "trainings": count, **ours(machine, runner, tasks)})
                    rows[-1]["rival_images_per_second"] = rivals(scripts[:count], side, batch, 2) if has_rivals else None
                    print(rows[-1], flush=True)
    finally:
        for process in runner, *scripts:
            process.kill()
    return rows
