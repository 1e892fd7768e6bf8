"""Runs `imgcalc find --time --budget`, or a lesser search with the same budgets, and checks what it prints.

`run` makes one build in a new folder, on one worker with one thread, and follows its estimates. It then deploys the answer and the
reference, and tests and times both packages itself. `table` compares such folders. It needs the Python packages imgcalc and onnxruntime,
`imgcalc` on the PATH, and a free core.
"""

import argparse
import json
import math
import re
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import imgcalc
from publish import publish

SEARCHES = {"joint": "formats and nets", "pixels": "nets on full-size pictures", "format": "the format alone"}
HEAD = ["answer", "accuracy, printed, %", "measured", "on the format, printed", "on JPEG files", "the reference", "time ÷ limit, printed", "measured", "spent ÷ budget", "estimated ÷ spent"]
TIMED_IMAGES = 64
ROUNDS = 9
# The shares of the budget at which a worker and the leader are killed.
KILLS = {"worker": 0.2, "leader": 0.45}


def ask(*arguments: str | Path) -> str:
    done = subprocess.run(["imgcalc", *arguments], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"imgcalc {arguments[0]} failed:\n{done.stderr}")
    return done.stdout


def write_spec(given: argparse.Namespace) -> Path:
    """The spec of `find`, with a seed, and without what a lesser search lacks."""
    budgets = ["--time", f"{given.share}x jpeg", "--budget", f"{given.minutes}min"]
    written = ask("find", given.source, *budgets, "--name=images", "--workers=1", "--spec-only", "--data-dir", given.work)
    text = Path(written.strip()).read_text().replace("[training]", f"[training]\nseed = {given.seed}")
    text = re.sub(r"threads = \d+", "threads = 1", text)
    if given.search == "pixels":
        text = re.sub(r"(keeps = { list = \[\d+)[^]]*", r"\1", text)
    if given.search == "format":
        text = text[: text.index("[search.nets]")] + text[text.index("[baselines]") :]
    spec: Path = given.work / "spec.toml"
    spec.write_text(text)
    return spec


class Group:
    """Three coordinators and a worker on this machine."""

    def __init__(self, work: Path) -> None:
        with ExitStack() as stack:
            servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
            addresses = {str(number): f"127.0.0.1:{server.getsockname()[1]}" for number, server in enumerate(servers, 1)}
        self.to = ",".join(addresses.values())
        peers = ",".join(map("=".join, addresses.items()))
        self.commands = {number: ["imgcalc", "coordinator", "--id", number, "--peers", peers, "--data-dir", str(work / number)] for number in addresses}
        self.commands["worker"] = ["imgcalc-worker", "--coordinators", self.to, "--name=worker", "--threads=1", "--base", str(work / "base")]
        self.processes = {name: self._start(name) for name in self.commands}

    def kill_and_restart(self, name: str) -> None:
        if name == "leader":
            name = str(json.loads(ask("peers", "list", "--json", "--to", self.to))["answered_by"])
        self.processes[name].kill()
        self.processes[name].wait()
        time.sleep(3)
        self.processes[name] = self._start(name)

    def _start(self, name: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(self.commands[name], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


@contextmanager
def group_for(given: argparse.Namespace) -> Iterator[Group | None]:
    group = Group(given.work) if given.kills else None
    try:
        yield group
    finally:
        for process in group.processes.values() if group else []:
            process.kill()


def build(given: argparse.Namespace, spec: Path, group: Group | None, target: list[str]) -> dict[str, Any]:
    """Builds the spec. Returns its answer, the worker seconds, and the estimates of those after the first tenth."""
    budget = 60 * given.minutes
    kills = dict(KILLS)
    estimates = []
    command = ["imgcalc", *(["submit", "--wait"] if group else ["build"]), str(spec), "--json", *target]
    with (given.work / "answer.json").open("w") as answer, (given.work / "log.txt").open("w") as log, subprocess.Popen(command, stdout=answer, stderr=log) as process:
        while process.poll() is None:
            time.sleep(10)
            status = json.loads(ask("status", "--json", *target))
            estimates.append((status["worker_seconds_spent"], status["worker_seconds_total"]))
            for name in [name for name, share in kills.items() if status["worker_seconds_spent"] > share * budget]:
                del kills[name]
                if group:
                    group.kill_and_restart(name)
    if process.returncode:
        sys.exit(f"the build failed; see {log.name}")
    spent = json.loads(ask("status", "--json", *target))["worker_seconds_spent"]
    return {
        "found": json.loads((given.work / "answer.json").read_text())["confirmation"],
        "spent": spent / budget,
        "estimates": [(total or 0) / spent for so_far, total in estimates if so_far > spent / 10],
    }


def check(given: argparse.Namespace, found: dict[str, Any], target: list[str]) -> dict[str, Any]:
    """Which test images the package gets right, as they would be stored, and its time as a share of the limit."""
    work = given.work
    test = given.source / "test"
    if not test.is_dir():
        ask("data", "export", "images", "--base", work / "base", "--out", work / "exported")
        test = work / "exported/test"
    ask("deploy", "images", "--out", work / "answer.onnx", *target)
    ask("deploy", "images", "--files", found["reference"]["name"], "--out", work / "reference.onnx", *target)
    if found["use"] == "format":
        ask("encode", test, "--codebook", work / "answer.onnx", "--out", work / "stored")
    else:
        ask("convert", test, "--like=images", "--part=0/1", "--out", work / "stored", *target)
    stored = sorted((file for file in (work / "stored").rglob("*") if file.suffix in (".ic", ".jpg")), key=lambda file: file.name.split(".")[0])
    predictor = imgcalc.Predictor(work / "answer.onnx")
    right = [int(answer.name == file.relative_to(work / "stored").parts[0]) for file, answer in zip(stored, predictor.predict(stored), strict=True)]

    def seconds(timed: imgcalc.Predictor, files: list[Path]) -> float:
        start = time.process_time()
        timed.predict(files[:: len(files) // TIMED_IMAGES][:TIMED_IMAGES])
        return time.process_time() - start

    reference = imgcalc.Predictor(work / "reference.onnx")
    originals = sorted(given.source.rglob("*.jpg"))
    share = statistics.median(seconds(predictor, stored) / seconds(reference, originals) for _ in range(ROUNDS))
    return {"right": right, "time": share / given.share}


def run(given: argparse.Namespace) -> None:
    spec = write_spec(given)
    with group_for(given) as group:
        target = ["--to", group.to] if group else ["--data-dir", str(given.work)]
        record = {"search": given.search, "seed": given.seed, **build(given, spec, group, target)}
        (given.work / "record.json").write_text(json.dumps(record))
        record |= check(given, record["found"], target)
    (given.work / "record.json").write_text(json.dumps(record))


def row(record: dict[str, Any]) -> list[str]:
    found = record["found"]
    used = found[found["use"]]
    net = found["recipes"]["used"]
    accuracies = [used["accuracy"], statistics.mean(record["right"]), *(found[role] and found[role]["accuracy"] for role in ["format", "rival", "reference"])]
    return [
        f"{SEARCHES[record['search']]}, seed {record['seed']}",
        f"{net['found_net'] or net['net']['name']} on {'a format' if found['use'] == 'format' else 'JPEG files'} of {used['size']['height']} pixels",
        *("–" if share is None else f"{100 * share:.1f}" for share in accuracies),
        *(f"{ratio:.2f}" for ratio in [used["time_us"] / found["joint"]["time_us_max"], record["time"], record["spent"]]),
        f"{min(record['estimates']):.2f} to {max(record['estimates']):.2f}",
    ]


def leads(records: list[dict[str, Any]]) -> str:
    """The lead of the whole search over each lesser one, in pairs of images. The intervals leave out the luck of the trainings."""

    def right(search: str) -> list[float]:
        return [statistics.fmean(seeds) for seeds in zip(*(record["right"] for record in records if record["search"] == search), strict=True)]

    text = ""
    for search in filter(right, ["pixels", "format"]):
        points = [100 * (whole - lesser) for whole, lesser in zip(right("joint"), right(search), strict=True)]
        margin = 1.96 * statistics.stdev(points) / math.sqrt(len(points))
        text += f". Lead over {SEARCHES[search]}: {statistics.fmean(points):+.1f} ± {margin:.1f} points (95 %)"
    return text


def table(given: argparse.Namespace) -> None:
    records = [json.loads((work / "record.json").read_text()) for work in given.works]
    title = f"Measured on {len(records[0]['right']):,} test images{leads(records)}"
    rows = [row(record) for record in records]
    print(title, *(" | ".join(cells) for cells in [["", *HEAD], *rows]), sep="\n")
    if given.publish:
        publish("budgets", given.publish, "tests/benches/two_budgets.py", {"title": title, "head": HEAD, "rows": rows})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)
    running = commands.add_parser("run")
    running.set_defaults(command=run)
    running.add_argument("source", type=Path, help="JPEG files in a folder for each class, with or without splits")
    running.add_argument("work", type=lambda text: Path(text).absolute())
    running.add_argument("--search", choices=SEARCHES, default="joint")
    running.add_argument("--seed", type=int, default=0)
    running.add_argument("--share", type=float, default=0.25, help="of the reference's inference time")
    running.add_argument("--minutes", type=int, default=15)
    running.add_argument("--kills", action="store_true", help="build on a group, and kill its worker and its leader")
    comparing = commands.add_parser("table")
    comparing.set_defaults(command=table)
    comparing.add_argument("works", type=Path, nargs="+")
    comparing.add_argument("--publish", metavar="CHAPTER")
    given = parser.parse_args()
    given.command(given)


if __name__ == "__main__":
    main()
