"""The main job, from `find` to `predict`. One trainer is killed on the way."""

import csv
import json
import os
import signal
import subprocess
import threading
from datetime import datetime
from itertools import pairwise
from pathlib import Path

from machine import Machine

# The trainer is killed after this share of the budget, or during the first training after that.
KILLED_AT = 0.3


def trainers_below(pid: int) -> list[int]:
    found = []
    for children in Path(f"/proc/{pid}/task").glob("*/children"):
        for child in map(int, children.read_text().split()):
            found += [child] if Path(f"/proc/{child}/comm").read_text().startswith("imgcalc-trainer") else trainers_below(child)
    return found


def events(machine: Machine) -> list[dict]:
    """The lines in the logs of the workers and their runners, with their times in seconds."""
    lines = [line for log in (machine.work / "data/logs").glob("*") for line in log.read_text().splitlines(keepends=True)]
    parsed = [json.loads(line) for line in lines if line.startswith("{") and line.endswith("\n")]
    return [{**event.get("fields", event), "at": datetime.fromisoformat(event["timestamp"]).timestamp()} for event in parsed]


def attempts(machine: Machine) -> list[dict]:
    """Each attempt at a task. All of a timing counts as set-up, and of a training what comes before its first steps have ended."""
    running, ended = {}, []
    for event in sorted(events(machine), key=lambda event: event["at"]):
        message, attempt = event.get("message", ""), running.get(event.get("task"))
        if message.startswith("starting: "):
            running[event["task"]] = {"what": message.removeprefix("starting: "), "from": event["at"]}
        elif attempt and message == "the training has begun":
            attempt["set_up_seconds"] = event["at"] - attempt["from"]
        elif attempt and message == "the training has ended":
            attempt["images_per_second"] = event.get("images_per_second")
        elif attempt and message == "what the attempt read from the base":
            attempt["seconds"] = event["at"] - attempt["from"]
            attempt["is_timing"] = attempt["what"].startswith(("profile", "time", "measure"))
            ended.append(running.pop(event["task"]))
    return ended


def shared_seconds(attempts: list[dict], length: str) -> float:
    """The worker's time in the first `length` seconds of all attempts. Those that run side by side share it."""
    ends = {attempt["from"] + attempt.get(key, 0) for attempt in attempts for key in ("seconds", length, None)}
    moments, total = sorted(ends), 0.0
    for begin, end in pairwise(moments):
        running = [one for one in attempts if one["from"] <= begin and end <= one["from"] + one["seconds"]]
        total += (end - begin) * sum(end <= one["from"] + one.get(length, 0) for one in running) / max(len(running), 1)
    return total


def find(machine: Machine, budget: int, options: list[str]) -> dict:
    figures: dict = {"budget_seconds": budget, "killed_trainers": 0}
    command = ["imgcalc", "find", machine.photos, "--time", "0.5x jpeg", "--budget", f"{budget}s", *options]
    with machine.measured(figures), machine.log() as log:
        search, has_ended = machine.start(*command, stdout=subprocess.PIPE, stderr=log), threading.Event()

        def kill() -> None:
            pause = KILLED_AT * budget
            while not figures["killed_trainers"] and not has_ended.wait(pause):
                pause, messages = 0.2, [event.get("message") for event in events(machine)]
                last = next((text for text in reversed(messages) if text in ("the training has begun", "the training has ended")), "")
                for trainer in trainers_below(search.pid) if last.endswith("begun") else []:
                    os.kill(trainer, signal.SIGKILL)
                    figures["killed_trainers"] += 1

        threading.Thread(target=kill, daemon=True).start()
        figures["answer"] = search.communicate()[0]
        has_ended.set()
    tasks = attempts(machine)
    for task in tasks:
        task["timing_seconds"] = task["seconds"] * task.pop("is_timing")
    messages = [event.get("message", "") for event in events(machine)]
    figures |= {
        "worker_seconds": round(shared_seconds(tasks, "seconds"), 1),
        "set_up_seconds": round(shared_seconds(tasks, "set_up_seconds"), 1),
        "timing_seconds": round(shared_seconds(tasks, "timing_seconds"), 1),
        "graphs": sum("is one CUDA graph" in message for message in messages),
        "without_graph": [message for message in messages if "without a CUDA graph" in message],
        "tasks": tasks,
    }
    (machine.out / "worker.log").write_text("".join(log.read_text() for log in (machine.work / "data/logs").glob("*")))
    if search.returncode:
        figures["error"] = "find has failed; see commands.log"
    return figures


def deliver(machine: Machine) -> dict:
    """Deploys the answer, converts the photographs, and predicts from the files and from their columns."""
    figures: dict = {name: {} for name in ("deploy", "convert", "files", "columns")}
    with machine.measured(figures["deploy"]):
        figures["deploy"]["printed"] = machine.run("imgcalc", "deploy", "photos", "--out", "photos.onnx")
    with machine.measured(figures["convert"]):
        machine.run("imgcalc", "convert", machine.photos, "--like", "photos", "--out", "converted")
    answers = {}
    for name, source in ("files", machine.photos), ("columns", "converted"):
        with machine.measured(figures[name]):
            figures[name]["devices"] = machine.imgcalc("predict", source, "--model", "photos.onnx", "--out", f"{name}.csv")["devices"]
        with open(machine.work / f"{name}.csv", newline="") as table:
            answers[name] = {Path(row["file"]): row["class"] for row in csv.DictReader(table)}
        figures[name]["images"] = len(answers[name])
        figures[name]["right"] = sum(path.parent.name == answer for path, answer in answers[name].items())
    return figures
