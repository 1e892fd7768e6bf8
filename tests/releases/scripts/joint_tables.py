"""Probes like those of extra_programs.py, for the tables in joint.tar.xz. Two of them have a head as their student."""

import json
from pathlib import Path
from typing import Any

import bucket
import table_commands
from faster_programs import paths, without_sentences
from programs import Programs
from table_commands import PLAIN, answered, kept, rows

TOP = f"--model light.onnx {PLAIN} --top 2 --exif"
PHOTOS = f"{bucket.URL}/photos --model light.onnx {PLAIN}"
HEAD = f"{bucket.URL}/crowd --model slow.onnx {PLAIN} --faster --lose 10%"
# The arguments of each table, by its name in the folder `tables`.
FINISHED = {
    "top.csv": f"{bucket.URL}/inputs {TOP}",
    "top.parquet": f"{bucket.URL}/inputs {TOP}",
    "objects.csv": f"{bucket.URL}/inputs --model detector.onnx --kind yolo-nms {PLAIN} --per-object",
}
TABLES = FINISHED | {
    "some/limited.csv": f"{PHOTOS} --exclude blue --limit 20",
    "half/plain.csv": f"{bucket.URL}/photos --model slow.onnx {PLAIN}",
    # One table at two moments: with the features of all images but no proof, and at the end.
    "learning/head.csv": HEAD,
    "done/head.csv": HEAD,
}
CROWD_IMAGES = 2000


def predict(programs: Programs, table: str, arguments: str = "", fetched: set[str] | None = None) -> Any:
    """The counts and the proofs. `fetched` collects the names of the files that are read from the bucket."""
    summary = table_commands.predict(programs, table, arguments or TABLES[table], fetched)
    counts = {field: summary[field] for field in ("rows", "new", "reused", "errors", "steps")}
    return counts | {"proofs": (summary["faster"] or {}).get("proofs")}


def continued(programs: Programs, table: str, arguments: str = "") -> tuple[Any, Any]:
    """The summary; and how many answers were stored, how many of them are kept, and which of their files were fetched again."""
    fetched: set[str] = set()
    summary = predict(programs, table, arguments, fetched)
    return summary, [*kept(programs, table), sorted(name for name in answered(programs, table) if Path(name).name in fetched)]


def write_crowd(programs: Programs) -> None:
    """Only a large source gets a student, so this one repeats the photos."""
    images = [file.read_bytes() for file in paths(programs, "photos")]
    (programs.root / "crowd").mkdir()
    for number in range(CROWD_IMAGES):
        (programs.root / f"crowd/{number:04}.jpg").write_bytes(images[number % len(images)])


def feature_blocks(programs: Programs) -> set[str]:
    return {file.name for file in programs.root.glob("tables/learning/.*.imgcalc/features/**/*") if file.is_file()}


def tables_are_written_again_from_their_answers(programs: Programs) -> Any:
    for table in FINISHED:
        (programs.root / "tables" / table).unlink()
    fetched: set[str] = set()
    stricter = f"{bucket.URL}/inputs --model light.onnx {PLAIN} --threshold 0.9"
    other = predict(programs, "top.csv", stricter, fetched), rows(programs, "top.csv")
    summaries = {table: predict(programs, table, fetched=fetched) for table in FINISHED}
    return other, summaries, rows(programs, "top.csv"), rows(programs, "objects.csv"), sorted(fetched)


def the_parquet_table_keeps_its_types_and_rows(programs: Programs) -> Any:
    from pyarrow import parquet

    path = programs.root / "tables/top.parquet"
    path.unlink()
    new = predict(programs, "top.parquet")["new"]
    file = parquet.ParquetFile(path)
    types = {column.path: column.physical_type for column in file.schema}
    return new, types, without_sentences(json.loads(json.dumps(file.read().to_pylist(), default=str)))


def moved_images_and_a_table_beside_reuse_the_answers(programs: Programs) -> Any:
    moved = (programs.root / "inputs").rename(programs.root / "moved")
    (moved / "0.jpg").rename(moved / "renamed.jpg")
    beside = predict(programs, "top.jsonl", f"{bucket.URL}/moved {TOP}")
    return beside, predict(programs, "top.csv", f"moved {TOP}"), rows(programs, "top.csv")


def the_limited_table_keeps_its_answers_for_the_full_run(programs: Programs) -> Any:
    table = "some/limited.csv"
    summary, (_, _, fetched_again) = continued(programs, table)
    again = summary, rows(programs, table)
    full, (stored, same, fetched_later) = continued(programs, table, PHOTOS)
    return again, full, (stored, same, fetched_again + fetched_later)


def the_killed_table_goes_on(programs: Programs) -> Any:
    table = "half/plain.csv"
    return *continued(programs, table), rows(programs, table), (programs.root / "tables/half/plain.partial.csv").exists()


def the_table_with_a_head_keeps_its_rows_and_its_proof(programs: Programs) -> Any:
    write_crowd(programs)
    (programs.root / "tables/done/head.csv").unlink()
    return continued(programs, "done/head.csv")


def the_killed_head_goes_on_with_its_kept_features(programs: Programs) -> Any:
    """Every image of the crowd has kept features, so any new block means that they were not read."""
    write_crowd(programs)
    before = feature_blocks(programs)
    summary, answers = continued(programs, "learning/head.csv")
    has_student = summary["rows"] > summary["steps"]["model"] and bool(summary["proofs"])
    return summary["rows"], summary["errors"], has_student, answers[:2], bool(before), sorted(feature_blocks(programs) - before)
