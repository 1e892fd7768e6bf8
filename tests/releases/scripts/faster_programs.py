"""Probes like those of extra_programs.py, for the students, the segmenter and the tagger in faster.tar.gz."""

import csv
import json
import re
import time
from pathlib import Path
from typing import Any

from extra_programs import ask, done, files
from model_programs import find, is_measured_here
from programs import BASE, PATIENCE_SECONDS, Programs, Server, ensure

PLAIN = f"--base {BASE} --resize stretch --filter bilinear --mean 0 --std 1 --workers 1"
FASTER = f"imgcalc find photos --model classifier.onnx {PLAIN} --faster --student none --no-labels --lose 15%"
# The width and the epochs of each build's only student.
STUDENTS = {"quick": (3, 32), "stopped": (2, 80)}
LABELS = "data/labels/quick.csv"


def without_sentences(value: Any) -> Any:
    """They may be reworded."""
    if isinstance(value, dict):
        return {field: without_sentences(one) for field, one in value.items() if field != "lead"}
    if isinstance(value, list):
        return [without_sentences(one) for one in value]
    return "words" if isinstance(value, str) and value.count(" ") > 1 else value


def spec(programs: Programs, name: str) -> str:
    """Writes the spec of `find --faster`, with one small student. The usual seven would make the archive too large."""
    find(programs, f"{FASTER} --name {name} --spec-only")
    path = f"data/specs/{name}.toml"
    width, epochs = STUDENTS[name]
    fields = f"[faster]\nplain = [[{width}, 8]]\nepochs = {epochs}\nint8 = false"
    file = programs.root / path
    file.write_text(file.read_text().replace("int8 = false\n", "").replace("[faster]", fields))
    return path


def search(programs: Programs, name: str) -> Any:
    return ask(programs, f"imgcalc build {spec(programs, name)}")


def build_count(programs: Programs) -> int:
    return len(programs.json("imgcalc ls"))


def weights(programs: Programs) -> set[Path]:
    return set(programs.root.glob("base/tasks/*/*/weights-*"))


def label_rows(programs: Programs) -> list[dict[str, str]]:
    return list(csv.DictReader((programs.root / LABELS).read_text("utf-8-sig").splitlines()))


def paths(programs: Programs, folder: str) -> list[Path]:
    return [programs.root / folder / name for name in files(programs, folder)]


def classified(programs: Programs, host: Server, folder: str, options: str = "") -> Any:
    inputs = " ".join(f"{folder}/{name}" for name in files(programs, folder))
    return ask(programs, f"imgcalc classify --host {host.address} {options} {inputs}")


def posted(programs: Programs, host: Server, model: str, folder: str) -> list[Any]:
    route = f"/v2/models/{model}/classify"
    return [json.loads(host.request("POST", route, file.read_bytes())[1]) for file in paths(programs, folder)]


def metrics(host: Server, start: str) -> dict[str, float]:
    return {name: float(value) for name, value in re.findall(rf"(?m)^imgcalc_host_({start}\S*) (\S+)", host.get("/metrics"))}


def served(programs: Programs, package: str, folder: str) -> tuple[Any, dict[str, float]]:
    """The answers to a client that sends steps, and how many each step gave."""
    with programs.serving(f"imgcalc-host {package} --audit 0") as host:
        return classified(programs, host, folder), metrics(host, "answers_total")


def the_finished_build_keeps_its_answer_and_students(programs: Programs) -> Any:
    answers = [without_sentences(ask(programs, f"imgcalc {verb} quick")) for verb in ("confirm", "explore")]
    return *answers, ask(programs, "imgcalc status quick", "state", "tasks_done")


def the_same_search_does_no_new_work(programs: Programs) -> Any:
    before = done(programs, "quick"), build_count(programs)
    trained = weights(programs)
    search(programs, "quick")
    is_same = (done(programs, "quick"), build_count(programs)) == before
    # On another processor, a spec rightly starts a build of its own, because it measures times. The trainings are shared.
    return weights(programs) == trained, is_same or not is_measured_here(programs)


def the_interrupted_student_goes_on_from_its_checkpoint(programs: Programs) -> Any:
    before = done(programs, "stopped")
    builds = build_count(programs)
    found = search(programs, "stopped")["faster"]
    first_epoch = int(re.findall(r"epoch (\d+)/", programs.run("imgcalc logs stopped"))[0])
    is_same = before < done(programs, "stopped") and build_count(programs) == builds
    status = ask(programs, "imgcalc status stopped", "state", "missing", "quarantined")
    return len(before), is_same or not is_measured_here(programs), first_epoch, status, found["images"], found["left_out"]


def the_backup_is_restored(programs: Programs) -> Any:
    programs.run("imgcalc --data-dir restored restore ledger.backup")
    return without_sentences(ask(programs, "imgcalc --data-dir restored explore quick"))


def a_lost_table_of_labels_is_written_again(programs: Programs) -> Any:
    (programs.root / LABELS).unlink()
    table = ask(programs, "imgcalc confirm quick")["labels"]
    return table, [(row["file"], row["label"], "hint" in row) for row in label_rows(programs)]


def the_half_filled_table_is_kept_and_completed(programs: Programs) -> Any:
    typed = label_rows(programs)
    trained = weights(programs)
    programs.run("imgcalc confirm quick")
    is_kept = label_rows(programs) == typed
    lines = (f"{row['file']},{row['label'] or Path(row['file']).parent.name}\n" for row in typed)
    (programs.root / LABELS).write_text("file,label\n" + "".join(lines))
    answer = search(programs, "quick")
    found = answer["faster"]
    holds = found["best"]["on_source"]["loss_max"] <= found["lose"]
    return is_kept, weights(programs) == trained, answer["labels"], found["labelled"], holds


def the_package_describes_itself(programs: Programs) -> Any:
    return ask(programs, "imgcalc inspect quick.onnx"), ask(programs, "imgcalc-host quick.onnx => GET /v2/models/quick")


def student_and_model_answer_ordinary_and_converted_files(programs: Programs) -> Any:
    return [served(programs, "quick.onnx", folder) for folder in ("inputs", "encoded")]


def posted_files_are_answered_and_audited(programs: Programs) -> Any:
    with programs.serving("imgcalc-host quick.onnx --audit 1") as host:
        answers = posted(programs, host, "quick", "inputs")
        # The audit may end after the answer.
        deadline = time.monotonic() + PATIENCE_SECONDS
        while sum(metrics(host, "audit_images_total").values()) < len(answers):
            ensure(time.monotonic() < deadline, f"waited {PATIENCE_SECONDS} s for the audit")
            time.sleep(0.1)
        return answers, metrics(host, "audit_")


def the_name_of_the_build_encodes_the_same_files(programs: Programs) -> Any:
    programs.run("imgcalc encode inputs --format quick --out again")
    return files(programs, "again") == files(programs, "encoded")


def a_new_deploy_after_gc_takes_the_old_files(programs: Programs) -> Any:
    programs.run("imgcalc gc --columns --older-than 0s --yes")
    programs.run("imgcalc deploy quick --out again.onnx")
    return served(programs, "again.onnx", "encoded")


def the_segmenter_and_the_tagger_keep_their_answers(programs: Programs) -> Any:
    return [
        (without_sentences(ask(programs, f"imgcalc status {name}")["confirmation"]), ask(programs, f"imgcalc inspect {name}.onnx"))
        for name in ("regions", "tags")
    ]


def the_host_gives_regions_and_labels(programs: Programs) -> Any:
    with programs.serving("imgcalc-host regions.onnx tags.onnx") as host:
        answers = [posted(programs, host, model, "few/red") for model in ("regions", "tags")]
        return *answers, classified(programs, host, "few/red", "--model tags")
