"""Checks that programs still open what a release stored.

Prints a line that begins with BROKEN for each promise that does not hold, and then exits with status 1.
"""

import argparse
import json
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import extra
import migration
import work
from answers import ANY, Asker, ensure_kept
from programs import NAMES, Broken, Programs, ensure, extract

RELEASES = Path(__file__).resolve().parents[1]
PARTS = ("answers", "migration", "work", *extra.PARTS)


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
        with programs.serving(f"imgcalc --data-dir {name} coordinator"):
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


def check_extra(archive: Path, part: str, folder: Path, temporary: Path, tally: Tally) -> None:
    parts = extra.ARCHIVES[archive.name]
    expected = extra.expected(archive)
    unchecked = expected.keys() - extra.NOT_STORED - {extra.name(probe) for probes in parts.values() for probe in probes}
    ensure(not unchecked, f"extra.ARCHIVES has no probes for the recorded results {sorted(unchecked)}")
    for probe, programs in extra.prepared(archive, part, folder, temporary):
        # A probe may be newer than the release.
        if (name := extra.name(probe)) in expected:
            for place in extra.REPLANNED.get((archive.parent.name, name), []):
                expected[name][place] = ANY
            with tally.promise(name):
                ensure_kept(expected[name], extra.result(probe, programs), parts[part][probe])


def check(release: Path, folder: Path, parts: tuple[str, ...]) -> bool:
    """Whether the programs in `folder` keep all promises. If not, the unpacked files are left for inspection."""
    tally, temporary = Tally(), Path(tempfile.mkdtemp(prefix="imgcalc-release-"))
    for part in parts:
        if part in extra.PARTS:
            for name, its_parts in extra.ARCHIVES.items():
                if part in its_parts and (release / name).is_file():
                    check_extra(release / name, part, folder, temporary, tally)
            continue
        if part == "migration":
            for place, programs in migration.ledgers(release, folder, temporary / part):
                with tally.promise(f"the migration of {place}"):
                    migration.check(programs)
            continue
        programs = unpack(release, folder, temporary / part)
        if part == "answers":
            check_answers(release, programs, tally)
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
    if not any(Path(text).glob("fixture.tar.*")):
        raise argparse.ArgumentTypeError(f"{text} has no fixture")
    return Path(text)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=programs_folder, help="folder with the three programs, such as target/debug")
    parser.add_argument("releases", type=release_folder, nargs="*", help="folders of releases [default: all]")
    parser.add_argument("--only", choices=PARTS, action="append", help="check only this part; may be repeated")
    arguments = parser.parse_args()
    releases = arguments.releases or sorted(file.parent for file in RELEASES.glob("*/answers.jsonl"))
    parts = tuple(dict.fromkeys(arguments.only or possible_parts(releases)))
    held = [check(release, arguments.programs, parts) for release in releases]
    return 0 if held and all(held) else 1


if __name__ == "__main__":
    sys.exit(main())
