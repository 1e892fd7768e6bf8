"""A loader, its saved state and its fellow processes stay on their version of a dataset while others append."""

import json
import subprocess
from itertools import islice

import imgcalc
import numpy as np
import pytest
import torch.distributed as group
from conftest import prepared
from imgcalc import _ranks
from test_loader import FORMAT, loader, order, png


def add(base, verb, classes, count, *options):
    source = base.with_name(f"{verb}-{classes}-{count}")
    dice = np.random.default_rng([count, *classes.encode()])
    for number in range(count):
        file = source / classes[number % len(classes)] / f"{number}.png"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(png(dice.integers(0, 256, (8, 8), np.uint8)))
    command = [prepared("IMGCALC_TEST_PROGRAM"), "data", verb, source, "--base", base, "--name=small", "--json", *options]
    return json.loads(subprocess.run(command, check=True, capture_output=True).stdout)


@pytest.fixture
def growing(tmp_path):
    add(tmp_path / "base", "import", "ab", 100, "--size=8", "--columns", FORMAT)
    return tmp_path / "base"


def test_a_state_stays_on_its_version(growing):
    version = add(growing, "append", "ab", 10)["version"]
    first = loader(growing, batch_size=8)
    seen = order(islice(first, 3))
    middle = json.loads(json.dumps(first.state_dict()))
    part = add(growing, "append", "a", 1)["name"]
    assert len(imgcalc.Dataset(growing, part, format=FORMAT).arrays()[1]) == 1
    whole = order(loader(growing, version=version))
    assert len(whole) == 90
    # Release e82cca72 saved no version.
    for state in ({name: value for name, value in middle.items() if name != "dataset"}, middle):
        resumed = loader(growing)
        assert (resumed.version, resumed.images) == (version + 1, 91)
        resumed.load_state_dict(state)
        assert seen + order(resumed) == whole and resumed.version == version
    stays, moves = loader(growing), loader(growing, version="latest")
    with pytest.warns(UserWarning, match='version="latest"'):
        stays.load_state_dict(resumed.state_dict())
    moves.load_state_dict(resumed.state_dict())
    assert (stays.images, moves.images, moves.epoch) == (90, 91, 1)
    with pytest.raises(imgcalc.DataError, match="has no version 9"):
        loader(growing, version=9)


def test_a_process_that_starts_after_an_append_takes_the_version_of_the_first(growing, monkeypatch):
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    group.init_process_group("gloo", store=group.HashStore(), rank=0, world_size=1)
    try:
        early = loader(growing, shard=(0, 2))
        add(growing, "append", "ab", 10)
        # As in another process of the job.
        _ranks._asked.clear()
        late = loader(growing, shard=(1, 2))
        assert sorted(order(early) + order(late)) == list(range(80))
        assert loader(growing, shard=(1, 2)).images == 90
    finally:
        group.destroy_process_group()


def test_appends_of_one_class_are_mixed_and_resumed(growing):
    for name in "ab":
        add(growing, "append", name, 300)
    batches = list(loader(growing, window=1))
    assert all(0.25 < labels.float().mean() < 0.75 for _, labels, _ in batches)
    first, second = loader(growing, window=1), loader(growing)
    seen = order(islice(first, 4))
    second.load_state_dict(first.state_dict())
    assert seen + order(second) == order(batches)
    # A state of version 1 counts in windows of whole row groups.
    second.load_state_dict({**first.state_dict(), "version": 1, "left": [[0, 680]]})
    assert any(labels.all() for _, labels, _ in second)
