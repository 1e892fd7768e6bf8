"""`tests/system/python.rs` prepares the data for these tests with the real programs and sets these variables:

IMGCALC_TEST_IMAGES  a folder that contains one folder per class, with PNG files of one size
IMGCALC_TEST_BASE    the folder of a base with two datasets: `small`, which consists of these images, and `other`, which
                     has no columns. `small` has columns of 1x1-b8: undivided ones for all images, and ones with
                     factor 20 for all but the last 30 images
IMGCALC_TEST_FILES   a folder with some of the images as .ic files in IMGCALC_TEST_FORMAT
IMGCALC_TEST_PROGRAM the program `imgcalc`, next to `imgcalc-worker`
IMGCALC_TEST_PLACE   s3://place, an empty location in an object store; the AWS_* variables configure access to it
"""

import os
import re
import shutil
from pathlib import Path

import boto3
import imgcalc
import numpy as np
import pytest


def prepared(name: str) -> str:
    value = os.environ.get(name)
    assert value, f"{name} is not set; run `make test-all ONLY=python::`"
    return value


@pytest.fixture(scope="session")
def base() -> Path:
    return Path(prepared("IMGCALC_TEST_BASE"))


@pytest.fixture(scope="session")
def place() -> str:
    return prepared("IMGCALC_TEST_PLACE")


@pytest.fixture(scope="session")
def url(base, place) -> str:
    """The same base in an object store."""
    client = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT"], region_name=os.environ["AWS_REGION"])
    for file in base.rglob("*"):
        if file.is_file():
            key = file.relative_to(base).as_posix()
            client.upload_file(str(file), place.removeprefix("s3://"), f"some/folder/{key}")
    return f"{place}/some/folder"


@pytest.fixture
def damaged(base, tmp_path) -> Path:
    """A copy of the base that a test can damage."""
    shutil.copytree(base, tmp_path / "base")
    return tmp_path / "base"


@pytest.fixture(scope="session")
def source():
    """Pixels (images x rows x columns x 3), class names in order, and the label of each image."""
    # The tests in `pytorch` run with another Python, for which Pillow is not installed.
    from PIL import Image

    folder = Path(prepared("IMGCALC_TEST_IMAGES"))
    classes = sorted(entry.name for entry in folder.iterdir())
    files = [(label, file) for label, name in enumerate(classes) for file in sorted((folder / name).iterdir())]
    pixels = np.stack([np.asarray(Image.open(file).convert("RGB")) for _, file in files])
    return pixels, classes, np.array([label for label, _ in files])


@pytest.fixture(scope="session")
def encoded():
    """Pixels and `.ic` files of some images, and their format."""
    from PIL import Image

    folder = Path(prepared("IMGCALC_TEST_FILES"))
    originals = Path(prepared("IMGCALC_TEST_IMAGES"), "even")
    pairs = []
    for file in sorted(folder.rglob("*.ic")):
        original = originals / file.with_suffix(".png").name
        pairs.append((np.asarray(Image.open(original).convert("RGB")), file.read_bytes()))
    assert pairs, f"there is no .ic file in {folder}"
    return pairs, prepared("IMGCALC_TEST_FORMAT")


# A build that takes a few seconds.
SPEC = {
    "name": "notebook",
    "dataset": "small",
    "space": {"samplings": ["1x1"], "blocks": [8], "quants": [20], "keeps": {"list": [4, 2, 1]}},
    "net": {"name": "small_resnet", "width": 2, "blocks": [1]},
    "training": {"preset": "small-images", "epochs": 2, "epochs_transfer": 1, "train_images": 256, "validation_images": 64},
    "buckets": {"count": 1, "sampled": 1, "formats_per_bucket": 1},
    "profile": {"batch": 16},
    "baselines": {"files": ["jpeg-75"], "own_training": False},
    "search": {
        "nets": {
            "algorithm": {"name": "random"},
            "format": "1x1-b8-k1-q20",
            "budget": {"trainings": 1},
            "candidates": 1,
            "space": {"names": ["resnet_like"], "stem": 4, "stages": [1], "widths": [4], "depths": [1], "kernels": [3]},
        },
        "hyper": {
            "algorithm": {"name": "asha", "eta": 2},
            "format": "1x1-b8-k1-q20",
            "epochs": {"min": 1, "max": 2},
            "budget": {"trainings": 2},
            "parameters": {"learning_rate": {"log": [0.01, 0.1]}},
        },
    },
}


@pytest.fixture(scope="session")
def client(tmp_path_factory):
    folder = tmp_path_factory.mktemp("data")
    with imgcalc.Client(data_dir=folder, workers=1, threads=1, program=prepared("IMGCALC_TEST_PROGRAM")) as client:
        client.folder, client.link = folder, f"{client._address}#token={client._token}"
        yield client


@pytest.fixture(scope="session")
def build(client, base):
    """A finished build. It runs in a copy of the base, because it creates columns."""
    shutil.copytree(base, client.folder / "base")
    return client.submit({**SPEC, "base": str(client.folder / "base")}).wait(progress=False)


# Text in the examples in README.md and in the notebook, and what the tests replace it with.
HERE = {
    "file:///data/imgcalc": os.environ.get("IMGCALC_TEST_BASE", ""),
    '"photos"': '"small"',
    '"photos.toml"': "spec",
    'format="1x1-b32-k8-q50")': 'format="1x1-b8-k5-q20")',
    "Client(workers=2)": "Client(link)",
    '"../../../../target/demo"': "folder",
    'build("fashion-mnist")': 'build("notebook")',
    '"fashion-mnist"': '"small"',
    'goal="bytes")': 'goal="bytes", trainings=1)',
    "50us": "1s",
    "range(10)": "range(2)",
    "num_workers=4": "num_workers=2",
}


def run_examples(chosen, **names) -> dict:
    """Runs the chosen Python examples from README.md in order. Returns all names that they define."""
    readme = Path(__file__).parents[1].joinpath("README.md").read_text(encoding="utf-8")
    return run([example for example in re.findall(r"```python\n(.*?)```", readme, re.DOTALL) if chosen(example)], names)


def run(examples: list[str], names: dict) -> dict:
    assert examples
    for example in examples:
        for written, here in HERE.items():
            example = example.replace(written, here)
        exec(compile(example, "example", "exec"), names)
    return names
