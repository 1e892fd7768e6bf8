"""`imgcalc predict` with MobileNetV4 from the columns of many images, against the decoders of JPEG files.

The images are the photographs, shrunk to the net's size and repeated. A comment makes each file different, so no answer is reused.
"""

import json
import shutil
import struct
import sys
import tarfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from machine import HERE, Machine
from training import MODEL, NET

# Like a JPEG file of quality 85, it has all of the brightness, and the colours at half the resolution.
FORMAT = "1x1-b8-square-k8.4.4-q16"
SHARD_IMAGES = 16_384
SHRINK = """
import sys, pathlib, concurrent.futures, PIL.Image
source, out, side = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), int(sys.argv[3])
def shrink(file):
    (folder := out / file.parent.name).mkdir(parents=True, exist_ok=True)
    PIL.Image.open(file).convert("RGB").resize((side, side), PIL.Image.BILINEAR).save(folder / file.name, "JPEG", quality=85)
list(concurrent.futures.ThreadPoolExecutor().map(shrink, source.rglob("*.jp*g")))
"""
SPEC = f"""
name = "served"
base = "base"
dataset = "served"
net.name = "{NET}"
training = {{ start.weights = "served", optimizer = "adamw", learning_rate = 3e-4, batch_size = 32, epochs = 2, precision = "bf16" }}
space = {{ samplings = ["1x1"], blocks = [8], shapes = ["square"], keeps.list = [8], channel_keeps = [[100, 50, 50]], quants = [16] }}
buckets = {{ count = 1, sampled = 1, formats_per_bucket = 1 }}
baselines = {{ files = ["jpeg-85"], own_training = false }}
"""


def write_shard(shrunk: Path, folder: Path, first: int, count: int) -> None:
    files = [(file.parent.name, file.read_bytes()) for file in sorted(shrunk.rglob("*.jp*g"))]
    with open(folder / f"{first:08}.tar", "wb") as shard:
        for number in range(first, first + count):
            kind, file = files[number % len(files)]
            content = file[:2] + struct.pack(">HHQ", 0xFFFE, 10, number) + file[2:]
            entry = tarfile.TarInfo(f"{kind}/{number:08}.jpg")
            entry.size = len(content)
            shard.write(entry.tobuf(tarfile.USTAR_FORMAT) + content + bytes(-len(content) % 512))
        shard.write(bytes(1024))


def prepare(machine: Machine, images: int, side: int) -> dict:
    """Makes a package and the columns. Nothing here is compared, so it may run beside `doctor`."""
    figures: dict = {}
    shrunk, shards = machine.work / "shrunk", machine.work / "shards"
    machine.run(sys.executable, "-c", SHRINK, machine.photos, shrunk, side)
    shards.mkdir()
    with ProcessPoolExecutor() as pool:
        firsts = range(0, images, SHARD_IMAGES)
        written = [pool.submit(write_shard, shrunk, shards, first, min(SHARD_IMAGES, images - first)) for first in firsts]
        machine.run("imgcalc", "weights", "add", MODEL, "--net", NET, "--name", "served", "--base=base")
        machine.run("imgcalc", "data", "import", machine.photos, "--name", "served", "--base=base", "--size", side)
        for shard in written:
            shard.result()
    (machine.work / "served.toml").write_text(SPEC)
    own = ["--data-dir", machine.work / "served-data"]
    machine.run("imgcalc", *own, "build", "served.toml")
    machine.run("imgcalc", *own, "deploy", "served", "--format", FORMAT, "--precision", "float16", "--out", "served.onnx")
    with machine.measured(figures):
        machine.run("imgcalc", *own, "convert", shards, "--like", "served", "--as", FORMAT, "--out", "served-columns")
    shutil.rmtree(shards)
    return figures


def compare(machine: Machine, has_rivals: bool) -> dict:
    figures: dict = {}
    table = machine.work / "served-table"
    shutil.rmtree(table, ignore_errors=True)
    table.mkdir()
    with machine.measured(figures):
        summary = machine.imgcalc("predict", "served-columns", "--model", "served.onnx", "--out", table / "answers.parquet")
    figures |= {"summary": summary, "images_per_second": round(summary["rows"] / figures["seconds"])}
    if has_rivals:
        figures["decoders"] = json.loads(machine.run(sys.executable, HERE / "decoders.py", machine.photos, machine.work / "shrunk"))
    return figures
