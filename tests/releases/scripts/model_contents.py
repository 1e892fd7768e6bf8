"""Makes the programs and the Python package write the contents of model.tar.gz."""

import itertools
import json
import os
import shutil
import signal

import model_inputs
from extra_programs import ask
from model_data import FLAT, convert
from model_inputs import CLASSES, draw
from model_programs import FINISHED, PLACED, STOPPED, find, one_core
from model_python import loader
from programs import BASE, Programs, ensure, wait_for

CASCADE_SPEC = f"""name = "waves"
base = "{BASE}"
dataset = "waves"
space = {{ preset = "sigmod24", samplings = ["1x1"], blocks = [8], keeps = {{ list = [8] }}, quants = [4] }}
net = {{ name = "small_resnet", width = 6, blocks = [1] }}
training = {{ preset = "small-images", input = "picture", epochs = 12, batch_size = 24 }}
buckets = {{ count = 1, sampled = 1, formats_per_bucket = 1 }}
profile = {{ batch = 8 }}
workers = {{ count = 1, threads = 1 }}
"""


def write_model(programs: Programs) -> None:
    find(programs, FINISHED)
    programs.run(f"imgcalc confirm photos-model --formats {PLACED} --trainings 0")
    programs.run(f"imgcalc deploy photos-model --format {PLACED} --out model.onnx")
    programs.run("imgcalc encode inputs --codebook model.codebook --out small")
    # The named format must outlast another `find`.
    find(programs, FINISHED)


def write_cascade(programs: Programs) -> None:
    programs.run(f"imgcalc data import scratch/waves --base {BASE} --name waves --size 16")
    (programs.root / "waves.toml").write_text(CASCADE_SPEC)
    programs.run("imgcalc build waves.toml")
    programs.run("imgcalc confirm waves --formats 1x1-b8-k8-q4 --trainings 0 --lose 10%")
    steps = ask(programs, "imgcalc deploy waves --incremental --steps 2x2,4")["incremental"]["steps"]
    ensure(len(steps) == 2 and all(step["answers"] > 0.1 for step in steps), f"two steps must answer: {steps}")


def write_conversions(programs: Programs) -> None:
    convert(programs, "few", "folder", "--like photos-model --as webp-50")
    convert(programs, "photos", "converted", f"--like photos-model --as {PLACED}")
    draw(programs.root / "photos", range(156, 162), (200, 180))
    convert(programs, "photos", "converted", f"--like photos-model --as {PLACED}")
    # As if they had been deleted after their conversion. The finished build must find its source unchanged.
    for number in range(156, 162):
        (programs.root / f"photos/{CLASSES[number % 3]}/{number}.png").unlink()
    # The second part of "encoded" ends the encoding, and has no share of the mixing.
    for out, storage, part in (("tars", "jpeg-75", 0), ("half", FLAT, 1), ("encoded", FLAT, 0), ("encoded", FLAT, 1)):
        answer = convert(programs, "shards", out, f"--like waves --as {storage} --part {part}/2")
        ensure(not answer["complete"], f"the conversion to {out} is complete, but the fixture needs an unfinished one")


def write_versions(programs: Programs) -> None:
    programs.run("imgcalc data import few --base kept --name pets --size 8")
    programs.run("imgcalc data import photos --base kept --name pets --size 96 --fit crop")
    names = [name for name in programs.run("imgcalc df --base kept").split() if name.startswith("pets.was-")]
    (programs.root / "former-name").write_text(names[0].rstrip(":"))
    for format in (PLACED, FLAT):
        programs.run(f"imgcalc data columns pets --base kept --format {format}")
    programs.run("imgcalc data append few --base kept --name pets")
    seen = []
    for rank in range(2):
        batches = loader(programs, shard=(rank, 2))
        batches.set_epoch(3)
        seen += [number for _, _, ids in itertools.islice(batches, 3) for number in ids.tolist()]
    saved = {"state": batches.state_dict(), "seen": seen, "version": batches.version}
    (programs.root / "loader-state.json").write_text(json.dumps(saved))
    draw(programs.root / "scratch/red", range(300, 336, 3), (48, 40))
    part = ask(programs, "imgcalc data append scratch/red --base kept --name pets")
    (programs.root / "part-name").write_text(part["name"])
    programs.run("imgcalc data drop-pixels pets --base kept --yes")
    # This part keeps its pixels.
    draw(programs.root / "scratch/last", range(400, 403), (48, 40))
    programs.run("imgcalc data append scratch/last --base kept --name pets")


def write_stopped(programs: Programs) -> None:
    with one_core(), programs.running(STOPPED, own_group=True) as (process, output):
        wait_for("its build starts", process, lambda: "started build" in output.read_text())
        wait_for("three tasks are done", process, lambda: programs.json("imgcalc status stopped")["tasks_done"] >= 3)
        os.killpg(process.pid, signal.SIGKILL)
    ensure(programs.json("imgcalc status stopped")["state"] != "done", "the build ended before it was killed")


def write(programs: Programs) -> None:
    model_inputs.write(programs.root)
    for step in (write_model, write_cascade, write_conversions, write_versions, write_stopped):
        step(programs)
    programs.run("imgcalc backup ledger.backup")
    for folder in ("scratch", "data/reports", "data/logs"):
        shutil.rmtree(programs.root / folder, ignore_errors=True)
