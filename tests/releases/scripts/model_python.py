"""Probes like those of extra_python.py, for model.tar.gz."""

import json
from typing import Any

from extra_programs import files
from model_data import value_digest
from model_programs import CASCADE, PLACED
from programs import Programs


def loader(programs: Programs, base: str = "kept", name: str = "pets", **options: Any) -> Any:
    import imgcalc

    defaults = {"format": PLACED, "batch_size": 10, "ids": True, "threads": 1, "seed": 7}
    return imgcalc.Loader(programs.root / base, name, **defaults | options)


def contents(batches: Any) -> Any:
    """Ids, labels and names, and the mean and a sample of each of the first pictures."""
    rows = []
    pictures = []
    for batch, labels, ids in batches:
        rows.append((ids.tolist(), labels.tolist(), batches.file_names(ids)))
        pictures += [[one.mean().item(), one[1, 3, 5].item(), one[2, -1, -1].item()] for one in batch[:2]]
    return batches.images, batches.classes, value_digest(rows), pictures


def python_decodes_small_files_to_the_same_pictures(programs: Programs) -> Any:
    import imgcalc

    codebook = imgcalc.Codebook(str(programs.root / "model.codebook"))
    stored = [(programs.root / "small" / name).read_bytes() for name in files(programs, "small")]
    decoded = ((imgcalc.decode(codebook.expand(file))[0], codebook.decode_image(file)) for file in stored)
    return [[value_digest(array.tolist()) for array in pair] for pair in decoded]


def python_takes_the_steps_of_the_cascade(programs: Programs) -> Any:
    import imgcalc

    inputs = sorted(map(str, (programs.root / "wave-inputs").iterdir()))
    with programs.serving(f"imgcalc-host {CASCADE}") as host:
        return [(one.name, one.confidence) for one in imgcalc.Host(host.address).classify(inputs)]


def the_loader_reads_the_converted_base_by_the_name_of_its_build(programs: Programs) -> Any:
    return contents(loader(programs, "converted", "photos-model", format="photos-model"))


def the_loader_reads_each_version(programs: Programs) -> Any:
    saved = json.loads((programs.root / "loader-state.json").read_text())
    latest = loader(programs)
    return latest.version, contents(latest), contents(loader(programs, version=saved["version"]))


def the_loader_continues_on_the_version_of_its_state(programs: Programs) -> Any:
    saved = json.loads((programs.root / "loader-state.json").read_text())
    rest = []
    for rank in range(3):
        batches = loader(programs, shard=(rank, 3), batch_size=4, seed=0)
        batches.load_state_dict(saved["state"])
        rest += [number for _, _, ids in batches for number in ids.tolist()]
    return len(rest), len({*rest, *saved["seen"]}), value_digest(rest)


def the_loader_draws_the_same_weighted_subset(programs: Programs) -> Any:
    plain = loader(programs)
    choices = ({"weights": 1.0 + plain.labels}, {"indices": list(range(0, plain.images, 3))})
    return [value_digest([ids.tolist() for _, _, ids in loader(programs, **options)]) for options in choices]
