"""Runs the commands of the releases in a folder that holds only their inputs.

Every command must still succeed, and print all the fields of JSON that a release printed.

check.py runs commands on stored builds, which keep the rules of their release. It cannot see what breaks a script on a new build.
Releases share their sequences, so each is here once. Kills, and commands that need a certain measured speed, are left out.
"""

import argparse
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import contents
import extra_contents
import faster_contents
import faster_programs
import joint_commands
import joint_contents
import joint_programs
import json_fields
import model_programs
import specs
import table_commands
import table_contents
from answers import ensure_kept
from check import CHECKOUT, RELEASES, Tally, programs_folder
from extra_programs import classes
from programs import ensure, extract
from transcript import Transcript


def files(programs: Transcript) -> None:
    """From af1066c7 on."""
    programs.root.mkdir()
    contents.encoded_images(programs)
    file = f"inputs/spot.{contents.ENCODED_FORMATS[0]}.ic"
    programs.json(f"imgcalc inspect {file}")
    programs.run(f"imgcalc decode {file} --out spot.png")


def searches(programs: Transcript) -> None:
    """From af1066c7 on."""
    extract(RELEASES / "af1066c7/fixture.tar.gz", programs.root, "specs")
    contents.datasets(programs)
    contents.chain(programs)
    contents.added_files(programs, CHECKOUT)
    contents.other_builds(programs)
    contents.failed_build(programs)
    classes(programs, "plain.onnx", "scratch/shapes/spot")
    programs.describe(*(build for build in specs.BUILDS if build != "stopped"))
    programs.json("imgcalc ls")


def design(programs: Transcript) -> None:
    """From e82cca72 on."""
    extract(extra_contents.INPUTS_ARCHIVE, programs.root, *extra_contents.INPUTS)
    extra_contents.write(programs)
    for folder in ("small", "whole"):
        classes(programs, "photos.onnx", folder)
    programs.describe("photos")


def model(programs: Transcript) -> None:
    """From a55b8344 on."""
    # Imported late, so that the sequences which need no packages run with any Python.
    import model_contents
    import model_inputs

    model_inputs.write(programs.root)
    # Only the fixture's codebook needs so many images, and the search takes minutes on them.
    for file in list(programs.root.glob("photos/*/*")):
        if int(file.stem) >= 30:
            file.unlink()
    model_contents.write_model(programs)
    model_programs.a_new_deploy_takes_the_old_small_files(programs)
    for step in (model_contents.write_cascade, model_contents.write_conversions, model_contents.write_versions):
        step(programs)
    programs.describe("photos-model")


def faster(programs: Transcript) -> None:
    """From 2a150bc2 on."""
    extract(faster_contents.INPUTS_ARCHIVE, programs.root, *faster_contents.INPUTS)
    faster_programs.search(programs, "quick")
    faster_programs.the_half_filled_table_is_kept_and_completed(programs)
    programs.run("imgcalc deploy quick")
    programs.run("imgcalc deploy quick --drop-in fast.onnx")
    faster_programs.served(programs, "quick.onnx", "inputs")
    programs.describe("quick")
    programs.describe_package("quick")
    faster_contents.write_kinds(programs)
    faster_contents.write_conversions(programs)


def tables(programs: Transcript) -> None:
    """From 79f48603 on."""
    extract(table_contents.INPUTS_ARCHIVE, programs.root, *table_contents.INPUTS)
    (programs.root / "tables/done").mkdir(parents=True)
    # The other builds gain too little to be deployable on a busy machine.
    for name in ("watched", "empty"):
        programs.run(f"imgcalc build {table_commands.spec(programs, name)}")
        programs.run(f"imgcalc deploy {name}")
    programs.run("imgcalc convert inputs --like watched --out columns")
    table_commands.predict(programs, "columns.csv", "inputs --columns columns --model watched.onnx")
    table_commands.write_crowd(programs)
    # The probes of check.py write the other tables anew.
    for table in ("package.csv", "parts", "done/student.csv"):
        table_commands.predict(programs, table)
    programs.describe("watched")
    # Without workers, the job only waits.
    with programs.serving("imgcalc --data-dir group serve") as coordinator:
        programs.run(f"imgcalc predict inputs --model watched.onnx --out job.csv --to {coordinator.address} --detach")
        programs.json(f"imgcalc status predict --to {coordinator.address}")


def joint(programs: Transcript) -> None:
    """From 3ae3580c on. What `find` searches depends on the machine. The spec `tuned` has the budget to run all its searches."""
    joint_commands.unpack(joint_contents.INPUTS_ARCHIVE, programs.root, "done")
    ensure_kept([[], True], list(joint_programs.the_specs_run_as_new_builds(programs)))
    programs.describe("tuned")
    programs.json("imgcalc explain tuned")
    ensure_kept([[], "0.9x jpeg", True], list(joint_programs.a_new_find_keeps_its_fields_and_can_be_deployed(programs)))
    programs.describe("photos")


SEQUENCES = {sequence.__name__: sequence for sequence in (files, searches, design, model, faster, tables, joint)}


def run(sequence: str, folder: Path) -> dict[str, Any]:
    """The JSON that the programs in `folder` print, by the name of each command in a file of fields."""
    with tempfile.TemporaryDirectory(prefix="imgcalc-replay-") as temporary:
        programs = Transcript(folder, Path(temporary, sequence))
        SEQUENCES[sequence](programs)
    return {f"{sequence}: {command}": answer for command, answer in programs.printed.items()}


def faults(sequence: str, printed: dict[str, Any], file: Path) -> Iterator[str]:
    for command, fields in json_fields.parse(file.read_text()).items():
        its_sequence = command.partition(":")[0]
        if command in printed:
            yield from (f"{command}: {fault}" for fault in json_fields.faults(fields, printed[command]))
        elif its_sequence == sequence or its_sequence not in SEQUENCES:
            yield f"{command}: it was not run, or printed nothing"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=programs_folder, help="folder with the programs, such as target/debug")
    parser.add_argument("fields", type=Path, nargs="*", help="files of fields [default: those of all releases]")
    parser.add_argument("--only", choices=SEQUENCES, action="append", help="run only this sequence; may be repeated")
    arguments = parser.parse_args()
    recorded = arguments.fields or sorted(RELEASES.glob(f"*/{json_fields.FILE}"))
    tally = Tally()
    for sequence in arguments.only or SEQUENCES:
        with tally.promise(sequence):
            printed = run(sequence, arguments.programs)
            found = [f"{file.parent.name} {fault}" for file in recorded for fault in faults(sequence, printed, file)]
            ensure(not found, "\n    ".join(["the fields of its JSON have changed", *found]))
    print(f"{tally.held} of {tally.held + tally.broken} sequences work")
    return 1 if tally.broken else 0


if __name__ == "__main__":
    sys.exit(main())
