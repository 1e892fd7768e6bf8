"""Probes like those of extra_programs.py, for the Python package. It is imported late, since other checks run without it."""

import json
from typing import Any

from extra_programs import TABLE, digest, files
from programs import Programs


def loader(programs: Programs, **options: Any) -> Any:
    import imgcalc

    defaults = {"format": TABLE, "batch_size": 50, "ids": True, "threads": 1, "seed": 7}
    return imgcalc.Loader(programs.root / "copy", "many", **defaults | options)


def order(batches: Any) -> tuple[int, str]:
    ids = [batch[2].tolist() for batch in batches]
    return sum(map(len, ids)), digest(json.dumps(ids).encode())


def python_decodes_small_files_to_the_same_values(programs: Programs) -> Any:
    import imgcalc

    codebook = imgcalc.Codebook(str(programs.root / "photos.codebook"))
    stored = ((programs.root / "small" / name).read_bytes() for name in files(programs, "small"))
    return [imgcalc.decode(codebook.expand(file))[0].tolist() for file in stored]


def the_loader_keeps_ids_labels_and_names_of_appended_images(programs: Programs) -> Any:
    batches = loader(programs, shuffle=False)
    rows = [(ids.tolist(), labels.tolist(), batches.file_names(ids)) for _, labels, ids in batches]
    return batches.images, batches.classes, digest(json.dumps(rows).encode())


def the_loader_keeps_its_order(programs: Programs) -> Any:
    twice = loader(programs)
    shards = [order(loader(programs, shard=(rank, 3), drop_last=drop)) for rank in range(3) for drop in (False, True)]
    return order(twice), order(twice), order(loader(programs, window=2)), order(loader(programs, split="validation")), shards


def the_loader_continues_from_a_saved_state(programs: Programs) -> Any:
    saved = json.loads((programs.root / "loader-state.json").read_text())
    rest = []
    for rank in range(3):
        batches = loader(programs, shard=(rank, 3), batch_size=32, seed=0)
        batches.load_state_dict(saved["state"])
        rest += [number for _, _, ids in batches for number in ids.tolist()]
    return len(rest), len({*rest, *saved["seen"]}), digest(json.dumps(rest).encode())


def the_loader_keeps_its_pictures_and_augmentation(programs: Programs) -> Any:
    choices = ({}, {"crop": True, "flip": True, "size": 6}, {"augment": {"cutout": 0.5}})
    return [next(iter(loader(programs, **options)))[0][:6].double().round(decimals=4).tolist() for options in choices]
