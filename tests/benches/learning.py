"""Measures what a larger budget, unlabelled images and an earlier winner give `imgcalc find --time --budget`.

Each of `budgets`, `unlabelled` and `weights` runs its searches in a new folder, on one worker with one thread, and tests their packages
itself. A search that has ended is not run again. `table` compares such folders. It needs the Python package imgcalc, the extra `nets`,
`imgcalc` on the PATH, and a free core.
"""

import argparse
import json
import random
import re
import statistics
from collections.abc import Callable
from pathlib import Path
from typing import Any

from publish import publish
from two_budgets import ask, images, lead, percent, right_ones

Record = dict[str, Any]
MINUTES = [2, 10, 60]
CLASS_LABELS = 10
TESTS_MAX = 4_000


def search(given: argparse.Namespace, name: str, source: Path, minutes: float, *options: str, edit: Callable[[str], str] = str) -> Record:
    """It shares no work with other searches, except that `--weights` needs the data directory of the earlier one."""
    work: Path = given.work
    file = work / f"{name}.json"
    if not file.exists():
        earlier = [option.removeprefix("--weights=") for option in options if option.startswith("--weights=")]
        target = ["--data-dir", str(work / "data" / [*earlier, name][0])]
        budgets = ["--time", f"{given.share}x jpeg", "--budget", f"{minutes}min"]
        written = ask("find", source, *budgets, f"--name={name}", "--workers=1", "--spec-only", *options, *target)
        spec = work / f"{name}.toml"
        spec.write_text(edit(re.sub(r"threads = \d+", "threads = 1", Path(written.strip()).read_text())))
        found = json.loads(ask("build", spec, "--json", *target))["confirmation"]
        ask("deploy", name, "--out", work / f"{name}.onnx", *target)
        spent = json.loads(ask("status", name, "--json", *target))["worker_seconds_spent"] / 60
        right = right_ones(work / f"{name}.onnx", some(images(source / "test"), TESTS_MAX))
        file.write_text(json.dumps({"dataset": given.source.name, "found": found, "minutes": spent, "right": right}))
    return dict(json.loads(file.read_text()))


def some(files: list[Path], most: int) -> list[Path]:
    return random.Random(0).sample(files, min(most, len(files)))


def linked(files: list[Path], folder: Path, keeps_classes: bool = True) -> None:
    for file in files:
        link = folder / file.parent.name / file.name if keeps_classes else folder / f"{file.parent.name}-{file.name}"
        link.parent.mkdir(parents=True, exist_ok=True)
        if not link.exists():
            link.symlink_to(file)


def budgets(given: argparse.Namespace) -> None:
    """The search of ten minutes is also continued for the rest of the hour: on its own pictures, and without rivals or branches."""

    def without_rivals(spec: str) -> str:
        """Rivals need twice the earlier search's seconds, and branches need half of the winner's epochs."""
        unrivalled = re.sub(r"\nseconds = .*", "\nseconds = 1e9", spec)
        # It gets no larger pictures than before, and with twice the limit, a noisy timing cannot shrink them.
        unrivalled = unrivalled.replace(f'"{given.share}x jpeg"', f'"{2 * given.share}x jpeg"')
        return re.sub(r"(\[search\.joint\][^\[]*?\nepochs = )\d+", r"\g<1>10000", unrivalled)

    for minutes in MINUTES:
        search(given, f"minutes-{minutes}", given.source, minutes)
    rest = MINUTES[-1] - MINUTES[-2]
    search(given, "continued", given.source, rest, f"--weights=minutes-{MINUTES[-2]}", "--shelf=none", edit=without_rivals)


def unlabelled(given: argparse.Namespace) -> None:
    """Ten training images of each class keep their labels, and the others lose them."""
    train = images(given.source / "train")
    classes = sorted({file.parent for file in train})
    labelled = [file for folder in classes for file in some(sorted(folder.glob("*.jpg")), CLASS_LABELS)]
    source = given.work / "labelled"
    linked(labelled, source / "train")
    linked(images(given.source / "test"), source / "test")
    linked(sorted(set(train) - set(labelled)), given.work / "unlabelled", keeps_classes=False)
    search(given, "with", source, given.minutes, "--unlabelled", str(given.work / "unlabelled"))
    search(given, "without", source, given.minutes)


def weights(given: argparse.Namespace) -> None:
    """The earlier search lacks the last class, and one in eleven of the other training images."""
    for split in ["train", "validation", "test"]:
        files = images(given.source / split)
        files = [file for file in files if file.parent != files[-1].parent]
        linked(some(files, len(files) * 10 // 11) if split == "train" else files, given.work / "earlier" / split)
    search(given, "earlier", given.work / "earlier", given.minutes)
    search(given, "from-winner", given.source, given.minutes / 2, "--weights=earlier")
    search(given, "anew", given.source, given.minutes)


def error_ratio(one: Record, other: Record) -> float:
    return float(one["right"].count(0) / other["right"].count(0))


def standings(record: Record) -> Record:
    return dict(record["found"]["joint"]["tournament"])


def budgets_row(read: Callable[[str], Record]) -> tuple[float, dict[str, str]]:
    *_, short, long = records = [read(f"minutes-{minutes}") for minutes in MINUTES]
    continued = read("continued")
    cells = {f"{minutes} minutes, %": percent(record["right"]) for minutes, record in zip(MINUTES, records, strict=True)}
    cells["the hour's lead"] = lead(long["right"], short["right"])
    cells["its errors ÷ the ten minutes'"] = f"{error_ratio(long, short):.2f}"
    cells["the ten minutes' winner after an hour, %"] = percent(continued["right"])
    cells["the hour's lead over that"] = lead(long["right"], continued["right"])
    return error_ratio(long, short), cells


def unlabelled_row(read: Callable[[str], Record]) -> tuple[float, dict[str, str]]:
    more, alone = read("with"), read("without")
    teacher = standings(more).get("teacher")
    return error_ratio(more, alone), {
        "without, %": percent(alone["right"]),
        "with them, %": percent(more["right"]),
        "lead": lead(more["right"], alone["right"]),
        "errors ÷ those without": f"{error_ratio(more, alone):.2f}",
        "images used": f"{standings(more)['unlabelled']['used']:,}",
        "the teacher alone, %": f"{100 * teacher['test_accuracy']:.1f}" if teacher else "–",
        "minutes without": f"{alone['minutes']:.1f}",
        "minutes with them": f"{more['minutes']:.1f}",
    }


def weights_row(read: Callable[[str], Record]) -> tuple[float, dict[str, str]]:
    continued, anew = read("from-winner"), read("anew")
    return error_ratio(continued, anew), {
        "a new search, %": percent(anew["right"]),
        "with `--weights`, %": percent(continued["right"]),
        "lead": lead(continued["right"], anew["right"]),
        "minutes of the new search": f"{anew['minutes']:.1f}",
        "minutes with `--weights`": f"{continued['minutes']:.1f}",
    }


# For each kind: the search that ends last, the cells of a row, and the title for the geometric mean of the rows' ratios.
KINDS = {
    "budgets": ("continued", budgets_row, "In the geometric mean, an hour leaves {:.2f} of the errors of ten minutes"),
    "unlabelled": ("without", unlabelled_row, "In the geometric mean, unlabelled images leave {:.2f} of the errors"),
    "weights": ("anew", weights_row, "In the geometric mean, half the budget with `--weights` leaves {:.2f} of a new search's errors"),
}


def table(given: argparse.Namespace) -> None:
    last, row_of, title = KINDS[given.kind]

    def row(work: Path) -> tuple[str, float, dict[str, str]]:
        def read(name: str) -> Record:
            return dict(json.loads((work / f"{name}.json").read_text()))

        return read(last)["dataset"], *row_of(read)

    names, ratios, cells = zip(*map(row, given.works), strict=True)
    rows = [[name, *row.values()] for name, row in zip(names, cells, strict=True)]
    made = {"title": title.format(statistics.geometric_mean(ratios)), "head": list(cells[0]), "rows": rows}
    print(made["title"], *(" | ".join(row) for row in [["", *cells[0]], *rows]), sep="\n")
    if given.publish:
        publish("learning", given.publish, "tests/benches/learning.py", [made])


def main() -> None:
    def absolute(text: str) -> Path:
        return Path(text).absolute()

    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)
    for command in [budgets, unlabelled, weights]:
        running = commands.add_parser(command.__name__, description=command.__doc__)
        running.set_defaults(command=command)
        running.add_argument("source", type=absolute, help="JPEG files in a folder for each class, in train, test and perhaps validation")
        running.add_argument("work", type=absolute)
        running.add_argument("--share", type=float, default=0.25, help="of the reference's inference time")
        if command is not budgets:
            running.add_argument("--minutes", type=float, default=10)
    comparing = commands.add_parser("table")
    comparing.set_defaults(command=table)
    comparing.add_argument("kind", choices=KINDS)
    comparing.add_argument("works", type=Path, nargs="+")
    comparing.add_argument("--publish", metavar="CHAPTER")
    given = parser.parse_args()
    given.command(given)


if __name__ == "__main__":
    main()
