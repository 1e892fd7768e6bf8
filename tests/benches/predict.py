"""Measures `imgcalc predict`. Every run is a whole command with a new table, so all set-up counts.

It needs Linux, `imgcalc` in PATH, and the packages pandas and pyarrow; `rate` also needs daft, onnxruntime and pillow.
What follows `--` says how the model is run. For `rate`, that must be as in `predict_peers.py`, with classes that are named by their numbers.
"""

import argparse
import io
import json
import os
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import pandas
from PIL import Image
from publish import publish

PEERS = Path(__file__).with_name("predict_peers.py")
FILES_IN_FOLDER = 1000

Table = tuple[str, list[str], list[list[str]]]


@dataclass
class Run:
    seconds: float
    cpu_seconds: float
    #: Of its largest process.
    mebibytes: float
    printed: str
    out: Path

    def summary(self) -> Any:
        return json.loads(self.printed)

    def classes(self) -> np.ndarray:
        return pandas.read_parquet(self.out).sort_values("file")["class"].astype(str).to_numpy()


def measured(command: list[Any], out: Path) -> Run:
    """A run that an earlier call has left in the same scratch folder is not repeated."""
    record = Path(f"{out}.run")
    if not record.exists():
        start = time.perf_counter()
        with tempfile.TemporaryFile("w+") as printed:
            _, status, used = os.wait4(subprocess.Popen([*command, out], stdout=printed).pid, 0)
            if status != 0:
                raise SystemExit(f"{command} has failed")
            printed.seek(0)
            record.write_text(json.dumps([time.perf_counter() - start, used.ru_utime + used.ru_stime, used.ru_maxrss / 1024, printed.read()]))
    seconds, cpu_seconds, mebibytes, text = json.loads(record.read_text())
    return Run(seconds, cpu_seconds, mebibytes, text, out)


def predicted(given: argparse.Namespace, name: str, *options: Any) -> Run:
    command = ["imgcalc", "predict", given.source, "--json", *(options if "--model" in options else ["--model", given.model, *given.how, *options])]
    # A table would take over the answers of one beside it.
    (given.scratch / name).mkdir(exist_ok=True)
    return measured([*command, "--out"], given.scratch / name / "table.parquet")


def rate(given: argparse.Namespace) -> Table:
    runs = {}
    for decoding, options in [("full", []), ("draft", ["--scaled-jpeg"])][: 1 + given.scaled]:
        for peer, name in [("pool", "process pool"), ("daft", "Daft")]:
            command = [sys.executable, PEERS, peer, decoding, given.source, given.model]
            runs[name + ", with `draft`" * (decoding == "draft")] = (measured(command, given.scratch / f"{peer}-{decoding}.parquet"), decoding)
        runs[" ".join(["`predict", *options]) + "`"] = (predicted(given, decoding, *options), decoding)
    expected = runs["process pool"][0].classes()
    rows = []
    for name, (run, decoding) in runs.items():
        best = min(other.seconds for peer, (other, own) in runs.items() if own == decoding and "predict" not in peer)
        rows.append([name, f"{len(expected) / run.seconds:.1f}", f"{best / run.seconds:.2f}", f"{np.sum(run.classes() != expected)}"])
    return f"{len(expected):,} files", ["images a second", "× the better peer", "changed answers"], rows


def scale(given: argparse.Namespace) -> Table:
    """Fills the source with hard links to a JPEG file of 8 pixels in each folder."""
    rows = []
    for count in [100_000, 1_000_000]:
        for folder in (given.source / f"{nth:04}" for nth in range(count // FILES_IN_FOLDER)):
            if not folder.exists():
                folder.mkdir(parents=True)
                file = io.BytesIO()
                Image.effect_noise((8, 8), 60).convert("RGB").save(file, "JPEG")
                (folder / "0.jpg").write_bytes(file.getvalue())
                for nth in range(1, FILES_IN_FOLDER):
                    (folder / f"{nth}.jpg").hardlink_to(folder / "0.jpg")
        run = predicted(given, str(count))
        if (run.summary()["rows"], run.summary()["errors"]) != (count, 0):
            raise SystemExit(run.printed)
        rows.append([f"{count:,} files", f"{run.seconds:.1f}", f"{run.mebibytes:.0f}"])
    return "a model of one layer", ["seconds", "largest process, MiB"], rows


def linked(given: argparse.Namespace, name: str, files: list[str]) -> argparse.Namespace:
    """The same arguments for a source that has only these files."""
    folder = given.scratch / f"{name}-files"
    for file in files:
        (folder / file).parent.mkdir(parents=True, exist_ok=True)
        if not (folder / file).exists():
            (folder / file).hardlink_to(given.source / file)
    return argparse.Namespace(**{**vars(given), "source": folder})


def faster(given: argparse.Namespace) -> Table:
    runs = [(lose, predicted(given, f"lose-{lose}", "--faster", "--lose", lose)) for lose in given.lose]
    files = np.sort(pandas.read_parquet(runs[0][1].out)["file"].to_numpy())
    checked = np.sort(np.random.default_rng(0).permutation(len(files))[: given.sample])
    if len(checked) == len(files):
        plain = predicted(given, "plain")
        seconds = plain.cpu_seconds
        label = "the model alone"
    else:
        plain = predicted(linked(given, "sample", list(files[checked])), "sample")
        start = predicted(linked(given, "start", list(files[:1])), "start").cpu_seconds
        seconds = start + (plain.cpu_seconds - start) * len(files) / len(checked)
        label = f"the model alone, scaled up from {len(checked):,} random files"
    expected = plain.classes()
    rows = [[label, f"{seconds:,.0f}", "1.0", "", "100.0", "0.00", "100.0"]]
    for lose, run in runs:
        own = run.classes()[checked]
        recall = min(np.mean(own[expected == name] == name) for name in set(expected))
        summary = run.summary()
        figures = [seconds / run.cpu_seconds, summary["faster"]["gain"]["speedup"], 100 * summary["steps"]["model"] / len(files)]
        changed = np.mean(own != expected)
        margin = 1.96 * np.sqrt(changed * (1 - changed) / len(checked) * (1 - len(checked) / len(files)))
        share = f"{100 * changed:.2f}" + (f" ± {100 * margin:.2f}" if margin else "")
        rows.append([f"`--faster --lose {lose}`", f"{run.cpu_seconds:,.0f}", *(f"{figure:.1f}" for figure in figures), share, f"{100 * recall:.1f}"])
    return f"{len(files):,} files", ["CPU seconds", "× as fast", "printed", "by the model, %", "changed, %", "lowest recall, %"], rows


def columns(given: argparse.Namespace) -> Table:
    base = given.scratch / "columns"
    converting = measured(["imgcalc", "convert", given.source, "--like", given.like, "--out"], base)
    package = ["--model", given.package]
    runs = {
        "the model, JPEG files": predicted(given, "plain"),
        "the package, JPEG files": predicted(given, "files", *package),
        "the package, columns": predicted(given, "from-columns", *package, "--columns", base),
    }
    plain = runs["the model, JPEG files"]
    truth = pandas.read_parquet(plain.out).sort_values("file")["file"].str.split("/").str[-2].to_numpy()
    rows = []
    for name, run in runs.items():
        gains = (run.classes() == truth).astype(int) - (plain.classes() == truth)
        margin = 196 * gains.std() / np.sqrt(len(gains))
        points = f"{100 * gains.mean():+.2f} ± {margin:.2f}"
        rows.append([name, f"{run.cpu_seconds:.1f}", f"{plain.cpu_seconds / run.cpu_seconds:.1f}", points, f"{run.summary()['bytes_read'] / len(truth):,.0f}"])
    rows.append(["converting, once", f"{converting.cpu_seconds:.1f}", "", "", ""])
    return f"{len(truth):,} files", ["CPU seconds", "× as fast", "accuracy, points", "bytes read for an image"], rows


def main() -> None:
    measures = {function.__name__: function for function in [rate, scale, faster, columns]}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measure", choices=measures)
    parser.add_argument("source", type=Path)
    parser.add_argument("model")
    parser.add_argument("scratch", type=Path, help="a folder for the tables")
    parser.add_argument("--scaled", action="store_true", help="for `rate`: also decode at a smaller scale")
    parser.add_argument("--lose", nargs="+", default=["5%", "1%"], help="for `faster`")
    parser.add_argument("--sample", type=int, help="for `faster`: the model alone answers only so many random files")
    parser.add_argument("--like", help="for `columns`: a build with students")
    parser.add_argument("--package", help="for `columns`: its package")
    parser.add_argument("--publish", metavar="CHAPTER")
    end = [*sys.argv, "--"].index("--")
    given = parser.parse_args(sys.argv[1:end], argparse.Namespace(how=sys.argv[end + 1 :]))
    given.scratch.mkdir(parents=True, exist_ok=True)
    title, head, rows = measures[given.measure](given)
    print(title, *(" | ".join(row) for row in [["", *head], *rows]), sep="\n")
    if given.publish:
        publish("predict", given.publish, f"tests/benches/predict.py {given.measure}", {"title": title, "head": head, "rows": rows})


if __name__ == "__main__":
    main()
