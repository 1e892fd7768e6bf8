"""Lets the programs of a release write the contents of its fixture."""

import re
import shutil
import signal
from pathlib import Path

import images
import specs
from programs import BASE, HERE, PATIENCE_SECONDS, Programs, ensure, wait_for

ENCODED_FORMATS = ("1x1-b8-k4-q50", "2x2-r-b8-square-k4.2.2-q20.40.40-g200-z30")
# A snapshot is written after 32 MiB of log. One submission of the ballast adds about 0.7 MiB.
BALLAST_SUBMISSIONS_MAX = 200


def write(programs: Programs, source: Path) -> None:
    """Fills the programs' working directory. `source` is the checkout that they were built from."""
    programs.environment["IMGCALC_DATA_DIR"] = f"{HERE}/data"
    specs.write(programs.root)
    shutil.copytree(source / "docs/examples", programs.root / "examples")
    for step in (datasets, encoded_images, chain):
        step(programs)
    added_files(programs, source)
    for step in (other_builds, failed_build, stopped_build, snapshot):
        step(programs)
    shutil.rmtree(programs.root / "scratch")
    for reports in programs.root.glob("data*/reports"):
        shutil.rmtree(reports)


def datasets(programs: Programs) -> None:
    images.write_classes(programs.root / "scratch/shapes", 80)
    images.write_coco(programs.root / "scratch/scenes", 24)
    images.write_tiles(programs.root / "scratch/tiles", 4)
    for name, arguments in {
        "shapes": "scratch/shapes --size 16 --split 55/20/25",
        "grey": "scratch/shapes --size 16 --grey --limit 60",
        "scenes": "scratch/scenes --size 16",
        # The base keeps JPEG files as they are.
        "tiles": "scratch/tiles --size 64 --columns 4x4-b8-k2-q50",
    }.items():
        programs.run(f"imgcalc data import {arguments} --base {BASE} --name {name}")


def encoded_images(programs: Programs) -> None:
    """Writes inputs/spot.FORMAT.ic."""
    images.write_inputs(programs.root / "inputs")
    for format in ENCODED_FORMATS:
        programs.run(f"imgcalc encode inputs/spot.png --format {format} --out inputs/spot.{format}.ic")


def chain(programs: Programs) -> None:
    programs.run("imgcalc build specs/chain.toml")
    programs.run("imgcalc profile export chain --out times.profile")
    programs.run("imgcalc refine chain --bucket 0 --formats all --wait")
    programs.run(f"imgcalc deploy chain --format {ENCODED_FORMATS[0]} --out plain.onnx")
    programs.run(f"imgcalc deploy chain --format {ENCODED_FORMATS[0]} --incremental --lose 30% --out steps.onnx")
    ensure((programs.root / "steps.first.onnx").exists(), "deploy --incremental wrote only one package")


def added_files(programs: Programs, source: Path) -> None:
    """Adds a TorchScript net, and the weights of the deployed net."""
    shutil.copy(source / "worker/engine/tests/golden/scripts/normed.pt", programs.root / "scratch")
    programs.run(f"imgcalc nets add scratch/normed.pt --base {BASE} --name normed --channels 1 --side-max 16")
    training = programs.json("imgcalc inspect plain.onnx")["training"]
    (weights,) = programs.root.glob(f"base/tasks/{training}/*/weights-*")
    shutil.copy(weights, programs.root / "scratch/added.safetensors")
    net = '{"name":"small_resnet","width":4,"blocks":[1]}'
    programs.run(f"imgcalc weights add scratch/added.safetensors --base {BASE} --name added --net {net}")


def other_builds(programs: Programs) -> None:
    for name in ("hyper", "nets", "embedding", "sensitivity", "script", "boxes"):
        programs.run(f"imgcalc build specs/{name}.toml")
    for more in ("--parallel 2", "--trainings 5"):
        programs.run(f"imgcalc extend hyper {more} --wait")


def failed_build(programs: Programs) -> None:
    """A build with a training that was abandoned, retried and abandoned again."""
    for command in ("build specs/failed.toml", "retry failed", "build specs/failed.toml"):
        programs.attempt(f"imgcalc {command}")
    ensure(programs.json("imgcalc status failed")["quarantined"], "no training of the build `failed` was abandoned")


def stopped_build(programs: Programs) -> None:
    """A build that is stopped with Ctrl-C during its link, and then paused and resumed."""

    def is_in_link() -> bool:
        # The other trainings have two epochs.
        names = (file.name for file in programs.root.glob("base/tasks/*/*/checkpoint-*") if file not in earlier)
        return any(re.match(r"checkpoint-([4-9]|\d\d)\b", name) for name in names)

    earlier = set(programs.root.glob("base/tasks/*/*/checkpoint-*"))
    programs.environment["IMGCALC_CHECKPOINT_SECONDS"] = "0"
    with programs.running("imgcalc build specs/stopped.toml --profile times.profile") as (process, _):
        wait_for("the link's checkpoint", process, is_in_link)
        process.send_signal(signal.SIGINT)
        process.wait(PATIENCE_SECONDS)
    ensure(is_in_link(), "the link ended before it could be stopped; give it more epochs in specs.py")
    profiles = (task for task in programs.json("imgcalc status stopped")["attempts"] if task["what"].startswith("profile"))
    measured = [task["what"] for task in profiles if task["attempts"][0]["build"].startswith("stopped")]
    ensure(not measured, f"times.profile lacks {measured}, so the build `stopped` could not go on with other processors")
    for command in ("pause stopped", "priority stopped 3", "resume stopped"):
        programs.run(f"imgcalc {command}")


def snapshot(programs: Programs) -> None:
    """Copies the data directory, and submits a large spec to the copy until its log is replaced by a snapshot."""
    shutil.copytree(programs.root / "data", programs.root / "data-snapshot")
    spaces = ", ".join(["1e15"] * 40_000)
    (programs.root / "scratch/ballast.toml").write_text(specs.text("ballast", {"answer.spaces": f"[{spaces}]"}))
    imgcalc = f"imgcalc --data-dir {HERE}/data-snapshot"
    with programs.serving(f"{imgcalc} serve"):
        for _ in range(BALLAST_SUBMISSIONS_MAX):
            programs.run(f"{imgcalc} submit scratch/ballast.toml --hardware cpu-none-t1")
            if any(programs.root.glob("data-snapshot/ledger/snapshot-*[0-9]")):
                break
        else:
            ensure(False, f"no snapshot after {BALLAST_SUBMISSIONS_MAX} submissions")
        programs.run(f"{imgcalc} cancel ballast")
        programs.run(f"{imgcalc} rm build ballast --yes")
