"""The notebook, and the examples in README.md that do not need PyTorch."""

import json
import os
from pathlib import Path

import matplotlib
import numpy as np
from conftest import SPEC, prepared, run, run_examples

import imgcalc

matplotlib.use("agg")


def test_examples_that_read_images_run():
    names = run_examples(
        lambda example: not any(word in example for word in ("torch", "Pictures", "Client")),
        imgcalc=imgcalc,
        pixels=np.zeros((32, 32, 3), np.uint8),
    )
    assert names["planes"].shape == names["ds"].shape


def test_examples_that_start_builds_run(client, build):
    spec = {**SPEC, "base": str(client.folder / "base")}
    names = run_examples(lambda example: "Client" in example, imgcalc=imgcalc, link=client.link, spec=spec)
    assert names["build"].id == build.id
    assert names["best"]["format"] == str(names["ds"].format)


def test_every_cell_of_the_notebook_runs(client, build, monkeypatch):
    monkeypatch.setenv("PATH", str(Path(prepared("IMGCALC_TEST_PROGRAM")).parent), prepend=os.pathsep)
    notebook = json.loads(Path(__file__).parents[1].joinpath("examples/explore.ipynb").read_text(encoding="utf-8"))
    cells = [cell for cell in notebook["cells"] if cell["cell_type"] == "code"]
    assert not any(cell["outputs"] for cell in cells), "clear the outputs before you save the notebook"
    names = run(["".join(cell["source"]) for cell in cells], {"folder": str(client.folder)})
    assert names["build"].id == build.id
    assert names["planes"].shape[1:] == names["ds"].shape
