"""Makes the programs and the Python package write the contents of tables.tar.xz."""

import json
import os
import pickle
import shutil
import signal
from contextlib import chdir
from pathlib import Path

import bucket
import table_claims
from model_programs import one_core
from programs import MODIFIED_SECONDS, Programs, ensure, wait_for
from table_commands import ANSWERED, BUILDS, FINISHED, LIBRARY_TABLES, STUDENT_TABLES, TABLES, convert, predict, spec, write_crowd

# Every release starts from the same made-up files. The images are tinted mosaics, and some have stripes that are too fine for a
# student. Those are a class of their own for `stripes.onnx`, and a quarter of the class yellow for `shades.onnx`. The models with
# students waste time, so that a student pays. `few` has odd names and damaged files, and `packed` a tar, a zip and a Parquet file.
INPUTS_ARCHIVE = Path(__file__).resolve().parents[1] / "79f48603/tables.tar.xz"
INPUTS = (
    *(f"./{folder}" for folder in ("photos", "inputs", "large", "few", "packed", "pools", "saved", "beside")),
    *(f"./{model}.onnx" for model in ("light", "slow", "stripes", "shades", "detector", "segmenter", "reader")),
)
# What each package is in the fixture for.
PACKAGE_FIELDS = {
    "watched": b'"calibrations":[[',
    "deferred": b'"deferred":[[',
    "empty": b'"recall":',
    "scaled": b'"scaled_jpeg":true',
}


def add_test_images(programs: Programs) -> None:
    """Only eight test images of the inputs have stripes, which is too few to prove a repair."""
    import numpy as np
    from PIL import Image

    dice = np.random.default_rng(1000)
    tints = [(110, 50, 50), (50, 110, 50), (50, 50, 110), (110, 110, 50)]
    for number in range(400):
        pixels = (32 * dice.integers(0, 4, (4, 4, 1)) + tints[number % 4]).repeat(16, 0).repeat(16, 1)
        if number % 20 == 0:
            pixels[:16, :16] += np.tile([30, 30, -30, -30], 4)[:, None]
        file = programs.root / f"photos/test/added-{number}.jpg"
        Image.fromarray(np.uint8(pixels)).save(file)
        os.utime(file, (MODIFIED_SECONDS, MODIFIED_SECONDS))


def write_builds(programs: Programs) -> None:
    for name in BUILDS:
        programs.run(f"imgcalc build {spec(programs, name)}")
        programs.run(f"imgcalc deploy {name}")
        field = PACKAGE_FIELDS[name]
        ensure(field in (programs.root / f"{name}.onnx").read_bytes(), f"the fixture needs {field.decode()} in {name}.onnx")


def write_pickles(programs: Programs) -> None:
    import imgcalc

    with chdir(programs.root):
        predictors = [imgcalc.Predictor("deferred.onnx", audit=share) for share in (0, 1)]
        Path("predictors.pickle").write_bytes(pickle.dumps(predictors))
        answers = imgcalc.Predictor("empty.onnx", audit=0).predict(["inputs/0.jpg", "inputs/2.jpg"])
        Path("answers.pickle").write_bytes(pickle.dumps(answers))


def records(programs: Programs, table: str) -> Path:
    """The hidden folder beside a table."""
    file = programs.root / "tables" / table
    return file.with_name(f".{file.name}.imgcalc")


def decompressed(file: Path) -> bytes:
    import zstandard

    contents = file.read_bytes()
    if contents.startswith(zstandard.FRAME_HEADER):
        return zstandard.ZstdDecompressor().decompressobj().decompress(contents)
    return contents


def kill(programs: Programs, table: str, stage: str) -> None:
    """Runs a table until one unit of a round of this stage is done."""

    def has_begun() -> bool:
        plans = (plan for plan in records(programs, table).glob("round.*.plan") if not plan.with_suffix(".done").exists())
        return any(f'"{stage}"' in plan.read_text()[:150] and any(plan.with_suffix("").glob("predict/[0-9]")) for plan in plans)

    command = f"imgcalc predict {TABLES[table]} --out tables/{table}"
    with bucket.serving(programs, tags_contents=True), one_core(), programs.running(command, own_group=True) as (process, _):
        wait_for(f"a unit of the stage {stage} is done", process, has_begun)
        os.killpg(process.pid, signal.SIGKILL)


def write_tables(programs: Programs) -> None:
    (programs.root / "tables").mkdir()
    convert(programs)
    for table in FINISHED | LIBRARY_TABLES:
        predict(programs, table)
    kill(programs, "half.csv", "package")


def write_student(programs: Programs) -> None:
    tables = programs.root / "tables"
    write_crowd(programs)
    (tables / "proving").mkdir()
    kill(programs, "proving/student.csv", "prove")
    shutil.copytree(tables / "proving", tables / "answering")
    kill(programs, "answering/student.csv", "cascade")
    shutil.copytree(tables / "answering", tables / "done")
    ensure(predict(programs, "done/student.csv")["faster"]["proofs"], "the fixture needs a table with a proved student")


def write_answered(programs: Programs) -> None:
    answered = {}
    for table in ("half.csv", *STUDENT_TABLES):
        files = (file for file in records(programs, table).glob("round.*/predict/*") if file.name.isdigit())
        units = (json.loads(decompressed(file).split(b"\n", 1)[1]) for file in files)
        answered[table] = {row["name"]: row["cells"] for unit in units for row in unit["rows"]}
    (programs.root / ANSWERED).write_text(json.dumps(answered, sort_keys=True))


def write(programs: Programs) -> None:
    """The programs' working directory must hold INPUTS."""
    for step in (add_test_images, write_builds, write_pickles, write_tables, write_student, write_answered):
        step(programs)
    for folder in ("data/reports", "data/logs", "crowd"):
        shutil.rmtree(programs.root / folder, ignore_errors=True)
    # A request names a local source too. Each run writes its own.
    for file in (programs.root / "tables").rglob("request-*"):
        if bytes(programs.root) in file.read_bytes():
            file.unlink()
    table_claims.move(programs.root, programs.root, table_claims.RECORDED)
