"""Makes the programs and the Python package write the contents of extra.tar.gz."""

import itertools
import json
import random
import shutil
from pathlib import Path

import images
from extra_programs import FIND, SOURCES, TABLE
from extra_python import loader
from programs import BASE, Programs, ensure

# Every release starts from the same made-up files. `photos` is grey noise with a faint tint, for which a table beats a flat
# factor. `sources` has a zip file with a table of labels, WebDataset shards and a Parquet file.
INPUTS_ARCHIVE = Path(__file__).resolve().parents[1] / "e82cca72/extra.tar.gz"
INPUTS = ("./photos", "./more", "./inputs", "./wide", "./sources")

HUB_SPEC = f"""name = "vit"
base = "{BASE}"
dataset = "cropped"
space = {{ preset = "sigmod24", samplings = ["1x1"], blocks = [8], keeps = {{ list = [8] }}, quants = [20] }}
net = {{ name = "torchscript", script = "vit" }}
training = {{ epochs = 2, batch_size = 8 }}
buckets = {{ count = 1, sampled = 1, formats_per_bucket = 1 }}
profile = {{ batch = 8 }}
workers = {{ count = 1, threads = 1 }}
"""


def write_copy(programs: Programs) -> None:
    """Six row groups make two windows. The appended parts lack classes, so their labels must be translated."""
    dice = random.Random(5)
    for part, (count, classes) in enumerate([(4500, "abc"), (100, "c"), (60, "bc")]):
        for number in range(count):
            file = programs.root / f"scratch/{part}/{classes[number % len(classes)]}/{number}.png"
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(images.draw("spot", dice)[0])
        verb = "append" if part else "import --size 8"
        programs.run(f"imgcalc data {verb} scratch/{part} --base scratch/base --name many")
    programs.run(f"imgcalc data columns many --base scratch/base --format {TABLE} --copy-to copy")


def write_loader_state(programs: Programs) -> None:
    seen = []
    for rank in range(2):
        batches = loader(programs, shard=(rank, 2))
        batches.set_epoch(3)
        seen += [number for _, _, ids in itertools.islice(batches, 9) for number in ids.tolist()]
    (programs.root / "loader-state.json").write_text(json.dumps({"state": batches.state_dict(), "seen": seen}))


def write_design(programs: Programs) -> None:
    programs.run(f"imgcalc {FIND} --base {BASE} --spec-only")
    spec = programs.root / "data/specs/photos.toml"
    spec.write_text(spec.read_text().replace("count = 64", "count = 1"))
    programs.run("imgcalc build data/specs/photos.toml")
    format = programs.json("imgcalc deploy photos")["package"]["format"]
    ensure("-z30-t" in format, f"the design chose {format}, but the fixture needs a format with a table")
    programs.run("imgcalc deploy photos --precision int8 --lose 40% --out int8.onnx")
    programs.run(f"imgcalc data columns photos --build photos --format {format}")
    programs.run("imgcalc encode inputs --codebook photos.codebook --out small")
    programs.run(f"imgcalc encode inputs --format {format} --out whole")
    appended = programs.json(f"imgcalc data append more --base {BASE} --name photos")
    (programs.root / "appended-name").write_text(appended["name"])


def write_hub_net(programs: Programs) -> None:
    import transformers

    folder = programs.root / "scratch/vit"
    sizes = {"hidden_size": 16, "intermediate_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2}
    config = transformers.ViTConfig(image_size=16, patch_size=8, num_labels=5, initializer_range=0.3, **sizes)
    transformers.ViTForImageClassification(config).save_pretrained(folder)
    (folder / "preprocessor_config.json").write_text('{"image_mean": [0.5, 0.5, 0.5], "image_std": 0.25}')
    programs.run(f"imgcalc nets add scratch/vit --base {BASE} --side-max 32")
    (programs.root / "vit.toml").write_text(HUB_SPEC)
    programs.run("imgcalc build vit.toml")
    programs.run("imgcalc deploy vit")


def write(programs: Programs) -> None:
    """The programs' working directory must hold INPUTS."""
    for name, source in SOURCES.items():
        programs.run(f"imgcalc data import {source} --base {BASE} --name {name} --size 16")
    write_copy(programs)
    write_loader_state(programs)
    write_design(programs)
    write_hub_net(programs)
    programs.run("imgcalc backup ledger.backup")
    for folder in ("scratch", "data/reports", "data/logs"):
        shutil.rmtree(programs.root / folder, ignore_errors=True)
