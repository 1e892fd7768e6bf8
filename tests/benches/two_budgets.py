"""Compares `imgcalc find --time --budget` with a plain script that has the same two budgets.

`run` makes one build in a new folder, on one worker with one thread. It deploys the best net so far after a minute, and the
net for the best format and the reference at the end, and tests and times those packages itself. `script` adds the script's result to that folder, and
`table` compares such folders. It needs the Python package imgcalc, what `plain_script.py` needs, `imgcalc` on the PATH, and a free core.
"""

import argparse
import json
import math
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import imgcalc
from publish import publish

TIMED_IMAGES = 64
ROUNDS = 7
# The sides of the script's pictures, the largest first.
SIDES = range(224, 31, -8)

Predict = Callable[[Sequence[bytes]], object]


def ask(*arguments: str | Path) -> str:
    done = subprocess.run(["imgcalc", *arguments], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"imgcalc {arguments[0]} failed:\n{done.stderr}")
    return done.stdout


def images(folder: Path, pattern: str = "*.jpg") -> list[Path]:
    """By class, and then by name without any extension."""
    return sorted(folder.glob(f"*/{pattern}"), key=lambda file: (file.parent.name, file.name.split(".")[0]))


def build(given: argparse.Namespace) -> dict[str, Any]:
    work = given.work
    target = ["--data-dir", str(work)]
    budgets = ["--time", f"{given.share}x jpeg", "--budget", f"{given.minutes}min", f"--seed={given.seed}"]
    written = ask("find", given.source, *budgets, "--name=images", "--workers=1", "--spec-only", *target)
    spec = work / "spec.toml"
    spec.write_text(re.sub(r"threads = \d+", "threads = 1", Path(written.strip()).read_text()))
    log = work / "log.txt"
    command = ["imgcalc", "build", str(spec), "--json", *target]
    with (work / "answer.json").open("w") as out, log.open("w") as errors, subprocess.Popen(command, stdout=out, stderr=errors) as process:
        while process.poll() is None and "started build" not in log.read_text():
            time.sleep(0.2)
        time.sleep(60)
        ask("deploy", "images", "--out", work / "early.onnx", *target)
    if process.returncode:
        sys.exit(f"the build failed; see {log}")
    found = json.loads((work / "answer.json").read_text())["confirmation"]
    ask("deploy", "images", "--format", found["format"]["name"], "--out", work / "answer.onnx", *target)
    ask("deploy", "images", "--files", found["reference"]["name"], "--out", work / "reference.onnx", *target)
    return {"found": found, "spent": json.loads(ask("status", "--json", *target))["worker_seconds_spent"] / 60 / given.minutes}


def stored_tests(given: argparse.Namespace, name: str) -> list[Path]:
    """The test images in the format of a package."""
    ask("encode", given.source / "test", "--codebook", given.work / f"{name}.onnx", "--out", given.work / name)
    return images(given.work / name, "*.ic")


def right_ones(package: Path, files: list[Path]) -> list[int]:
    return [int(answer.name == file.parent.name) for file, answer in zip(files, imgcalc.Predictor(package).predict(files), strict=True)]


def timed_files(record: dict[str, Any]) -> list[bytes]:
    """They are timed from memory, because the limit counts one request for a whole batch."""
    files = images(Path(record["source"]) / "test")
    return [file.read_bytes() for file in files[:: len(files) // TIMED_IMAGES][:TIMED_IMAGES]]


def share_of_limit(work: Path, record: dict[str, Any], predict: Predict, files: list[bytes], rounds: int = ROUNDS) -> float:
    """The CPU time on these files, in turns with the reference on the source's."""

    def seconds(timed: Predict, files: list[bytes]) -> float:
        # The other net has filled the caches.
        timed(files[: len(files) // 4])
        start = time.process_time()
        timed(files)
        return time.process_time() - start

    reference = imgcalc.Predictor(work / "reference.onnx").predict
    originals = timed_files(record)
    share: float = record["share"]
    return statistics.median(seconds(predict, files) / seconds(reference, originals) for _ in range(rounds)) / share


def answer_times(work: Path, record: dict[str, Any]) -> dict[str, float]:
    """On `.ic` files, on those with a codebook, and on the source's files."""
    book = imgcalc.Codebook(work / "answer.codebook")
    originals = timed_files(record)
    inputs = {
        "time": [imgcalc.encode(file, book.format, size=book.size, channels=book.channels, fit=book.image_fit) for file in originals],
        "time_small": [book.encode(file) for file in originals],
        "time_source": originals,
    }
    predict = imgcalc.Predictor(work / "answer.onnx").predict
    return {name: share_of_limit(work, record, predict, files) for name, files in inputs.items()}


def mean_bytes(files: list[Path]) -> float:
    return statistics.fmean(file.stat().st_size for file in files)


def run(given: argparse.Namespace) -> None:
    work = given.work
    record = {"source": str(given.source), "share": given.share, "minutes": given.minutes, "seed": given.seed, **build(given)}
    (work / "record.json").write_text(json.dumps(record))
    stored = stored_tests(given, "answer")
    record["right"] = right_ones(work / "answer.onnx", stored)
    record["bytes"] = mean_bytes(stored)
    record["source_bytes"] = mean_bytes(images(given.source / "test"))
    record["early"] = statistics.mean(right_ones(work / "early.onnx", stored_tests(given, "early")))
    record |= answer_times(work, record)
    (work / "record.json").write_text(json.dumps(record))


def script(given: argparse.Namespace) -> None:
    """It gets the largest pictures that keep the limit, and all images but the test images. A net that it has trained is kept."""
    import plain_script

    work = given.work
    record = json.loads((work / "record.json").read_text())
    source = Path(record["source"])
    tests = images(source / "test")
    classes = sorted({file.parent.name for file in tests})
    timed = timed_files(record)
    net = plain_script.make(len(classes))

    def keeps_limit(side: int) -> bool:
        plain_script.export(net, side, work / "untrained.onnx")
        predict = plain_script.Exported(work / "untrained.onnx", side).predict
        # A near miss may be noise.
        share = share_of_limit(work, record, predict, timed, 1)
        return share <= 1 or share < 2 and share_of_limit(work, record, predict, timed) <= 1

    side = given.side or next(filter(keeps_limit, SIDES), None)
    if side is None:
        return
    file = work / f"script-{side}.onnx"
    if not file.exists():
        files = images(source / "train") + images(source / "validation")
        plain_script.train(net, files, [classes.index(file.parent.name) for file in files], side, 60 * record["minutes"])
        plain_script.export(net, side, file)
    exported = plain_script.Exported(file, side)
    answers = exported.predict([test.read_bytes() for test in tests])
    right = [int(classes[answer] == test.parent.name) for test, answer in zip(tests, answers, strict=True)]
    record["script"] = {"side": side, "right": right, "time": share_of_limit(work, record, exported.predict, timed)}
    (work / "record.json").write_text(json.dumps(record))


def percent(right: list[int]) -> str:
    return f"{100 * statistics.mean(right):.1f}"


def lead(ours: list[int], theirs: list[int]) -> str:
    """With its paired 95 % interval."""
    points = [100 * (our - their) for our, their in zip(ours, theirs, strict=True)]
    return f"{statistics.fmean(points):+.1f} ± {1.96 * statistics.stdev(points) / math.sqrt(len(points)):.1f}"


def error_ratio(record: dict[str, Any]) -> float:
    return float(record["right"].count(0) / record["script"]["right"].count(0))


def row_name(record: dict[str, Any]) -> str:
    name = f"{Path(record['source']).name}, {record['share']}x"
    return f"{name}, seed {record['seed']}" if record.get("seed") else name


def accuracies(record: dict[str, Any]) -> dict[str, str]:
    cells = {"our answer, %": percent(record["right"])}
    if peer := record.get("script"):
        cells["the script, %"] = percent(peer["right"])
        cells["our lead, points"] = lead(record["right"], peer["right"])
        cells["errors ÷ the script's"] = f"{error_ratio(record):.2f}"
    if peer := record.get("autogluon"):
        cells["AutoGluon, %"] = percent(peer["right"])
        cells["our lead over it"] = lead(record["right"], peer["right"])
        cells["its seconds"] = f"{peer['seconds']:.0f}"
    return cells


def budgets(record: dict[str, Any]) -> dict[str, str]:
    found = record["found"]
    winner = found["joint"]["tournament"]["entrants"][0]
    cells = {
        "our net": found["recipes"]["used"]["found_net"],
        "pixels": str(found["format"]["size"]["height"]),
        "time ÷ limit": f"{record['time']:.2f}",
        "on small files": f"{record['time_small']:.2f}",
        "on the source's files": f"{record['time_source']:.2f}",
        "bytes of a small file": f"{record['bytes']:,.0f}",
        "of a source's file": f"{record['source_bytes']:,.0f}",
        "right after a minute, %": f"{100 * record['early']:.1f}",
        "spent ÷ budget": f"{record['spent']:.2f}",
        "by the winner": f"{winner['seconds'] / 60 / record['minutes']:.2f}",
    }
    if peer := record.get("script"):
        cells["the script's pixels"] = str(peer["side"])
        cells["its time ÷ limit"] = f"{peer['time']:.2f}"
    if peer := record.get("autogluon"):
        cells["AutoGluon's time ÷ limit"] = f"{peer['time']:.1f}"
    return cells


def table(given: argparse.Namespace) -> None:
    def read(work: Path) -> dict[str, Any]:
        peer = work / "autogluon.json"
        return {**json.loads((work / "record.json").read_text()), "autogluon": peer.exists() and json.loads(peer.read_text())}

    def made(title: str, cells: Callable[[dict[str, Any]], dict[str, str]]) -> dict[str, Any]:
        rows = {row_name(record): cells(record) for record in records}
        head = list(max(rows.values(), key=len))
        return {"title": title, "head": head, "rows": [[name, *(row.get(one, "–") for one in head)] for name, row in rows.items()]}

    records = [read(work) for work in given.works]
    ratio = statistics.geometric_mean(error_ratio(record) for record in records if "script" in record)
    tables = [made(f"In the geometric mean, our answers make {ratio:.2f} of the script's errors", accuracies), made("The nets and the budgets", budgets)]
    for one in tables:
        print(one["title"], *(" | ".join(cells) for cells in [["", *one["head"]], *one["rows"]]), sep="\n")
    if given.publish:
        publish("budgets", given.publish, "tests/benches/two_budgets.py", tables)


def main() -> None:
    def absolute(text: str) -> Path:
        return Path(text).absolute()

    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)
    running = commands.add_parser("run")
    running.set_defaults(command=run)
    running.add_argument("source", type=absolute, help="JPEG files in a folder for each class, in train, test and perhaps validation")
    running.add_argument("work", type=absolute)
    running.add_argument("--seed", type=int, default=0)
    running.add_argument("--share", type=float, default=0.25, help="of the reference's inference time")
    running.add_argument("--minutes", type=int, default=10)
    peer = commands.add_parser("script")
    peer.set_defaults(command=script)
    peer.add_argument("work", type=absolute)
    peer.add_argument("--side", type=int, help="of its pictures, if that is known")
    comparing = commands.add_parser("table")
    comparing.set_defaults(command=table)
    comparing.add_argument("works", type=Path, nargs="+")
    comparing.add_argument("--publish", metavar="CHAPTER")
    given = parser.parse_args()
    given.command(given)


if __name__ == "__main__":
    main()
