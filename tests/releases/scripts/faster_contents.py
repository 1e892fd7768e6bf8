"""Makes the programs write the contents of faster.tar.gz."""

import os
import shutil
import signal
from pathlib import Path

from faster_programs import LABELS, PLAIN, label_rows, search, served, spec
from faster_receipts import CONVERSIONS, convert, verdict
from model_programs import find
from programs import Programs, ensure, wait_for

# Every release starts from the same made-up files. The images are rectangles, of which the middle one has the colour of the class.
# `scenes` has masks, boxes and capture times, and `torn` a truncated file. The classifier looks at one spot, so that a student is
# sometimes unsure, and wastes time, so that a student pays.
INPUTS_ARCHIVE = Path(__file__).resolve().parents[1] / "2a150bc2/faster.tar.gz"
INPUTS = ("photos", "inputs", "few", "scenes", "torn", "classifier.onnx", "segmenter.onnx", "tagger.onnx")
CLASSES = ("red", "green", "blue")


def write_students(programs: Programs) -> None:
    search(programs, "quick")
    # Half of the table is filled in, with each way to write a label.
    rows = label_rows(programs)
    ensure(len(rows) > 4, f"the table needs five images to label: {rows}")
    for number, row in enumerate(rows[::2]):
        name = Path(row["file"]).parent.name
        row["label"] = f"#{CLASSES.index(name)}" if number % 2 else name
    rows[0]["label"] = "other"
    (programs.root / LABELS).write_text("file,label,hint\n" + "".join(",".join(row.values()) + "\n" for row in rows))
    found = search(programs, "quick")["faster"]
    ensure(found["labelled"] and found["best"] and found["best"]["converted"], f"labels and converted files must count: {found}")
    programs.run("imgcalc deploy quick")
    programs.run("imgcalc encode inputs --format quick --out encoded")
    _, counts = served(programs, "quick.onnx", "inputs")
    ensure(len(counts) == 2 and all(counts.values()), f"both the student and the model must answer: {counts}")


def write_kinds(programs: Programs) -> None:
    for name, model in (("regions", "segmenter.onnx --kind segmenter"), ("tags", "tagger.onnx --kind labels --scores logits")):
        # The images are too few to protect a class.
        find(programs, f"imgcalc find few --model {model} {PLAIN} --name {name} --lose 40% --protect none")
        programs.run(f"imgcalc deploy {name}")


def write_conversions(programs: Programs) -> None:
    for out in CONVERSIONS:
        convert(programs, out)
    failed = [out for out in CONVERSIONS if verdict(programs, out)[0]]
    ensure(failed == ["gaps"], f"exactly the conversion to gaps must fail its verification: {failed}")


def write_stopped(programs: Programs) -> None:
    """Kills the build in the student's last training; those before have 10 epochs."""

    def late_checkpoints() -> set[Path]:
        return set(programs.root.glob("base/tasks/*/*/checkpoint-[4-7][0-9]*"))

    before = late_checkpoints()
    programs.environment["IMGCALC_CHECKPOINT_SECONDS"] = "0"
    with programs.running(f"imgcalc build {spec(programs, 'stopped')}", own_group=True) as (process, _):
        wait_for("the student has a late checkpoint", process, lambda: late_checkpoints() - before)
        os.killpg(process.pid, signal.SIGKILL)
    ensure(programs.json("imgcalc status stopped")["state"] != "done", "the build ended before it was killed")


def write(programs: Programs) -> None:
    for step in (write_students, write_kinds, write_conversions, write_stopped):
        step(programs)
    programs.run("imgcalc backup ledger.backup")
    for folder in ("data/reports", "data/logs"):
        shutil.rmtree(programs.root / folder, ignore_errors=True)
