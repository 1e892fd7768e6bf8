"""Probes like those of extra_programs.py, for the packages and columns of the finished search in joint.tar.xz.

Of newly written columns, only the values are checked, and never the bytes.
"""

import re
from typing import Any

import bucket
from answers import TOLERANCE, differences
from extra_programs import ask, files
from faster_programs import paths
from joint_commands import probabilities
from model_data import value_digest
from programs import Programs
from table_commands import copy

PACKAGES = ("tuned", "format")
# Holds the name of the format that the search has found.
FORMAT = "format.txt"


def found_format(programs: Programs) -> str:
    return (programs.root / FORMAT).read_text()


def convert(programs: Programs) -> int:
    """The number of images that are added to the columns."""
    command = f"imgcalc convert {bucket.URL}/photos --like tuned --as {found_format(programs)} --out converted"
    with bucket.serving(programs, tags_contents=True):
        return programs.json(command)["new"]["images"]


def values(programs: Programs, base: str) -> dict[str, str]:
    """The digest of the values of each stored row group."""
    groups = (f"{base}/columns/{key}" for key in files(programs, f"{base}/columns") if re.search(r"/rg-[-\d]+$", key))
    return {group: value_digest(programs.run(f"imgcalc data cat {group}").split()) for group in groups}


def classified(programs: Programs, package: str, folder: str) -> Any:
    return ask(programs, f"imgcalc-host {package} => imgcalc classify --host ADDRESS {folder}")


def packages_describe_themselves_and_are_served(programs: Programs) -> Any:
    found = {}
    for name in PACKAGES:
        package = f"{name}.onnx"
        facts = ask(programs, f"imgcalc inspect {package}")
        found[name] = facts, classified(programs, package, "inputs"), probabilities(programs, package)
    return found, classified(programs, "format.onnx", "encoded")


def stored_columns_keep_their_values(programs: Programs) -> Any:
    return values(programs, "base"), values(programs, "converted"), ask(programs, "imgcalc data verify tuned --base converted")


def converted_columns_take_more_images(programs: Programs) -> Any:
    before = values(programs, "converted")
    unchanged = convert(programs)
    copy(programs, "inputs/1.jpg", "photos/green/new.jpg")
    added = convert(programs)
    programs.run("imgcalc data verify tuned --base converted")
    return unchanged, added, list(differences(before, values(programs, "converted"), 0, ""))


def loaded(programs: Programs, base: str) -> tuple[list[str], dict[str, list[float]]]:
    """The classes; and for each image its label, the mean of each channel, and the standard deviation."""
    import imgcalc

    options = {"format": found_format(programs), "batch_size": 50, "shuffle": False, "ids": True, "threads": 1}
    batches = imgcalc.Loader(programs.root / base, "tuned", **options)
    images = {}
    for pictures, labels, ids in batches:
        for name, label, picture in zip(batches.file_names(ids), labels, pictures.double()):
            images[name] = [int(label), *picture.mean((1, 2)).tolist(), picture.std().item()]
    return batches.classes, images


def python_loads_old_and_new_columns_and_the_packages(programs: Programs) -> Any:
    import imgcalc

    programs.run(f"imgcalc convert photos --like tuned --as {found_format(programs)} --out fresh")
    old, new = (loaded(programs, base) for base in ("converted", "fresh"))
    predictors = (imgcalc.Predictor(programs.root / f"{name}.onnx", "cpu") for name in PACKAGES)
    predicted = [[one.probabilities.tolist() for one in each.predict(paths(programs, "inputs"))] for each in predictors]
    return old, list(differences(old[1], new[1], TOLERANCE, "")), predicted
