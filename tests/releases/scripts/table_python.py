"""Probes like those of extra_python.py, for tables.tar.xz."""

import dataclasses
import json
import os
import pickle
from contextlib import chdir
from pathlib import Path
from typing import Any
from unittest.mock import patch

from faster_programs import paths, without_sentences
from programs import Broken, Programs
from table_commands import BUILDS, FINISHED, LIBRARY_TABLES, TEXT_TABLES, blank, copy, predict, rows, without_measurements


def as_json(answer: Any) -> Any:
    return without_sentences(json.loads(json.dumps(dataclasses.asdict(answer), default=lambda array: array.tolist())))


def predictions(predictor: Any, images: list[Any]) -> list[Any]:
    return [as_json(answer) for answer in predictor.predict(images)]


def parquet_tables_keep_their_types_and_rows(programs: Programs) -> Any:
    from pyarrow import parquet

    results = {}
    copy(programs, "inputs/7.jpg", "few/new.jpg")
    for table in sorted(FINISHED.keys() - TEXT_TABLES):
        new = predict(programs, table)["new"]
        path = programs.root / "tables" / table
        schema = parquet.ParquetFile(min(path.glob("*.parquet")) if path.is_dir() else path).schema
        types = {column.path: column.physical_type for column in schema}
        results[table] = new, types, without_sentences(parquet.read_table(path).to_pylist())
    return results


def tables_of_a_converted_model_and_of_settings_beside_a_file_go_on(programs: Programs) -> Any:
    """Their identities cover bytes that Python's libraries wrote."""
    blank(programs, "few")
    copy(programs, "inputs/7.jpg", "few/new.jpg")
    return [(predict(programs, table)["new"], rows(programs, table)) for table in LIBRARY_TABLES]


def the_predictor_takes_every_kind_of_input(programs: Programs) -> Any:
    import imgcalc
    import numpy as np
    from PIL import Image

    root = programs.root
    picture = Image.open(root / "few/north/1.png")
    files = [*map(str, paths(programs, "inputs")), root / "inputs/0.jpg", (root / "inputs/1.jpg").read_bytes()]
    images = [*files, picture, np.asarray(picture), b"no image"]
    opened = {name: imgcalc.Predictor(f"{root}/{name}.onnx", "cpu", threads=1, audit=0) for name in BUILDS}
    return {name: (predictor.classes, predictor.package, predictions(predictor, images)) for name, predictor in opened.items()}


def the_pickled_predictor_opens_without_its_file(programs: Programs) -> Any:
    (programs.root / "deferred.onnx").unlink()
    plain, audited = pickle.loads((programs.root / "predictors.pickle").read_bytes())
    predictors = plain, audited, pickle.loads(pickle.dumps(plain))
    answers = [predictions(predictor, paths(programs, "inputs")) for predictor in predictors]
    stored = pickle.loads((programs.root / "answers.pickle").read_bytes())
    return answers, plain.classes, as_json(audited.audit), [as_json(answer) for answer in stored]


def python_continues_a_table_and_raises_its_error(programs: Programs) -> Any:
    import imgcalc

    options = {"model": "light.onnx", "resize": "stretch", "filter": "bilinear", "mean": [0, 0, 0], "std": 1}
    options |= {"progress": False, "program": programs.folder / "imgcalc"}
    with chdir(programs.root), patch.dict(os.environ, programs.environment, clear=True):
        summaries = [
            imgcalc.predict("few", out=Path("tables/classifier.parquet"), threshold=0.6, **options),
            imgcalc.predict(
                "few", out="a.csv", faster=True, lose=0.02, protect=["b"], model_classes=["a, 1", "b", "c"], **options
            ),
        ]
        summaries = [without_measurements(summary) | {"out": os.path.relpath(summary["out"])} for summary in summaries]
        try:
            imgcalc.predict("missing", out="b.csv", **options)
        except imgcalc.PredictError as error:
            return summaries, isinstance(error, RuntimeError)
    raise Broken("a missing source raised no error")
