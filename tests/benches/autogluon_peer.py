"""Adds AutoGluon's result to a folder of `two_budgets.py run`: autogluon_peer.py WORK

It gets the same minutes on one thread, and all images but the test images. It has no limit on its inference time. It needs an
environment of its own, with autogluon.multimodal and the Python package imgcalc.
"""

import json
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import pandas
import torch
from autogluon.multimodal import MultiModalPredictor
from two_budgets import share_of_limit, timed_files


def labelled(*folders: Path) -> pandas.DataFrame:
    """In the order of `two_budgets.images`."""
    files = [file for folder in folders for file in folder.glob("*/*.jpg")]
    files.sort(key=lambda file: (file.parent.name, file.name.split(".")[0]))
    return pandas.DataFrame({"image": [str(file) for file in files], "label": [file.parent.name for file in files]})


def main() -> None:
    work = Path(sys.argv[1])
    record = json.loads((work / "record.json").read_text())
    source = Path(record["source"])
    tests = labelled(source / "test")
    torch.set_num_threads(1)
    with tempfile.TemporaryDirectory() as folder:
        predictor = MultiModalPredictor(label="label", path=f"{folder}/model", presets="medium_quality", verbosity=1, enable_progress_bar=False)
        start = time.monotonic()
        one_process = {"env.num_workers": 0, "env.num_workers_inference": 0}
        predictor.fit(labelled(source / "train", source / "validation"), time_limit=60 * record["minutes"], hyperparameters=one_process)
        seconds = time.monotonic() - start
        right = predictor.predict(tests[["image"]]) == tests.label

        def predict(files: Sequence[bytes]) -> object:
            """`realtime` is AutoGluon's way to answer without setting up a trainer for each call."""
            return predictor.predict({"image": [bytearray(file) for file in files]}, realtime=True)

        share = share_of_limit(work, record, predict, timed_files(record), rounds=3)
    (work / "autogluon.json").write_text(json.dumps({"seconds": seconds, "time": share, "right": [int(one) for one in right]}))


if __name__ == "__main__":
    main()
