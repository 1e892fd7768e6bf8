"""The commands behind the tables and builds in tables.tar.xz, and readers for what they write."""

import csv
import json
import os
import shutil
from collections.abc import Container
from pathlib import Path
from typing import Any

import bucket
from answers import ANY, TOLERANCE, differences
from extra_programs import ask
from faster_programs import paths, without_sentences
from model_programs import find, one_core
from programs import BASE, HERE, MODIFIED_SECONDS, Programs

PLAIN = "--resize stretch --filter bilinear --mean 0 --std 1"
KINDS = {
    "classifier": "light.onnx --threshold 0.6",
    "labels": "light.onnx --kind labels --scores logits",
    "embedder": "light.onnx --kind embedder",
    "numbers": "light.onnx --kind numbers --tolerance 1",
    "detector": "detector.onnx --kind yolo-nms",
    "segmenter": "segmenter.onnx --kind segmenter",
    "text": "reader.onnx --kind text --blank first --model-classes a,b",
}
# The source and the model of each build, and of its package.
BUILDS = {
    "watched": "photos --model shades.onnx --student none --lose 15% --recall 64%",
    "deferred": "photos --model stripes.onnx --student none --lose 15% --protect green --recall 75% --batch 8",
    "empty": "photos --model detector.onnx --kind yolo-nms --detect blue --student none --lose 15%",
    "scaled": "large --model light.onnx --kind numbers --tolerance 1 --lose 40%",
}
# The arguments of each table, by its name in the folder `tables`.
FINISHED = {
    **{f"{kind}.{end}": f"few --model {model} {PLAIN}" for kind, model in KINDS.items() for end in ("csv", "jsonl", "parquet")},
    "parts": f"few --model light.onnx {PLAIN}",
    "coco.json": f"inputs --model {KINDS['detector']} --detect blue {PLAIN}",
    "assumed.csv": "few --model light.onnx",
    "draft.csv": f"inputs --model light.onnx --scaled-jpeg {PLAIN}",
    "packed.csv": f"packed --model light.onnx {PLAIN}",
    "package.csv": "inputs --model watched.onnx",
    "store.csv": f"{bucket.URL}/inputs --model light.onnx {PLAIN}",
    "columns.csv": f"{bucket.URL}/inputs --columns file://{HERE}/columns --model deferred.onnx",
}
TEXT_TABLES = [table for table in FINISHED if table.endswith((".csv", ".jsonl", ".json"))]
# The models of these tables are read by Python's libraries.
LIBRARY_TABLES = {"folder.csv": "few --model saved", "beside.csv": "few --model beside/light.onnx"}
# One table at three moments: in its proof, while the student answers, and at the end.
STUDENT_TABLES = {
    f"{moment}/student.csv": f"crowd --model slow.onnx {PLAIN} --faster --lose 5% --protect blue"
    for moment in ("proving", "answering", "done")
}
TABLES = FINISHED | LIBRARY_TABLES | STUDENT_TABLES | {"half.csv": f"{bucket.URL}/photos/test --model slow.onnx {PLAIN}"}
CROWD_IMAGES = 8000
ANSWERED = "answered.json"
# Marks the fixtures from 0.5 on. Their rows are stamped with the source's path, so an unpacked folder counts as moved, and its images
# are recognised by their content. An unfinished round needs the same source, so their crowd is in the bucket.
MOVED = "moved"


def is_moved(programs: Programs) -> bool:
    return (programs.root / MOVED).exists()


def arguments_of(programs: Programs, table: str) -> str:
    return f"{bucket.URL}/{TABLES[table]}" if table in STUDENT_TABLES and is_moved(programs) else TABLES[table]


def write_old_file(file: Path, contents: bytes) -> None:
    file.write_bytes(contents)
    os.utime(file, (MODIFIED_SECONDS, MODIFIED_SECONDS))


def blank(programs: Programs, folder: str) -> None:
    """Files keep their lengths and times, so they count as unchanged. If one is answered again, its row gets an error."""
    if is_moved(programs):
        return
    for file in paths(programs, folder):
        write_old_file(file, bytes(file.stat().st_size))


def copy(programs: Programs, source: str, target: str) -> None:
    shutil.copy(programs.root / source, programs.root / target)


def write_crowd(programs: Programs, count: int = CROWD_IMAGES, blanked: Container[str] = ()) -> None:
    """Only a large source gets a student, so this one repeats a few images."""
    images = [file.read_bytes() for file in paths(programs, "inputs")]
    (programs.root / "crowd").mkdir()
    if is_moved(programs):
        blanked = ()
    for number in range(count):
        name = f"{number:04}.jpg"
        image = images[number % len(images)]
        write_old_file(programs.root / "crowd" / name, bytes(len(image)) if name in blanked else image)


def without_measurements(summary: dict[str, Any]) -> Any:
    """A later release may read other amounts, and count time in another way. Another run spends its time differently."""
    summary["bytes_read"] = summary["bytes_read"] > 0
    if gain := (summary["faster"] or {}).get("gain"):
        gain.update({field: gain[field] > 0 for field in ("seconds", "model_seconds", "speedup")})
        if elapsed := gain["elapsed"]:
            gain["elapsed"] = dict.fromkeys(elapsed, ANY)
    if shares := summary["time_shares"]:
        summary.update(time_shares=dict.fromkeys(shares, ANY), limited_by=summary["limited_by"] and ANY)
    summary["devices"] = summary["devices"] and ANY
    return without_sentences(summary)


def predict(programs: Programs, table: str, arguments: str = "", fetched: set[str] | None = None) -> Any:
    """The summary. `fetched` collects the names of the files that are read from the bucket."""
    # On one core, the units end in turn.
    with bucket.serving(programs, tags_contents=True) as server, one_core():
        summary = ask(programs, f"imgcalc predict {arguments or arguments_of(programs, table)} --out tables/{table}")
    if fetched is not None:
        fetched |= server.fetched
    return without_measurements(summary)


def convert(programs: Programs) -> int:
    """The number of images that are added to the columns."""
    with bucket.serving(programs, tags_contents=True):
        return programs.json(f"imgcalc convert {bucket.URL}/inputs --like deferred --out columns")["new"]["images"]


def spec(programs: Programs, name: str) -> str:
    """Writes the spec of `find --faster`, with one small student."""
    find(
        programs, f"imgcalc find {BUILDS[name]} {PLAIN} --base {BASE} --workers 1 --faster --no-labels --name {name} --spec-only"
    )
    fields = "[faster]\nint8 = false"
    if "--student" in BUILDS[name]:
        fields += "\nplain = [[3, 8]]\nepochs = 40"
    path = f"data/specs/{name}.toml"
    file = programs.root / path
    file.write_text(file.read_text().replace("int8 = false\n", "").replace("[faster]", fields))
    return path


def parse_cell(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text


def rows(programs: Programs, table: str) -> Any:
    """Cells go by the names of their columns, so that columns may be added."""
    text = (programs.root / "tables" / table).read_text("utf-8-sig")
    if table.endswith(".csv"):
        records = csv.DictReader(text.splitlines())
        return without_sentences([{name: parse_cell(cell) for name, cell in record.items()} for record in records])
    if table.endswith(".json"):
        return [json.loads(text), rows(programs, table.replace(".json", ".images.csv"))]
    return without_sentences([json.loads(line) for line in text.splitlines()])


def answered(programs: Programs, table: str) -> dict[str, Any]:
    """The cells that the release had stored for each file when it stopped."""
    return json.loads((programs.root / ANSWERED).read_text())[table]


def kept(programs: Programs, table: str) -> tuple[int, int]:
    """How many answers were stored, and how many of them are in the table now."""
    now = {row["file"]: row for row in rows(programs, table)}
    before = answered(programs, table)
    return len(before), sum(not any(differences(cells, now.get(name), TOLERANCE, "")) for name, cells in before.items())
