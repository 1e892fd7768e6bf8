"""Makes the programs write the contents of joint.tar.xz."""

import json
import os
import re
import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import bucket
import extra
import joint_columns
import joint_tables
import table_contents
from extra_programs import ask
from faster_programs import paths
from joint_commands import BUDGETS, COMMON, FIND, SAMPLE, TRUNCATED, TUNED, asks_for_budget, confirmation, set_variables
from joint_tables import FINISHED, TABLES, predict
from model_programs import find, one_core
from programs import BASE, Broken, Programs, ensure, extract, wait_for

# Every release starts from the same made-up files and specs. The images are mosaics with stripes, and with a tint that sometimes
# misleads. Only three channels of the two pretrained nets are alive. The others stay zero in training, so the weights compress to
# almost nothing. `slow.onnx` wastes time, because a head is tried only for a model that takes 15 ms an image.
INPUTS_ARCHIVE = Path(__file__).resolve().parents[1] / "3ae3580c/joint.tar.xz"
INPUTS = (
    *(f"{COMMON}/{folder}" for folder in ("photos", "inputs")),
    *(f"predictions/{name}" for name in ("light.onnx", "detector.onnx", "slow.onnx", "hub")),
    *(f"done/specs/{name}.toml" for name in ("preset", "poor", "paid")),
    *("done/pools.toml", "half/specs/tuned.toml", "truncated/specs", "truncated/base/weights/files"),
)
# These import the datasets, and add the weights, that the specs name.
IMPORT_TUNED = f"{FIND} --name tuned --budget 10h --spec-only"
IMPORT_TRUNCATED = f"imgcalc find photos --weights hollow.safetensors --size 32 --base {BASE} --name truncated --spec-only"


@contextmanager
def inside(folder: Path, root: Path) -> Iterator[Programs]:
    """The programs in a folder of the fixture, which has the common files meanwhile."""
    common = root.with_name(COMMON)
    shutil.copytree(common, root, dirs_exist_ok=True)
    programs = extra.programs_in(folder, root)
    set_variables(programs)
    yield programs
    for name in (*os.listdir(common), "crowd", "data/reports", "data/logs"):
        shutil.rmtree(root / name, ignore_errors=True)


def kill(programs: Programs, command: str, what: str, is_time: Callable[[str], object]) -> None:
    """`is_time` gets what the command has printed so far."""
    with one_core(), programs.running(command, own_group=True) as (process, output):
        wait_for(what, process, lambda: is_time(output.read_text()))
        os.killpg(process.pid, signal.SIGKILL)


def kill_find(programs: Programs) -> None:
    def has_trained(printed: str) -> bool:
        return len(re.findall(r"(?m)^train .*accuracy", printed)) >= 2

    for budget in BUDGETS:
        try:
            return kill(programs, f"{FIND} --budget {budget}", "two trainings are done", has_trained)
        except Broken as error:
            if budget == BUDGETS[-1] or not asks_for_budget(str(error)):
                raise


def write_half(programs: Programs) -> None:
    kill_find(programs)
    shutil.copy(programs.root / "data/specs/photos.toml", programs.root / "specs")
    find(programs, IMPORT_TUNED)
    kill(programs, TUNED, "two trials are done", lambda printed: printed.count("of the trials") >= 2)
    for build in ("photos", "tuned"):
        ensure(programs.json(f"imgcalc status {build}")["state"] != "done", f"the build {build} ended before it was killed")


def write_done(programs: Programs) -> None:
    for command in (TUNED, f"{TUNED} --budget 11h", "imgcalc deploy tuned"):
        programs.run(command)
    spec = programs.root / "specs/tuned.toml"
    spec.write_text(spec.read_text().replace('"10h"', '"11h"'))
    format = confirmation(programs, "imgcalc status tuned")["format"]["name"]
    (programs.root / joint_columns.FORMAT).write_text(format)
    programs.run(f"imgcalc deploy tuned --format {format} --out format.onnx")
    programs.run(f"imgcalc encode inputs --format {format} --size 16 --out encoded")
    joint_columns.convert(programs)


def write_budgets(programs: Programs) -> None:
    programs.attempt("imgcalc build specs/poor.toml")
    ensure(programs.json("imgcalc status poor")["state"] == "refused", "the fixture needs a build whose budget is refused")
    programs.run("imgcalc build specs/paid.toml --pools pools.toml")
    ensure(programs.json("imgcalc status paid")["spending"]["money"] > 0, "the fixture needs a build that has spent money")
    programs.run("imgcalc backup ledger.backup")


def write_truncated(programs: Programs) -> None:
    (stored,) = programs.root.glob("base/weights/files/*")
    hollow = stored.rename(programs.root / "hollow.safetensors")
    shutil.rmtree(programs.root / "base")
    find(programs, IMPORT_TRUNCATED)
    hollow.unlink()
    net = ask(programs, TRUNCATED)["confirmation"]["recipes"]["used"]["net"]
    ensure(net["name"] == "truncated", f"the search chose {net}, but the fixture needs a truncated net")
    programs.run("imgcalc deploy truncated")


def kill_table(programs: Programs, table: str, what: str, is_time: Callable[[], object], withheld: list[Path]) -> None:
    with bucket.serving(programs, tags_contents=True) as server:
        server.withholds = withheld.__contains__
        kill(programs, f"imgcalc predict {TABLES[table]} --out tables/{table}", what, lambda _: is_time())


def write_tables(programs: Programs) -> None:
    def has_saved() -> bool:
        return any(table_contents.records(programs, "half/plain.csv").glob("answers/*.parquet"))

    for folder in ("some", "half"):
        (programs.root / "tables" / folder).mkdir(parents=True)
    for table in (*FINISHED, "some/limited.csv"):
        predict(programs, table)
    kill_table(programs, "half/plain.csv", "some answers are saved", has_saved, paths(programs, "photos")[80:])


def write_head(programs: Programs) -> None:
    def is_asking() -> bool:
        pending = table_contents.pending(programs, "learning/head.csv")
        stage = pending["round"]["stage"] if pending else ()
        return "ask" in stage and bool(stage["ask"].get("head"))

    tables = programs.root / "tables"
    joint_tables.write_crowd(programs)
    (tables / "learning").mkdir()
    kill_table(programs, "learning/head.csv", "a head asks the model", is_asking, [])
    shutil.copytree(tables / "learning", tables / "done")
    ensure(predict(programs, "done/head.csv")["steps"].get("student"), "the fixture needs a table in which a head answers")


def write(folder: Path, root: Path) -> None:
    """Makes `root`, with the programs in `folder`."""
    extract(INPUTS_ARCHIVE, root, *INPUTS)
    with inside(folder, root / "half") as programs:
        write_half(programs)
    shutil.copytree(root / "half", root / "done", dirs_exist_ok=True)
    with inside(folder, root / "done") as programs:
        write_done(programs)
        write_budgets(programs)
        sample = confirmation(programs, "imgcalc status tuned")
    with inside(folder, root / "truncated") as programs:
        write_truncated(programs)
    with inside(folder, root / "predictions") as programs:
        write_tables(programs)
        write_head(programs)
        table_contents.write_answered(programs, TABLES.keys() - FINISHED.keys())
        table_contents.delete_requests(programs)
    (root / COMMON / SAMPLE).write_text(json.dumps(sample))
