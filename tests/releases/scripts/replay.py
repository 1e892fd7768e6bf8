"""Runs the commands of the releases in a folder that holds only their inputs. Every command must still succeed.

check.py runs commands on stored builds, which keep the rules of their release. It cannot see what breaks a script on a new build.
Releases share their sequences, so each is here once. Kills, and commands that need a certain measured speed, are left out.
"""

import argparse
import sys
import tempfile
from pathlib import Path

import contents
import extra
import extra_contents
import faster_contents
import faster_programs
import model_contents
import model_inputs
import model_programs
import table_commands
import table_contents
from check import CHECKOUT, RELEASES, Tally, programs_folder
from extra_programs import classes
from programs import Programs, extract


def searches(programs: Programs) -> None:
    """From af1066c7 on."""
    extract(RELEASES / "af1066c7/fixture.tar.gz", programs.root, "specs")
    for step in (contents.datasets, contents.encoded_images, contents.chain):
        step(programs)
    contents.added_files(programs, CHECKOUT)
    contents.other_builds(programs)
    contents.failed_build(programs)
    classes(programs, "plain.onnx", "scratch/shapes/spot")


def design(programs: Programs) -> None:
    """From e82cca72 on."""
    extract(extra_contents.INPUTS_ARCHIVE, programs.root, *extra_contents.INPUTS)
    extra_contents.write(programs)
    for folder in ("small", "whole"):
        classes(programs, "photos.onnx", folder)


def model(programs: Programs) -> None:
    """From a55b8344 on."""
    model_inputs.write(programs.root)
    # Only the fixture's codebook needs so many images, and the search takes minutes on them.
    for file in list(programs.root.glob("photos/*/*")):
        if int(file.stem) >= 30:
            file.unlink()
    model_contents.write_model(programs)
    model_programs.a_new_deploy_takes_the_old_small_files(programs)
    for step in (model_contents.write_cascade, model_contents.write_conversions, model_contents.write_versions):
        step(programs)


def faster(programs: Programs) -> None:
    """From 2a150bc2 on."""
    extract(faster_contents.INPUTS_ARCHIVE, programs.root, *faster_contents.INPUTS)
    faster_programs.search(programs, "quick")
    faster_programs.the_half_filled_table_is_kept_and_completed(programs)
    programs.run("imgcalc deploy quick")
    programs.run("imgcalc deploy quick --drop-in fast.onnx")
    faster_programs.served(programs, "quick.onnx", "inputs")
    faster_contents.write_kinds(programs)
    faster_contents.write_conversions(programs)


def tables(programs: Programs) -> None:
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


SEQUENCES = {sequence.__name__: sequence for sequence in (searches, design, model, faster, tables)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=programs_folder, help="folder with the programs, such as target/debug")
    parser.add_argument("--only", choices=SEQUENCES, action="append", help="run only this sequence; may be repeated")
    arguments = parser.parse_args()
    tally = Tally()
    for name in arguments.only or SEQUENCES:
        with tempfile.TemporaryDirectory(prefix="imgcalc-replay-") as temporary, tally.promise(name):
            SEQUENCES[name](extra.programs_in(arguments.programs, Path(temporary, name)))
    print(f"{tally.held} of {tally.held + tally.broken} sequences work")
    return 1 if tally.broken else 0


if __name__ == "__main__":
    sys.exit(main())
