"""Writes tests/releases/COMMIT: what the programs of a release store, answer and offer."""

import argparse
import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
from importlib.util import find_spec
from pathlib import Path

import contents
import extra
import extra_contents
import faster_contents
import joint_contents
import json_fields
import replay
import surface
import table_contents
from answers import Asker, questions
from check import CHECKOUT, PARTS, RELEASES, check, programs_folder, unpack
from programs import MODIFIED_SECONDS, Broken, Programs, ensure, extract

ARCHIVE_BYTES_MAX = {
    "fixture.tar.gz": 600_000,
    extra.EXTRA: 1_200_000,
    extra.MODEL: 700_000,
    extra.FASTER: 700_000,
    extra.TABLES: 1_200_000,
    extra.JOINT: 700_000,
}


def git(*arguments: str) -> str:
    done = subprocess.run(["git", *arguments], cwd=CHECKOUT, capture_output=True, text=True, check=False)
    ensure(done.returncode == 0, f"git {arguments[0]} failed: {done.stderr.strip()}")
    return done.stdout.strip()


def pack(root: Path, archive: Path, forbidden: list[Path]) -> None:
    def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid, entry.gid, entry.uname, entry.gname, entry.mtime = 0, 0, "", "", MODIFIED_SECONDS
        return entry

    for file in filter(Path.is_file, root.rglob("*")):
        # A table's history names the source of its latest run, which need not exist.
        if file.stem == "history":
            continue
        stored = table_contents.decompressed(file)
        for path in forbidden:
            ensure(bytes(path) + b"/" not in stored, f"{file.relative_to(root)} names {path}, which other machines lack")
    with tarfile.open(archive, f"w:{archive.suffix[1:]}") as packed:
        for entry in sorted(root.iterdir()):
            packed.add(entry, entry.name, filter=anonymous)
    size = archive.stat().st_size
    limit = ARCHIVE_BYTES_MAX[archive.name]
    ensure(size <= limit, f"{archive.name} has {size} bytes; at most {limit}: shrink its builds or datasets")


def record_probes(written: Path, archive: Path, folder: Path, temporary: Path) -> None:
    forbidden = [temporary, CHECKOUT, folder.resolve()]
    # The probes change their files, so they run on unpacked copies, as in a check.
    pack(written, archive, forbidden)
    expected = {
        extra.name(probe): extra.result(probe, programs)
        for part in extra.ARCHIVES[archive.name]
        for probe, programs in extra.prepared(archive, part, folder, temporary)
    }
    (written / extra.EXPECTED).write_text(json.dumps(expected))
    pack(written, archive, forbidden)


def record_extra(release: Path, folder: Path, temporary: Path) -> None:
    written = temporary / "extra"
    extract(extra_contents.INPUTS_ARCHIVE, written, *extra_contents.INPUTS)
    extra_contents.write(extra.programs_in(folder, written))
    record_probes(written, release / extra.EXTRA, folder, temporary)


def record_model(release: Path, folder: Path, temporary: Path) -> None:
    # Imported late, because it needs the packages that `record` looks for.
    import model_contents

    written = temporary / "model"
    model_contents.write(extra.programs_in(folder, written))
    record_probes(written, release / extra.MODEL, folder, temporary)


def record_faster(release: Path, folder: Path, temporary: Path) -> None:
    written = temporary / "faster"
    extract(faster_contents.INPUTS_ARCHIVE, written, *faster_contents.INPUTS)
    faster_contents.write(extra.programs_in(folder, written))
    record_probes(written, release / extra.FASTER, folder, temporary)


def record_tables(release: Path, folder: Path, temporary: Path) -> None:
    written = temporary / "tables"
    extract(table_contents.INPUTS_ARCHIVE, written, *table_contents.INPUTS)
    table_contents.write(extra.programs_in(folder, written))
    record_probes(written, release / extra.TABLES, folder, temporary)


def record_joint(release: Path, folder: Path, temporary: Path) -> None:
    written = temporary / "joint"
    joint_contents.write(folder, written)
    record_probes(written, release / extra.JOINT, folder, temporary)


def record_fields(release: Path, folder: Path) -> None:
    printed = {command: answer for name in replay.SEQUENCES for command, answer in replay.run(name, folder).items()}
    fields = {command: json_fields.common([answer]) for command, answer in printed.items()}
    (release / json_fields.FILE).write_text(json_fields.text(fields))


def record(folder: Path, commit: str, temporary: Path) -> Path:
    name = git("rev-parse", "--short=8", commit)
    ensure(not (RELEASES / name).exists(), f"{RELEASES / name} exists; a release is recorded only once")
    changed = git("diff", "--name-only", commit, "--", ".", ":!tests", ":!Makefile", ":!.config")
    ensure(not changed, f"these files differ from {name}; commit them first:\n{changed}")
    missing = sorted({package for part in PARTS for package in extra.missing_packages(part)})
    if not find_spec("zstandard"):
        missing.append("zstandard")
    ensure(not missing, f"this Python lacks {', '.join(missing)}; use `make release-fixture`")
    release, written = temporary / name, temporary / "written"
    release.mkdir()
    written.mkdir()

    print("running builds", flush=True)
    contents.write(Programs(folder, written), CHECKOUT)
    pack(written, release / "fixture.tar.gz", [temporary, CHECKOUT, folder.resolve()])

    print("recording answers and names", flush=True)
    programs = unpack(release, folder, temporary / "unpacked")
    with Asker(programs) as asker:
        answers = [json.dumps([question, asker.record(question)], separators=(",", ":")) for question in questions(programs)]
    (release / "answers.jsonl").write_text("\n".join(answers) + "\n")
    (release / "surface.txt").write_text("\n".join(surface.record(programs, CHECKOUT)) + "\n")

    print("recording a design, a Hub net and the loader", flush=True)
    record_extra(release, folder, temporary)

    print("recording models, a cascade, conversions and a dataset with versions", flush=True)
    record_model(release, folder, temporary)

    print("recording students, more kinds of model, and receipts", flush=True)
    record_faster(release, folder, temporary)

    print("recording tables, protected classes and the predictor", flush=True)
    record_tables(release, folder, temporary)

    print("recording joint searches, budgets and heads", flush=True)
    record_joint(release, folder, temporary)

    print("recording the fields that new builds print", flush=True)
    record_fields(release, folder)

    ensure(check(release, folder, CHECKOUT, PARTS, set()), "the programs fail the check of their own fixture")
    return Path(shutil.move(release, RELEASES / name))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=programs_folder, help="folder with the three programs of the release")
    parser.add_argument("--commit", default="HEAD", help="the release; only tests may have changed since [default: HEAD]")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="imgcalc-release-") as temporary:
        try:
            print(f"wrote {record(arguments.programs, arguments.commit, Path(temporary).resolve())}")
        except Broken as error:
            print(f"error: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
