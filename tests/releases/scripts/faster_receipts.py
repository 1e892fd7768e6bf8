"""Probes like those of extra_programs.py, for the receipts of the conversions in faster.tar.gz."""

import json
import shutil
from typing import Any

import bucket
from extra_programs import files
from faster_programs import paths, without_sentences
from programs import Programs, ensure

# The source and the storage of each conversion, by its result.
CONVERSIONS = {"folder": ("scenes", "webp-90"), "gaps": ("torn", "jpeg-90"), "columns": ("few", "1x1-b8-k8-q4")}


def convert(programs: Programs, out: str, options: str = "") -> tuple[int, Any]:
    """The exit status and the answer."""
    source, storage = CONVERSIONS[out]
    with bucket.serving(programs):
        ended = programs.attempt(f"imgcalc convert {bucket.URL}/{source} --like regions --as {storage} --out {out} {options} --json")
    ensure(ended.stdout, ended.stderr)
    return ended.returncode, without_sentences(json.loads(ended.stdout.replace(str(programs.root), ".")))


def verdict(programs: Programs, out: str) -> Any:
    status, answer = convert(programs, out, "--verify")
    return status, answer["verified"], answer["account"]["missing"], answer["account"]["damaged"]


def old_results_are_verified(programs: Programs) -> Any:
    return [convert(programs, out, "--verify") for out in CONVERSIONS]


def another_run_converts_nothing(programs: Programs) -> Any:
    before = files(programs, "folder")
    results = [convert(programs, out) for out in CONVERSIONS]
    # Up to 0.6.0, a conversion with missing files ended with status 0.
    return [(status - bool(answer["account"]["missing"]), answer) for status, answer in results], files(programs, "folder") == before


def a_skipped_image_is_converted_once_it_is_mended(programs: Programs) -> Any:
    before = verdict(programs, "gaps")
    shutil.copy(programs.root / "torn/0.png", programs.root / "torn/cut.png")
    return before, convert(programs, "gaps")[1]["new"]["images"], verdict(programs, "gaps")


def lost_masks_and_boxes_are_noticed_and_made_again(programs: Programs) -> Any:
    boxes = programs.root / "folder/Annotations/0.xml"
    text = boxes.read_text()
    boxes.unlink()
    (programs.root / "folder/SegmentationClass/1.png").unlink()
    return verdict(programs, "folder"), convert(programs, "folder")[0], verdict(programs, "folder"), boxes.read_text() == text


def a_changed_original_keeps_its_former_result(programs: Programs) -> Any:
    before = files(programs, "gaps")["0.jpg"]
    shutil.copy(programs.root / "scenes/SegmentationClass/0.png", programs.root / "torn/0.png")
    noticed = verdict(programs, "gaps")
    convert(programs, "gaps")
    return noticed, [name for name, digest in files(programs, "gaps").items() if digest == before]


def checksums_find_damage_after_the_original_is_gone(programs: Programs) -> Any:
    for original in programs.root.glob("scenes/*/0.*"):
        original.unlink()
    before = verdict(programs, "folder")
    file = paths(programs, "folder/JPEGImages")[0]
    file.write_bytes(file.read_bytes()[:-4] + b"1234")
    return before, verdict(programs, "folder")
