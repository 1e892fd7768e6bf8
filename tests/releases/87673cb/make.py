"""Writes fixture.tar.gz with the programs of release 87673cb. Needs Pillow.

    python3 make.py CHECKOUT BIN_DIR

CHECKOUT is that release's source, and BIN_DIR holds its `imgcalc` and `imgcalc-worker`. The archive contains:

    base, data    a base and a data directory
    snapshot      the same data directory after a snapshot, with one more build
    specs         the specs of the builds
    examples      the example specs of the release
    images        an .ic file in each of several formats, and the PNG files that the release decoded them to
    expected      what the release printed: `commands.json` lists each command with its JSON output, and
                  `surface.json` each subcommand with the flags and environment variables in its help; the text
                  files hold the values of the columns 1x1-b8-k2-q50
"""

import json
import os
import random
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from PIL import Image

CHECKOUT, PROGRAMS = (Path(argument).resolve() for argument in sys.argv[1:])
ARCHIVE = Path(__file__).resolve().with_name("fixture.tar.gz")
# Each process resolves this to its own working directory, so the archive names no folder of this machine.
BASE = "file:///proc/self/cwd/base"

NET = '{"name": "small_resnet", "width": 2, "blocks": [1]}'
TINY = 'net = { name = "small_resnet", width = 2, blocks = [1] }'
ONE_FORMAT = """
space = { samplings = ["1x1"], blocks = [8], keeps = { list = [4] }, quants = [20] }
buckets = { count = 1, sampled = 1, formats_per_bucket = 1 }
profile = { batch = 4, jpeg_qualities = [75] }
"""
TRAINING = """
[training]
preset = "small-images"
batch_size = 16
train_images = 48
validation_images = 24
"""
SPECS = {
    "chain": f"""dataset = "photos"
{TINY}
space = {{ samplings = ["1x1", "2x2-r"], blocks = [8], keeps = {{ list = [2, 4, 6] }}, quants = [20, 50] }}
buckets = {{ count = 4, sampled = 3, formats_per_bucket = 1 }}
profile = {{ batch = 4 }}
answer = {{ times_us = [1e6] }}
{TRAINING}epochs = 3
compare = ["scratch"]
test_images = 8
augment = {{ horizontal_flip = 0.5 }}
""",
    "trials": f"""dataset = "stripes"
{TINY}{ONE_FORMAT}{TRAINING}epochs = 4
optimizer = "adamw"
[search.hyper]
time_us = 1e6
algorithm = {{ name = "asha", eta = 2 }}
budget = {{ trainings = 4 }}
parallel = 1
parameters = {{ learning_rate = {{ log = [1e-3, 0.2] }} }}
""",
    "nets": f"""dataset = "stripes"
{TINY}{ONE_FORMAT}{TRAINING}epochs = 1
[search.nets]
time_us = 1e6
algorithm = {{ name = "proxies", by = "synflow" }}
budget = {{ trainings = 1 }}
candidates = 2
space = {{ names = ["resnet_like"], stem = 2, stages = [1], widths = [2, 4], depths = [1], kernels = [3] }}
""",
    "embedding": f"""dataset = "stripes"
method = "embedding"
{TINY}{ONE_FORMAT.replace("[4]", "[3, 4]")}
embedding = {{ steps = 2, batch_size = 4, images = 8, probes = 4, width = 2, code = 4, dimensions = 2, verify = true }}
{TRAINING}epochs = 1
""",
    "script": f"""dataset = "stripes"
net = {{ name = "torchscript", script = "normed" }}{ONE_FORMAT}{TRAINING}epochs = 1
""",
    "added": f"""dataset = "stripes"
{TINY}{ONE_FORMAT}{TRAINING}epochs = 1
start = {{ weights = "first" }}
""",
    "continued": f"""dataset = "stripes"
{TINY}{ONE_FORMAT}{TRAINING}epochs = 1
start = {{ task = "TASK" }}
""",
    "refused": f"""dataset = "stripes"
{TINY}{ONE_FORMAT}answer = {{ times_us = [0.001] }}
{TRAINING}epochs = 1
""",
    "paused": f"""dataset = "stripes"
{TINY}{ONE_FORMAT}{TRAINING}epochs = 2
seed = 7
""",
}


def run(*arguments: str, program: str = "imgcalc", check: bool = True) -> str:
    return subprocess.run([PROGRAMS / program, *arguments], stdout=subprocess.PIPE, text=True, check=check).stdout


def draw(folder: str, count: int, mode: str, side: int, extension: str) -> None:
    """Three classes of images: stripes across, stripes down, and a chequer."""
    dice = random.Random(0)
    for number in range(count):
        kind = number % 3
        low, high = (tuple(dice.randrange(start, start + 96, 32) for _ in mode) for start in (0, 160))
        image = Image.new(mode, (side, side))
        for y in range(side):
            for x in range(side):
                image.putpixel((x, y), high if (y // 4, x // 4, x // 4 + y // 4)[kind] % 2 else low)
        Path(f"{folder}/{kind}").mkdir(parents=True, exist_ok=True)
        image.save(f"{folder}/{kind}/{number}.{extension}")


def surface(program: str, *path: str) -> list[dict[str, Any]]:
    text = run(*path, "--help", program=program)
    flags = re.findall(r"^ +(?:(-\w), )?(--[\w-]+)", text, re.MULTILINE)
    names = [name for pair in flags for name in pair if name] + re.findall(r"\[env: (\w+)", text)
    found: list[dict[str, Any]] = [{"program": program, "path": path, "names": names}]
    for verb in re.findall(r"^  (\w+)", text.partition("Commands:\n")[2].partition("\n\n")[0], re.MULTILINE):
        if verb != "help":
            found += surface(program, *path, verb)
    return found


def build(name: str, task: str = "") -> None:
    Path(f"specs/{name}.toml").write_text(f'name = "{name}"\nbase = "{BASE}"\n{SPECS[name]}'.replace("TASK", task))
    if name != "paused":
        run("build", f"specs/{name}.toml", check=name != "refused")


@contextmanager
def coordinator(data_dir: str) -> Iterator[list[str]]:
    """Runs a coordinator without workers. Yields the options with which a build is submitted to it."""
    with subprocess.Popen([PROGRAMS / "imgcalc", "serve", "--data-dir", data_dir, "--listen", "127.0.0.1:0"]) as process:
        try:
            time.sleep(5)
            yield ["--data-dir", data_dir, "--hardware", run("hardware", program="imgcalc-worker").strip()]
        finally:
            process.terminate()


def force_snapshot() -> None:
    """A snapshot is written after 32 MiB of log, so this submits a long spec again and again."""
    shutil.copytree("data", "snapshot")
    Path("long.toml").write_text(f'name = "long"\nbase = "{BASE}"\n{SPECS["paused"]}[answer]\nspaces = {[1e15] * 10000}')
    with coordinator("snapshot") as options:
        for _ in range(1000):
            run("submit", "long.toml", *options)
            if any(Path("snapshot/ledger").glob("snapshot-*[0-9]")):
                break
        run("cancel", "long", "--data-dir", "snapshot")


def main() -> None:
    os.environ["IMGCALC_DATA_DIR"] = "data"
    for folder in ("specs", "images", "expected"):
        os.mkdir(folder)
    shutil.copytree(CHECKOUT / "coordinator/examples", "examples")
    # Two row groups of grey images, and colour images with their JPEG files.
    draw("stripes", 1050, "L", 16, "png")
    draw("photos", 96, "RGB", 16, "jpg")
    run("data", "import", "stripes", "--base", BASE, "--name", "stripes", "--size", "16", "--grey", "--columns", "1x1-b8-k2-q50")
    run("data", "import", "photos", "--base", BASE, "--name", "photos", "--size", "16", "--split", "60/30/10")
    script = CHECKOUT / "worker/engine/tests/golden/scripts/normed.pt"
    run("nets", "add", str(script), "--base", BASE, "--name", "normed", "--side-max", "16")
    Image.effect_mandelbrot((45, 37), (-2, -1, 1, 1), 50).convert("P").convert("RGB").save("picture.png")
    for format_ in ("1x1-b8-k15-q1", "2x2-r-b8-k4-q20", "4x4-b16-k9-q100"):
        run("encode", "picture.png", "--format", format_, "--out", f"images/{format_}.ic")
        run("decode", f"images/{format_}.ic", "--out", f"images/{format_}.png")

    for name in ("chain", "trials", "nets", "embedding", "script"):
        build(name)
    run("refine", "chain", "--bucket", "1", "--formats", "2")
    run("extend", "trials", "--parallel", "2")
    run("extend", "trials", "--trainings", "6")
    weights = json.loads(run("status", "nets", "--json"))["chain"][0]["weights"]
    run("weights", "add", f"base/{weights}", "--base", BASE, "--name", "first", "--net", NET)
    for name in ("added", "continued", "refused", "paused"):
        build(name, task=weights.split("/")[1])
    with coordinator("data") as options:
        run("submit", "specs/paused.toml", "--priority", "3", *options)
        run("pause", "paused")
    shutil.rmtree("data/reports")
    force_snapshot()

    commands = [["ls"], ["explain", "trials", "0"], ["explain", "nets"], ["explain", "embedding"]]
    commands += [["explore", "chain", "--buckets"], ["explore", "chain", "--time", "1000000"]]
    for name in SPECS.keys() - {"refused", "paused"}:
        commands += [["status", name], ["explore", name, "--all"]]
    commands += [["plan", str(spec), "--size", "32"] for spec in Path("examples").iterdir()]
    commands += [["weights", "--base", BASE], ["nets", "--base", BASE]]
    printed = [{"command": command, "printed": json.loads(run(*command, "--json"))} for command in sorted(commands)]
    Path("expected/commands.json").write_text(json.dumps(printed))
    Path("expected/surface.json").write_text(json.dumps(surface("imgcalc") + surface("imgcalc-worker")))
    for path in Path("base/columns").glob("*/1x1-b8-k2-q50/rg-*"):
        Path(f"expected/{path.name}.txt").write_text(run("data", "cat", str(path)))

    shutil.rmtree("data/logs")
    shutil.rmtree("snapshot/logs")
    with tarfile.open(ARCHIVE, "w:gz") as archive:
        for folder in ("base", "data", "snapshot", "specs", "examples", "images", "expected"):
            archive.add(folder)


with tempfile.TemporaryDirectory() as scratch:
    os.chdir(scratch)
    main()
