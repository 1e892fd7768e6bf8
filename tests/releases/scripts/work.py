"""Goes on with the work in a fixture, which makes the programs read its checkpoints, weights, nets and columns."""

import re
from typing import Any

from answers import ensure_kept
from programs import Programs, ensure


def tasks(programs: Programs, build: str, status: str) -> dict[str, Any]:
    """The tasks of a build that have this status, with their attempts, by id."""
    attempts = programs.json(f"imgcalc status {build}")["attempts"]
    return {task["task"]: task for task in attempts if task["status"] == status}


def finish(programs: Programs, build: str, command: str) -> int:
    """Runs a command that must finish a build without repeating a task. Returns the number of tasks that it did."""
    before = tasks(programs, build, "done")
    programs.run(command)
    status, after = programs.json(f"imgcalc status {build}"), tasks(programs, build, "done")
    ensure_kept({"state": "done", "missing": [], "quarantined": []}, status)
    ensure_kept(before, after)
    return len(after) - len(before)


def images_are_encoded_to_the_same_bytes(programs: Programs) -> None:
    files = sorted(programs.root.glob("inputs/*.ic"))
    ensure(files, "the fixture has no .ic file")
    for file in files:
        image, _, format = file.stem.partition(".")
        programs.run(f"imgcalc encode inputs/{image}.png --format {format} --out again.{format}.ic")
        ensure((programs.root / f"again.{format}.ic").read_bytes() == file.read_bytes(), f"the bytes of {format} differ")
        programs.run(f"imgcalc decode inputs/{file.name} --out again.{format}.png")


def specs_are_accepted(programs: Programs) -> None:
    for file in sorted(programs.root.glob("specs/*.toml")):
        programs.run(f"imgcalc plan specs/{file.name}")
    for file in sorted(programs.root.glob("examples/*.toml")):
        # The datasets of the examples are missing, and they are looked up only for a valid spec.
        error = programs.attempt(f"imgcalc plan examples/{file.name}").stderr
        ensure("the dataset cannot be opened" in error, error)


def the_pools_file_is_accepted(programs: Programs) -> None:
    with programs.serving("imgcalc --data-dir data-pools coordinator"):
        programs.run("imgcalc --data-dir data-pools scale pools.toml --dry-run")


def gc_deletes_nothing_that_is_needed(programs: Programs) -> None:
    def needed() -> set[str]:
        patterns = ("tasks/*/*/weights-*", "weights/**/*", "nets/**/*", "datasets/**/*")
        return {str(file) for pattern in patterns for file in (programs.root / "base").glob(pattern)}

    before = needed()
    programs.run("imgcalc gc --older-than 0s --yes")
    ensure(before <= needed(), f"it deleted {sorted(before - needed())}")


def deploy_finds_its_finished_trainings(programs: Programs) -> None:
    format = programs.json("imgcalc inspect plain.onnx")["format"]
    command = f"imgcalc deploy chain --format {format} --incremental --lose 30% --out again.onnx"
    ensure(finish(programs, "chain", command) == 0, "it trained again")
    # Among several trained early steps, measured times decide.
    early = programs.json("imgcalc inspect steps.first.onnx")["format"]
    if programs.json("imgcalc inspect again.first.onnx")["format"] != early:
        (keep,) = re.findall(r"-k(\d+)", early)
        ensure(finish(programs, "chain", f"{command} --steps {keep}") == 0, "it trained the early step again")
    for old, new in (("steps.onnx", "again.onnx"), ("steps.first.onnx", "again.first.onnx")):
        old_facts, new_facts = (programs.json(f"imgcalc inspect {file}") for file in (old, new))
        ensure_kept({field: old_facts[field] for field in ("format", "classes", "dataset", "training")}, new_facts)


def the_stopped_build_finishes_from_its_checkpoint(programs: Programs) -> None:
    builds = [build["id"] for build in programs.json("imgcalc ls")]
    (link,) = (task for task in tasks(programs, "stopped", "waiting").values() if task["attempts"])
    logged = programs.run("imgcalc logs stopped")
    # The profile keeps the build's hardware class, and thus its id, on every machine.
    finish(programs, "stopped", "imgcalc build specs/stopped.toml --profile times.profile")
    ensure_kept(builds, [build["id"] for build in programs.json("imgcalc ls")])
    ensure(link["task"] in tasks(programs, "stopped", "done"), f"{link['what']} is not done")
    epochs = re.findall(rf"{re.escape(link['what'])}: epoch (\d+)/", programs.run("imgcalc logs stopped")[len(logged) :])
    ensure(epochs and int(epochs[0]) >= 4, f"{link['what']} did not continue from its checkpoint: epochs {epochs[:3]}")


def the_search_can_be_extended(programs: Programs) -> None:
    ensure(finish(programs, "hyper", "imgcalc extend hyper --trainings 7 --wait"), "it trained nothing")


def the_torchscript_net_trains_on_from_its_weights(programs: Programs) -> None:
    ensure(finish(programs, "script", "imgcalc refine script --bucket 0 --formats all --wait"), "it trained nothing")


def a_finished_build_can_be_confirmed(programs: Programs) -> None:
    ensure(finish(programs, "chain", "imgcalc confirm chain --trainings 1"), "it trained nothing")
    found = programs.json("imgcalc confirm chain")
    ensure(found["decision"] in ("holds", "fails", "undecided") and found["images"] > 0, found)


# In this order, the later steps also show that gc has left what they need.
STEPS = (
    images_are_encoded_to_the_same_bytes,
    specs_are_accepted,
    the_pools_file_is_accepted,
    gc_deletes_nothing_that_is_needed,
    deploy_finds_its_finished_trainings,
    the_stopped_build_finishes_from_its_checkpoint,
    the_search_can_be_extended,
    the_torchscript_net_trains_on_from_its_weights,
    a_finished_build_can_be_confirmed,
)
