"""Makes the programs and the Python package write the contents of tables.tar.xz."""

import json
import os
import pickle
import shutil
import signal
from collections.abc import Iterable
from contextlib import chdir
from pathlib import Path
from typing import Any

import bucket
from faster_programs import paths
from model_programs import one_core
from programs import MODIFIED_SECONDS, Programs, ensure, wait_for
from table_commands import (
    ANSWERED,
    BUILDS,
    FINISHED,
    LIBRARY_TABLES,
    MOVED,
    STUDENT_TABLES,
    arguments_of,
    convert,
    predict,
    spec,
    write_crowd,
)

# Every release starts from the same made-up files. The images are tinted mosaics, and some have stripes that are too fine for a
# student. Those are a class of their own for `stripes.onnx`, and a quarter of the class yellow for `shades.onnx`. The models with
# students waste time, so that a student pays. `few` has odd names and damaged files, and `packed` a tar, a zip and a Parquet file.
INPUTS_ARCHIVE = Path(__file__).resolve().parents[1] / "79f48603/tables.tar.xz"
INPUTS = (
    *(f"./{folder}" for folder in ("photos", "inputs", "large", "few", "packed", "pools", "saved", "beside")),
    *(f"./{model}.onnx" for model in ("light", "slow", "stripes", "shades", "detector", "segmenter", "reader")),
)
# The value of the column `kind` for a stored row that holds an answer.
ANSWER_KIND = 0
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


def pending(programs: Programs, table: str) -> Any:
    """The id and the round that has begun, or `None`."""
    history = records(programs, table) / "history"
    if not history.exists():
        return None
    begun = json.loads(decompressed(history).split(b"\n", 1)[1])["pending"]
    return begun if begun and begun["round"] else None


def pending_round(programs: Programs, table: str, stage: str) -> int | None:
    """The id of the round that has begun, if it is of this stage."""
    begun = pending(programs, table)
    return begun["id"] if begun and stage in begun["round"]["stage"] else None


def kill(programs: Programs, table: str, stage: str, folder: str) -> None:
    """Runs a table until a round of this stage has saved some answers. That round never gets the last third of the source `folder`."""
    images = sorted(paths(programs, folder))
    withheld = set(images[2 * len(images) // 3 :])

    def has_saved() -> bool:
        round_id = pending_round(programs, table, stage)
        return round_id is not None and any(records(programs, table).glob(f"answers/{round_id:016x}-*.parquet"))

    command = f"imgcalc predict {arguments_of(programs, table)} --out tables/{table}"
    with bucket.serving(programs, tags_contents=True) as server, one_core():
        server.withholds = lambda file: file in withheld and pending_round(programs, table, stage) is not None
        with programs.running(command, own_group=True) as (process, _):
            wait_for(f"the stage {stage} has saved answers", process, has_saved)
            os.killpg(process.pid, signal.SIGKILL)


def write_tables(programs: Programs) -> None:
    (programs.root / "tables").mkdir()
    convert(programs)
    for table in FINISHED | LIBRARY_TABLES:
        predict(programs, table)
    kill(programs, "half.csv", "package", "photos/test")


def write_student(programs: Programs) -> None:
    tables = programs.root / "tables"
    write_crowd(programs)
    (tables / "proving").mkdir()
    kill(programs, "proving/student.csv", "prove", "crowd")
    shutil.copytree(tables / "proving", tables / "answering")
    kill(programs, "answering/student.csv", "cascade", "crowd")
    shutil.copytree(tables / "answering", tables / "done")
    ensure(predict(programs, "done/student.csv")["faster"]["proofs"], "the fixture needs a table with a proved student")


def write_answered(programs: Programs, tables: Iterable[str]) -> None:
    from pyarrow import parquet

    def cells(answer: str) -> dict[str, object]:
        header, finding = json.loads(answer)
        return {"step": header["step"], "confidence": finding["classes"][0][1]}

    answered = {}
    for table in tables:
        files = records(programs, table).glob("answers/*.parquet")
        rows = (row for file in files for row in parquet.read_table(file).to_pylist())
        answered[table] = {row["file"]: cells(row["answer"]) for row in rows if row["kind"] == ANSWER_KIND}
    (programs.root / ANSWERED).write_text(json.dumps(answered, sort_keys=True))


def delete_requests(programs: Programs) -> None:
    """A request and the file `latest` name local paths. Each run writes its own."""
    for requests in list((programs.root / "tables").rglob("requests")):
        shutil.rmtree(requests)
        requests.with_name("latest").unlink(missing_ok=True)


def write(programs: Programs) -> None:
    """The programs' working directory must hold INPUTS."""
    (programs.root / MOVED).touch()
    for step in (add_test_images, write_builds, write_pickles, write_tables, write_student):
        step(programs)
    write_answered(programs, ("half.csv", *STUDENT_TABLES))
    delete_requests(programs)
    for folder in ("data/reports", "data/logs", "crowd"):
        shutil.rmtree(programs.root / folder, ignore_errors=True)
