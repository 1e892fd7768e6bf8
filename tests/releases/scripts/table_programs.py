"""Probes like those of extra_programs.py, for the tables and their columns in tables.tar.xz."""

import shutil
from typing import Any

from answers import differences
from programs import Programs
from table_commands import (
    CROWD_IMAGES,
    FINISHED,
    TABLES,
    TEXT_TABLES,
    answered,
    blank,
    convert,
    copy,
    kept,
    predict,
    rows,
    write_crowd,
)


def finished_tables_need_no_work(programs: Programs) -> Any:
    blank(programs, "few")
    fetched: set[str] = set()
    summaries = {table: predict(programs, table, fetched=fetched) for table in FINISHED}
    return summaries, {table: rows(programs, table) for table in TEXT_TABLES}, sorted(fetched)


def deleted_tables_are_written_again(programs: Programs) -> Any:
    blank(programs, "few")
    for table in TEXT_TABLES:
        (programs.root / "tables" / table).unlink()
    return {table: (predict(programs, table)["new"], rows(programs, table)) for table in TEXT_TABLES}


def new_tables_have_the_same_columns_and_answers(programs: Programs) -> Any:
    folder = programs.root / "tables"
    shutil.rmtree(folder)
    folder.mkdir()
    # A new table needs the values that were once assumed.
    stated = {"assumed.csv": f"{TABLES['assumed.csv']} --mean 0.485,0.456,0.406 --std 0.229,0.224,0.225"}
    tables = {table: (predict(programs, table, stated.get(table, "")), rows(programs, table)) for table in TEXT_TABLES}
    return tables, (folder / "classifier.csv").read_text("utf-8")[0]


def only_new_and_changed_files_are_answered(programs: Programs) -> Any:
    copy(programs, "inputs/7.jpg", "few/new.jpg")
    copy(programs, "inputs/8.jpg", "few/north/0.jpg")
    (programs.root / "few/north/1.png").unlink()
    (programs.root / "few/=2.jpg").touch()
    copy(programs, "few/new.jpg", "inputs/0.jpg")
    fetched: set[str] = set()
    tables = ("classifier.csv", "detector.jsonl", "store.csv")
    return [(predict(programs, table, fetched=fetched)["new"], rows(programs, table)) for table in tables], sorted(fetched)


def another_model_and_an_edited_table_are_refused(programs: Programs) -> Any:
    with open(programs.root / "tables/labels.csv", "a") as file:
        file.write("mine\n")
    tables = ("tables/assumed.csv", "tables/labels.csv")
    before = [(programs.root / table).read_bytes() for table in tables]
    failed = [programs.attempt(f"imgcalc predict {TABLES['labels.csv']} --out {table}").returncode != 0 for table in tables]
    return failed, before == [(programs.root / table).read_bytes() for table in tables], predict(programs, "assumed.csv")["new"]


def continue_half(programs: Programs, options: str = "") -> Any:
    """The number of rows, the kept answers, and the files that were fetched although they had an answer."""
    fetched: set[str] = set()
    summary = predict(programs, "half.csv", f"{TABLES['half.csv']} {options}", fetched)
    return summary["rows"], kept(programs, "half.csv"), sorted(fetched & answered(programs, "half.csv").keys())


def the_killed_table_goes_on(programs: Programs) -> Any:
    return *continue_half(programs), rows(programs, "half.csv")


def the_killed_table_goes_on_with_a_pool(programs: Programs) -> Any:
    (programs.root / "local.toml").write_text('[[pool]]\nname = "here"\nmax = 1\nthreads = 1\n')
    return continue_half(programs, "--pools local.toml")


def old_columns_give_the_answers_of_the_files(programs: Programs) -> Any:
    fetched: set[str] = set()
    summary = predict(programs, "a.csv", "columns --model deferred.onnx", fetched)
    needless = fetched - {row["file"] for row in rows(programs, "a.csv") if row["step"] == "model"}
    predict(programs, "b.csv", "inputs --model deferred.onnx")
    return summary, sorted(needless), list(differences(rows(programs, "b.csv"), rows(programs, "a.csv"), 1e-4, ""))


def old_columns_take_more_images(programs: Programs) -> Any:
    before = convert(programs)
    copy(programs, "photos/test/200.jpg", "inputs")
    added = convert(programs)
    return before, added, predict(programs, "columns.csv"), predict(programs, "a.csv", TABLES["columns.csv"])["from_columns"]


def continue_student(programs: Programs, moment: str, count: int = CROWD_IMAGES) -> Any:
    """The summary, the kept answers, and whether the student has answered further images."""
    table = f"{moment}/student.csv"
    stored = answered(programs, table)
    write_crowd(programs, count, stored)
    summary = predict(programs, table)
    before = sum(cells["step"] != "model" for cells in stored.values())
    return summary, kept(programs, table), summary["rows"] - summary["steps"]["model"] > before


def the_table_with_a_student_keeps_its_rows_and_its_proof(programs: Programs) -> Any:
    return continue_student(programs, "done")


def the_killed_proof_goes_on(programs: Programs) -> Any:
    summary, *rest = continue_student(programs, "proving")
    return summary["rows"], summary["errors"], [proof["images"] > 0 for proof in summary["faster"]["proofs"]], rest


def the_killed_student_goes_on_under_its_proof(programs: Programs) -> Any:
    summary, *rest = continue_student(programs, "answering")
    return summary["rows"], summary["errors"], summary["faster"], rest


def the_stored_student_answers_added_files(programs: Programs) -> Any:
    summary, *rest = continue_student(programs, "done", CROWD_IMAGES + 900)
    return summary["new"], summary["errors"], len(summary["faster"]["proofs"]), rest
