"""Tests PyTorch's loaders with forked and spawned workers: they must return the same values."""

import multiprocessing
import os
import pickle
import subprocess
import sys
from collections import Counter
from itertools import pairwise
from pathlib import Path

import pytest
import torch
from torch.utils.data import DataLoader

import imgcalc

FORMAT = "1x1-b8-k5-q20"
# Newer versions of Python warn about forking a process in which torch threads are running.
pytestmark = pytest.mark.filterwarnings("ignore")
# Its workers get their dataset by pickling, as spawned ones do, but need not import PyTorch again.
multiprocessing.set_forkserver_preload(["torch"])


@pytest.fixture(scope="module")
def ds(base):
    return imgcalc.Dataset(base, "small", format=FORMAT)


def pairs(planes, labels):
    return [(image.numpy().tobytes(), int(label)) for image, label in zip(planes, labels)]


def loaded(loader):
    return [pair for planes, labels in loader for pair in pairs(planes, labels)]


@pytest.fixture(scope="module")
def expected(ds):
    planes, labels = ds.arrays()
    return [(image.tobytes(), int(label)) for image, label in zip(planes, labels)]


@pytest.mark.parametrize("workers, start", [(0, None), (2, "fork"), (2, "spawn")])
def test_a_map_style_dataset_loads_in_order(ds, expected, workers, start):
    loader = list(DataLoader(ds.torch(), batch_size=100, num_workers=workers, multiprocessing_context=start))
    planes, labels = loader[0]
    assert (planes.dtype, planes.shape, labels.dtype) == (torch.int16, (100, *ds.shape), torch.int64)
    assert loaded(loader) == expected


@pytest.mark.parametrize("workers, start", [(0, None), (2, "fork"), (2, "forkserver"), (5, "fork")])
@pytest.mark.parametrize("shuffle", [False, True])
def test_a_stream_yields_each_image_once_with_any_number_of_workers(ds, expected, workers, start, shuffle):
    stream = ds.torch(iterable=True, shuffle=shuffle, batch_size=64)
    loader = DataLoader(stream, batch_size=None, num_workers=workers, multiprocessing_context=start)
    assert Counter(loaded(loader)) == Counter(expected)
    one_by_one = DataLoader(ds.torch(iterable=True, shuffle=shuffle), batch_size=64, num_workers=workers)
    assert Counter(loaded(one_by_one)) == Counter(expected)
    if workers == 0:
        assert (loaded(loader) == expected) == (not shuffle)


@pytest.mark.parametrize("start", ["fork", "forkserver"])
def test_workers_can_read_from_an_object_store(url, expected, start):
    stored = imgcalc.Dataset(url, "small", format=FORMAT)
    stored[0]
    stream = stored.torch(iterable=True, batch_size=64)
    loader = DataLoader(stream, batch_size=None, num_workers=2, multiprocessing_context=start)
    assert Counter(loaded(loader)) == Counter(expected)


def test_the_order_depends_on_seed_and_epoch(ds, expected):
    def order(seed, epoch, workers=0, buffer=4):
        stream = ds.torch(iterable=True, shuffle=True, seed=seed, batch_size=64, buffer=buffer)
        stream.set_epoch(epoch)
        return loaded(DataLoader(stream, batch_size=None, num_workers=workers))

    assert order(1, 0) == order(1, 0) and order(1, 0, workers=2) == order(1, 0, workers=2)
    orders = [tuple(order(seed, epoch)) for seed in (1, 2, -3, 2**70) for epoch in (0, 1)]
    assert len(set(orders)) == len(orders)
    # Images from two row groups are mixed, unless the buffer holds only one row group.
    places = {pair: place for place, pair in enumerate(expected)}
    assert len(places) == len(expected), "all images must be different"

    def changes(pairs):
        groups = [places[pair] // 1024 for pair in pairs]
        return sum(one != other for one, other in pairwise(groups))

    assert changes(order(1, 0)) > 300 and changes(order(1, 0, buffer=1)) == 1


@pytest.mark.parametrize("images, batch_size", [(1025, 32), (1024, 32), (3, 2), (65, 1), (1025, 2048)])
def test_a_batch_has_one_image_only_if_that_was_requested(base, images, batch_size):
    few = imgcalc.Dataset(base, "small", format=FORMAT, images=images)
    sizes = []
    for workers in (0, 2, 5):
        stream = few.torch(iterable=True, batch_size=batch_size)
        loader = DataLoader(stream, batch_size=None, num_workers=workers)
        assert (len(loader), len(stream)) == (len(list(loader)),) * 2
        sizes.append(sorted(len(labels) for _, labels in loader))
    assert sizes[0] == sizes[1] == sizes[2] and sum(sizes[0]) == images
    assert sizes[0][0] >= min(batch_size, 2) and sizes[0][-1] <= max(batch_size, 3)


@pytest.mark.parametrize("workers", [0, 3])
def test_drop_last_keeps_only_full_batches_and_leaves_out_different_images_in_each_epoch(ds, expected, workers):
    for count in (1, 3):
        left_out = []
        for epoch in range(2):
            found = Counter()
            for index in range(count):
                stream = ds.torch(
                    iterable=True, shuffle=True, seed=1, batch_size=64, drop_last=True, shard=(index, count)
                )
                stream.set_epoch(epoch)
                batches = [pairs(*batch) for batch in DataLoader(stream, batch_size=None, num_workers=workers)]
                # Distributed training waits until every machine has taken the same number of steps.
                assert [len(batch) for batch in batches] == [64] * (len(expected) // count // 64)
                assert len(stream) == len(batches)
                found.update(pair for batch in batches for pair in batch)
            assert found.total() == len(found)
            left_out.append(Counter(expected) - found)
        assert left_out[0] and left_out[0] != left_out[1]


def test_shards_have_the_same_number_of_batches(base):
    for images in range(64 * 3 - 2, 64 * 3 + 4):
        few = imgcalc.Dataset(base, "small", format=FORMAT, images=images)
        for count in (2, 3):
            shards = [few.torch(iterable=True, batch_size=32, shard=(index, count)) for index in range(count)]
            sizes = [[len(labels) for _, labels in shard] for shard in shards]
            assert len({len(each) for each in sizes}) == 1 and sum(map(sum, sizes)) == images
            assert min(map(min, sizes)) >= 2 and max(map(max, sizes)) <= 32


@pytest.mark.parametrize("start", ["fork", "forkserver"])
def test_persistent_workers_shuffle_again_in_each_epoch_without_a_seed(ds, expected, start):
    stream = ds.torch(iterable=True, shuffle=True, batch_size=64)
    loader = DataLoader(stream, batch_size=None, num_workers=2, persistent_workers=True, multiprocessing_context=start)
    first, second = loaded(loader), loaded(loader)
    assert first != second and Counter(first) == Counter(second) == Counter(expected)


def test_a_copied_stream_still_reaches_its_workers(ds):
    stream = pickle.loads(pickle.dumps(ds.torch(iterable=True, shuffle=True, seed=5, batch_size=64)))
    loader = DataLoader(stream, batch_size=None, num_workers=1, persistent_workers=True)
    first = loaded(loader)
    stream.set_epoch(1)
    assert loaded(loader) != first


def test_one_worker_warns_if_shuffled_images_do_not_fit_into_the_cache(base, capfd):
    tight = imgcalc.Dataset(base, "small", format=FORMAT, cache_bytes=0)
    # Only spawned workers have Python's default warning filters.
    loader = DataLoader(tight.torch(), batch_size=8, shuffle=True, num_workers=2, multiprocessing_context="spawn")
    for _ in range(2):
        for _ in zip(range(30), loader):
            pass
    assert capfd.readouterr().err.count("cache_bytes=0 is too small") == 1


def test_persistent_workers_use_the_new_epoch(ds):
    for start in ("fork", "forkserver"):
        stream = ds.torch(iterable=True, shuffle=True, seed=5, batch_size=64)
        loader = DataLoader(
            stream, batch_size=None, num_workers=2, persistent_workers=True, multiprocessing_context=start
        )
        first = loaded(loader)
        assert loaded(loader) == first
        stream.set_epoch(1)
        assert loaded(loader) != first


def test_without_a_seed_torchs_generator_determines_a_new_order_for_each_epoch(ds):
    for workers in (0, 2):
        loader = DataLoader(ds.torch(iterable=True, shuffle=True, batch_size=64), batch_size=None, num_workers=workers)
        torch.manual_seed(3)
        first, second = loaded(loader), loaded(loader)
        assert first != second
        torch.manual_seed(3)
        assert (loaded(loader), loaded(loader)) == (first, second)


def test_shards_divide_the_split(ds, expected):
    found = []
    for index in range(2):
        stream = ds.torch(iterable=True, shuffle=True, seed=1, shard=(index, 2))
        found.append(Counter(loaded(DataLoader(stream, batch_size=64))))
    assert found[0] and found[1] and found[0] + found[1] == Counter(expected)


def test_each_row_group_is_read_once(base, ds):
    own = imgcalc.Dataset(base, "small", format=FORMAT)
    stream = own.torch(iterable=True, shuffle=True, batch_size=64)
    list(stream)
    before = own.base.requests
    list(stream)
    assert own.base.requests - before == own.row_group_count


def test_a_transform_gets_tensors(ds):
    halved = ds.torch(transform=lambda planes: planes.float() / 2)
    assert torch.equal(halved[3][0], torch.from_numpy(ds[3][0]).float() / 2)
    batches = list(ds.torch(iterable=True, batch_size=500, transform=lambda planes: planes[:, :1]))
    assert batches[0][0].shape == (500, 1, *ds.shape[1:]) and len(batches[-1][1]) == len(ds) % 500


def test_a_loader_reports_damaged_columns(damaged):
    file = sorted((damaged / "columns").rglob("rg-00001"))[0]
    file.write_bytes(file.read_bytes()[:3000] + bytes(100) + file.read_bytes()[3100:])
    ds = imgcalc.Dataset(damaged, "small", format=FORMAT)
    loader = DataLoader(ds.torch(iterable=True, batch_size=64), batch_size=None, num_workers=1)
    with pytest.raises(imgcalc.DataError, match="rg-00001.*damaged"):
        list(loader)


def test_invalid_combinations_of_arguments_are_rejected(ds):
    for wrong in (
        {"shuffle": True},
        {"batch_size": 4},
        {"drop_last": True},
        {"iterable": True, "drop_last": True},
        {"iterable": True, "drop_last": True, "batch_size": 10**6},
        {"iterable": True, "shard": (0, 10**6)},
        {"iterable": True, "buffer": 0},
        {"iterable": True, "shard": (2, 2)},
    ):
        with pytest.raises(ValueError):
            ds.torch(**wrong)
    with pytest.raises(ValueError, match="the same seed"):
        ds.torch(iterable=True, shuffle=True, shard=(0, 2))


def test_the_example_trains(base):
    example = Path(__file__).parents[2] / "examples" / "train.py"
    program = [sys.executable, str(example), f"file://{base}", FORMAT, "small"]
    said = subprocess.run(program, capture_output=True, text=True, env={**os.environ, "OMP_NUM_THREADS": "1"})
    assert said.returncode == 0, said.stderr
    recognised = float(said.stdout.split()[1].rstrip("%"))
    assert recognised > 90, said.stdout
