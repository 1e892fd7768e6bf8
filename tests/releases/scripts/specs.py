"""The specs and the pools file of a fixture."""

from pathlib import Path

from programs import BASE

# The tables of every spec, unless it has its own. Values are TOML.
USUAL = {
    "dataset": '"shapes"',
    "space": '{ preset = "sigmod24", samplings = ["1x1"], blocks = [8], keeps = { list = [2, 4] }, quants = [20, 50] }',
    "net": '{ name = "small_resnet", width = 4, blocks = [1] }',
    "training": '{ preset = "small-images", epochs = 3, epochs_transfer = 2, batch_size = 16 }',
    "buckets": "{ count = 2, sampled = 2, formats_per_bucket = 1 }",
    "profile": "{ batch = 8 }",
    "baselines": '{ files = ["jpeg-75"], own_training = false }',
}

BUILDS = {
    "chain": {
        "training": '{ preset = "small-images", epochs = 12, epochs_transfer = 4, batch_size = 16, test_images = 60, '
        "augment = { horizontal_flip = 0.5 } }",
    },
    "hyper": {
        "search.hyper": '{ format = "1x1-b8-k2-q50", algorithm = { name = "asha", eta = 2 }, epochs = { min = 1, max = 4 }, '
        "budget = { trainings = 4 }, parallel = 1, "
        "parameters = { learning_rate = { log = [0.01, 0.2] }, batch_size = { choice = [8, 16] } } }",
    },
    "nets": {
        "search.nets": '{ format = "1x1-b8-k4-q50", algorithm = { name = "proxies", by = "synflow" }, epochs = 8, '
        'budget = { trainings = 2 }, candidates = 3, space = { names = ["resnet_like", "mobile_like"], stem = 4, '
        "stages = [1], widths = [4, 6], depths = [1], kernels = [3], expansions = [2] } }",
    },
    "embedding": {
        "method": '"embedding"',
        "embedding": "{ steps = 4, batch_size = 16, width = 2, code = 4, dimensions = 2, images = 32, probes = 8 }",
    },
    "sensitivity": {"method": '"sensitivity"', "sensitivity": "{ trainings = 4 }"},
    "script": {"dataset": '"grey"', "net": '{ name = "torchscript", script = "normed" }'},
    "boxes": {
        "dataset": '"scenes"',
        "space": '{ samplings = ["1x1"], blocks = [8], keeps = { list = [8] }, quants = [50] }',
        "net": '{ name = "faster_rcnn", proposals = 8, backbone = { name = "small_resnet", width = 2, blocks = [1] } }',
        "training": '{ input = "picture", optimizer = "adamw", epochs = 1, batch_size = 8 }',
        "buckets": "{ count = 1, sampled = 1, formats_per_bucket = 1 }",
    },
    # The link diverges, and is abandoned.
    "failed": {
        "training": '{ preset = "small-images", epochs = 3, epochs_transfer = 20, batch_size = 16, weight_decay = 0.9, '
        "learning_rate = 0.01, learning_rate_transfer = 99 }",
    },
    # The link is long enough to be stopped in the middle.
    "stopped": {
        "training": '{ preset = "small-images", epochs = 2, epochs_transfer = 60, batch_size = 16, learning_rate = 0.02, '
        'start = { weights = "added" } }',
    },
}

POOLS = f"""hours = 100

[[pool]]
name = "here"
min = 0
max = 2
threads = 1
idle_seconds = 60
hours = 10
worker = ["--base", "{BASE}"]
"""


def text(name: str, tables: dict[str, str]) -> str:
    fields = {"name": f'"{name}"', "base": f'"{BASE}"'} | USUAL | tables
    return "".join(f"{field} = {value}\n" for field, value in fields.items())


def write(folder: Path) -> None:
    (folder / "specs").mkdir()
    for name, tables in BUILDS.items():
        (folder / "specs" / f"{name}.toml").write_text(text(name, tables))
    (folder / "pools.toml").write_text(POOLS)
