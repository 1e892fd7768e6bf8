"""Checks that programs still open what a release stored, and still offer what it offered.

Prints a line that begins with BROKEN for each promise that does not hold, and then exits with status 1.
"""

import argparse
import itertools
import json
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import extra
import surface
import work
from answers import Asker, ensure_kept
from programs import NAMES, Broken, Programs, ensure, extract

RELEASES = Path(__file__).resolve().parents[1]
CHECKOUT = RELEASES.parents[1]
PARTS = ("answers", "surface", "work", *extra.PARTS)


class Tally:
    def __init__(self) -> None:
        self.held = self.broken = 0

    @contextmanager
    def promise(self, name: str) -> Iterator[None]:
        try:
            yield
            self.held += 1
        except Exception as error:  # noqa: BLE001 (any error breaks this promise, and the others are still checked)
            self.broken += 1
            print(f"BROKEN {name}: {error if isinstance(error, Broken) else repr(error)}", flush=True)


def unpack(release: Path, folder: Path, root: Path) -> Programs:
    """Unpacks a fixture into `root`, for the programs in `folder`."""
    extract(release / "fixture.tar.gz", root)
    programs = Programs(folder, root)
    # A copied directory never deletes earlier weights, so `gc` could not fail. In one that has just been stamped, the files count
    # as an original.
    for name in ("data", "data-snapshot"):
        unpacked = (root / name).rename(root / "unpacked")
        with programs.serving(f"imgcalc --data-dir {name} serve"):
            pass
        shutil.rmtree(root / name / "ledger")
        shutil.copytree(unpacked, root / name, dirs_exist_ok=True, ignore=shutil.ignore_patterns("stamp"))
        shutil.rmtree(unpacked)
    return programs


def check_answers(release: Path, programs: Programs, tally: Tally) -> None:
    with Asker(programs) as asker:
        for line in (release / "answers.jsonl").read_text().splitlines():
            question, answer = json.loads(line)
            with tally.promise(question):
                asker.check(question, answer)


def check_surface(release: Path, programs: Programs, source: Path, tally: Tally, offered: set[str]) -> None:
    """`offered` collects the lines that hold. Releases share most lines, and each needs only one try."""
    lines = (line.split(" ", 1) for line in (release / "surface.txt").read_text().splitlines())
    for kind, group in itertools.groupby(lines, lambda line: line[0]):
        with tally.promise(kind), ExitStack() as servers:
            _, has = surface.open_kind(kind, programs, source, servers)
            for _, name in group:
                with tally.promise(f"{kind} {name}"):
                    ensure(f"{kind} {name}" in offered or has(name), "it is gone")
                    offered.add(f"{kind} {name}")


def check_extra(archive: Path, part: str, folder: Path, temporary: Path, tally: Tally) -> None:
    parts = extra.ARCHIVES[archive.name]
    expected = extra.expected(archive)
    unchecked = expected.keys() - {extra.name(probe) for probes in parts.values() for probe in probes}
    ensure(not unchecked, f"extra.ARCHIVES has no probes for the recorded results {sorted(unchecked)}")
    for probe, programs in extra.prepared(archive, part, folder, temporary):
        # A probe may be newer than the release.
        if (name := extra.name(probe)) in expected:
            with tally.promise(name):
                ensure_kept(expected[name], extra.result(probe, programs), parts[part][probe])


def check(release: Path, folder: Path, source: Path, parts: tuple[str, ...], offered: set[str]) -> bool:
    """Whether the programs in `folder` keep all promises. If not, the unpacked files are left for inspection."""
    tally, temporary = Tally(), Path(tempfile.mkdtemp(prefix="imgcalc-release-"))
    for part in parts:
        if part in extra.PARTS:
            for name, its_parts in extra.ARCHIVES.items():
                if part in its_parts and (release / name).is_file():
                    check_extra(release / name, part, folder, temporary, tally)
            continue
        programs = unpack(release, folder, temporary / part)
        if part == "answers":
            check_answers(release, programs, tally)
        elif part == "surface":
            check_surface(release, programs, source, tally, offered)
        else:
            for step in work.STEPS:
                with tally.promise(step.__name__.replace("_", " ")):
                    step(programs)
    print(f"{release.name}: {tally.held} of {tally.held + tally.broken} promises hold")
    if tally.broken:
        print(f"to repeat a command, run it in a folder under {temporary}, with IMGCALC_DATA_DIR=data")
    else:
        shutil.rmtree(temporary)
    return not tally.broken


def possible_parts(releases: list[Path]) -> Iterator[str]:
    """The parts that this Python can check. Says which others it leaves out."""
    for part in PARTS:
        if not (missing := extra.missing_packages(part)):
            yield part
        elif any(part in parts and (release / name).is_file() for name, parts in extra.ARCHIVES.items() for release in releases):
            print(f"the part {part} is left out, because this Python lacks {' and '.join(missing)}")


def programs_folder(text: str) -> Path:
    for name in NAMES:
        if not Path(text, name).is_file():
            raise argparse.ArgumentTypeError(f"there is no {Path(text, name)}; build the programs with `cargo build --bins`")
    return Path(text)


def release_folder(text: str) -> Path:
    if not Path(text, "surface.txt").is_file():
        raise argparse.ArgumentTypeError(f"{text} has no surface.txt; name a folder that `make release-fixture` wrote")
    return Path(text)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=programs_folder, help="folder with the three programs, such as target/debug")
    parser.add_argument("releases", type=release_folder, nargs="*", help="folders of releases [default: all]")
    parser.add_argument("--source", type=Path, default=CHECKOUT, help="checkout of the programs [default: this one]")
    parser.add_argument("--only", choices=PARTS, action="append", help="check only this part; may be repeated")
    arguments = parser.parse_args()
    releases = arguments.releases or sorted(file.parent for file in RELEASES.glob("*/surface.txt"))
    parts = tuple(dict.fromkeys(arguments.only or possible_parts(releases)))
    offered: set[str] = set()
    held = [check(release, arguments.programs, arguments.source, parts, offered) for release in releases]
    return 0 if held and all(held) else 1


if __name__ == "__main__":
    sys.exit(main())
