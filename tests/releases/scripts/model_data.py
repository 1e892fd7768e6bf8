"""Probes like those of extra_programs.py, for the conversions and the dataset with versions in model.tar.gz."""

import json
import shutil
import subprocess
from typing import Any

import bucket
from extra_programs import ask, digest, files
from model_programs import PLACED
from programs import Programs

FLAT = "1x1-b8-k4-q50"


def convert(programs: Programs, source: str, out: str, options: str, *fields: str) -> Any:
    with bucket.serving(programs):
        return ask(programs, f"imgcalc convert {bucket.URL}/{source} --out {out} {options}", *fields)


def add_image(programs: Programs, source: str) -> None:
    shutil.copy(programs.root / "inputs/0.png", programs.root / source / "red/new.png")


def value_digest(value: Any) -> str:
    return digest(json.dumps(value).encode())


def values(programs: Programs, base: str) -> list[str]:
    """The stored integers, however they are coded."""
    for key in files(programs, f"{base}/columns"):
        programs.run(f"imgcalc data cat {base}/columns/{key} --npy values/{base}/{key}")
    return sorted(files(programs, f"values/{base}").values())


def verified(programs: Programs, name: str, base: str) -> Any:
    fields = ("digest", "version", "images", "parts", "kept", "damaged", "needs_originals")
    return ask(programs, f"imgcalc data verify {name} --base {base}", *fields)


def exported(programs: Programs, name: str, base: str) -> Any:
    """The names, classes and splits; PNG files may be packed differently."""
    command = f"imgcalc data export {name} --base {base} --out export"
    answer = ask(programs, command, "images", "classes", "from_pixels", "from_columns")
    rows = map(json.loads, (programs.root / "export/metadata.jsonl").read_text().splitlines())
    table = [[row[field] for field in ("file_name", "label", "split", "source")] for row in rows]
    return answer, value_digest(table), len(files(programs, "export"))


def a_converted_folder_gets_only_what_is_new(programs: Programs) -> Any:
    before = files(programs, "folder")
    same = convert(programs, "few", "folder", "--like photos-model --as webp-50", "complete", "new", "earlier")
    add_image(programs, "few")
    more = convert(programs, "few", "folder", "--like photos-model --as webp-50")["new"]["images"]
    after = files(programs, "folder")
    return same, more, min(after.items() - before.items())[0], before.items() < after.items()


def a_converted_folder_refuses_another_storage(programs: Programs) -> Any:
    before = files(programs, "folder")
    with bucket.serving(programs):
        ended = programs.attempt(f"imgcalc convert {bucket.URL}/few --out folder --like photos-model --as jpeg-50")
    return ended.returncode != 0, files(programs, "folder") == before


def unfinished_shards_are_completed(programs: Programs) -> Any:
    answer = convert(programs, "shards", "tars", "--like waves --as jpeg-75")
    shards = list(files(programs, "tars"))
    names = [subprocess.check_output(["tar", "-tf", programs.root / "tars" / name], text=True).split() for name in shards]
    return answer["complete"], answer["new"]["images"], shards, names


def a_converted_base_keeps_its_values_through_gc(programs: Programs) -> Any:
    programs.run("imgcalc gc --base converted --columns --older-than 0s --yes")
    facts = verified(programs, "photos-model", "converted")
    return facts, values(programs, "converted"), exported(programs, "photos-model", "converted")


def a_converted_base_gets_only_what_is_new(programs: Programs) -> Any:
    add_image(programs, "photos")
    answer = convert(programs, "photos", "converted", f"--like photos-model --as {PLACED}")
    return answer["earlier"]["images"], answer["new"]["images"], verified(programs, "photos-model", "converted")["images"]


def a_half_encoded_conversion_is_completed(programs: Programs) -> Any:
    answer = convert(programs, "shards", "half", f"--like waves --as {FLAT}")
    return answer["complete"], answer["new"]["images"], verified(programs, "waves", "half"), values(programs, "half")


def an_encoded_conversion_is_mixed_by_parts(programs: Programs) -> Any:
    answers = [convert(programs, "shards", "encoded", f"--like waves --as {FLAT} --part {part}/2") for part in (0, 1, 0, 1)]
    return answers[-1]["complete"], verified(programs, "waves", "encoded"), values(programs, "encoded")


def the_dataset_without_pixels_keeps_its_parts_through_gc(programs: Programs) -> Any:
    programs.run("imgcalc gc --base kept --columns --older-than 0s --yes")
    former = (programs.root / "former-name").read_text()
    facts = [verified(programs, name, "kept") for name in ("pets", former)]
    return *facts, values(programs, "kept"), exported(programs, "pets", "kept")


def it_knows_its_images_and_takes_more(programs: Programs) -> Any:
    add_image(programs, "few")
    programs.run("imgcalc data append few --base kept --name pets")
    programs.run("imgcalc data drop-pixels pets --base kept --yes")
    return ask(programs, "imgcalc data verify pets --base kept", "images", "kept", "damaged", "needs_originals")


def it_is_copied(programs: Programs) -> Any:
    programs.run(f"imgcalc data columns pets --base kept --format {PLACED} --copy-to copy")
    return ask(programs, "imgcalc data verify pets --base copy", "digest", "images", "damaged"), values(programs, "copy")


def a_part_of_it_is_removed(programs: Programs) -> Any:
    programs.run(f"imgcalc rm dataset {(programs.root / 'part-name').read_text()} --base kept --yes")
    return verified(programs, "pets", "kept")
