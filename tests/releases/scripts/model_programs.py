"""Probes like those of extra_programs.py, for the builds with a model and the cascade in model.tar.gz."""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from extra_programs import ask, classes, confirmation, done, files
from programs import BASE, Programs

# A table, and factors for positions.
PLACED = "1x1-b8-square-k4-q90-z20-tebca99ab.b9bb9cff.7689dedg-p8bacc.a646c.a545b.9555b.9899b"
FINISHED = f"imgcalc find photos --model classifier.onnx --base {BASE} --mean 0.5 --std 0.5 --resize crop-176 --lose 10%"
CASCADE = "waves.onnx waves.first.onnx waves.first-2.onnx"


@contextmanager
def one_core() -> Iterator[None]:
    """Makes `find` write the same spec on every machine."""
    cores = os.sched_getaffinity(0)
    # Checks that run at the same time should not all share one core.
    os.sched_setaffinity(0, {sorted(cores)[os.getpid() % len(cores)]})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


def find(programs: Programs, command: str) -> None:
    with one_core():
        programs.run(command)


def hardware(programs: Programs) -> str:
    """The class of the machine that recorded the builds."""
    return re.findall(rb'"hardware": ?"([^"]+)"', (programs.root / "ledger.backup").read_bytes())[0].decode()


def is_measured_here(programs: Programs) -> bool:
    return programs.run("imgcalc-worker hardware --threads 1").strip() == hardware(programs)


def finds_its_build(programs: Programs, command: str, build: str) -> bool:
    """On another processor, `find` rightly starts another build. There, its spec is submitted for the recorded one."""
    before = len(programs.json("imgcalc ls"))
    if is_measured_here(programs):
        find(programs, command)
    else:
        find(programs, f"{command} --spec-only")
        with programs.serving("imgcalc coordinator"):
            programs.run(f"imgcalc submit data/specs/{build}.toml --hardware {hardware(programs)}")
    return len(programs.json("imgcalc ls")) == before


def the_finished_build_keeps_its_answer_and_candidates(programs: Programs) -> Any:
    return confirmation(programs, build="photos-model"), ask(programs, "imgcalc explore photos-model")


def the_same_find_does_no_new_work(programs: Programs) -> Any:
    before = done(programs, "photos-model")
    is_same = finds_its_build(programs, FINISHED, "photos-model")
    is_done = programs.json("imgcalc status photos-model")["state"] == "done"
    return is_done and done(programs, "photos-model") == before, is_same


def the_interrupted_find_goes_on(programs: Programs) -> Any:
    before = done(programs, "stopped")
    builds = len(programs.json("imgcalc ls"))
    find(programs, "imgcalc build data/specs/stopped.toml")
    is_same, keeps_results = len(programs.json("imgcalc ls")) == builds, before <= done(programs, "stopped")
    status = ask(programs, "imgcalc status stopped", "state", "missing", "quarantined")
    return len(before), keeps_results, is_same, status, confirmation(programs, build="stopped")["images"]


def the_backup_is_restored(programs: Programs) -> Any:
    programs.run("imgcalc --data-dir restored restore ledger.backup")
    return confirmation(programs, "--data-dir restored", "photos-model")


def the_package_describes_itself(programs: Programs) -> Any:
    return ask(programs, "imgcalc inspect model.onnx"), ask(programs, "imgcalc inspect model.codebook")


def the_package_classifies_images_and_small_files(programs: Programs) -> Any:
    return [classes(programs, "model.onnx", folder) for folder in ("inputs", "small")]


def the_codebook_writes_the_same_small_files_and_reads_them(programs: Programs) -> Any:
    programs.run("imgcalc encode inputs --codebook model.codebook --out again")
    programs.run("imgcalc decode small --codebook model.codebook --out decoded")
    return files(programs, "again") == files(programs, "small"), list(files(programs, "decoded"))


def a_new_deploy_takes_the_old_small_files(programs: Programs) -> Any:
    programs.run(f"imgcalc deploy photos-model --format {PLACED} --out again.onnx")
    keeps_model = (programs.root / "again.onnx").read_bytes().startswith((programs.root / "classifier.onnx").read_bytes())
    return keeps_model, [classes(programs, "again.onnx", "small")]


def the_cascade_of_three_steps_answers(programs: Programs) -> Any:
    facts = [ask(programs, f"imgcalc inspect {package}") for package in CASCADE.split()]
    return facts, [classes(programs, CASCADE, "wave-inputs")]


def the_cascade_is_deployed_again_without_training(programs: Programs) -> Any:
    before = done(programs, "waves")
    steps = ask(programs, "imgcalc deploy waves --incremental --steps 2x2,4 --out again.onnx")["incremental"]["steps"]
    return done(programs, "waves") == before, [(step["input"], step["nets"]) for step in steps]
