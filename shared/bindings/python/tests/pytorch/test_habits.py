"""What people do with a `DataLoader` works with `imgcalc.Loader`."""

import copy
import multiprocessing
import os
import pickle
import subprocess
import sys
from itertools import islice
from pathlib import Path

import numpy as np
import pytest
import torch
from test_loader import loader, order
from torchvision.transforms import v2


@pytest.mark.parametrize("crop", [28, (27, 25)])
def test_a_centre_crop_is_torchvisions(base, crop):
    whole, middle, compact = (loader(base, format="1x1-b8-k9-q1", center_crop=one) for one in (None, crop, crop))
    expected = v2.CenterCrop(crop)(next(iter(whole))[0])
    assert torch.allclose(next(iter(middle))[0], expected, atol=1e-4)
    assert torch.allclose(compact.pictures(next(compact.compact())), expected, atol=1e-3)


def test_a_transform_gets_valid_pixels_and_is_normalised_afterwards(base):
    def first(**options):
        return next(iter(loader(base, **options)))[0]

    assert torch.allclose(first(transform=v2.functional.invert, mean=0.5, std=0.5), 1 - first(dtype=torch.uint8) / 127.5, atol=1e-5)
    assert first(transform=v2.Compose([v2.RandAugment(), v2.Resize(9)])).shape == (64, 3, 9, 9)
    with pytest.raises(ValueError, match="leave Normalize"):
        first(transform=lambda image: image.float())


def test_subsets_and_weights_are_shared_out_and_resumed(base):
    few = [1949, 1500, 1024, 1500]
    assert sorted(order(loader(base, indices=few, window=1))) == sorted(few)
    assert order(loader(base, split="validation", indices=[3, 1])) == [1951, 1953]
    labels = loader(base).labels
    options = {"weights": np.where(labels, 9, 1) * (np.arange(1950) > 99), "window": 1}
    weighted = loader(base, **options)
    drawn = order(weighted)
    assert len(drawn) == len(weighted.dataset) == 1950 and min(drawn) > 99 and 0.87 < labels[drawn].mean() < 0.93
    assert sorted(order(weighted)) != sorted(drawn)
    assert [one for rank in range(3) for one in order(loader(base, **options, shard=(rank, 3)))] == drawn
    weighted.set_epoch(0)
    start = order(islice(weighted, 20))
    resumed = loader(base, **options)
    resumed.load_state_dict(weighted.state_dict())
    with pytest.warns(UserWarning, match="loaded position again"):
        next(iter(resumed))
    assert start + order(resumed) == drawn and resumed.waits["decoding"] > 0
    with pytest.raises(ValueError, match="other indices or weights"):
        loader(base).load_state_dict(weighted.state_dict())
    twice = next(iter(loader(base, indices=[5, 5], crop=True)))[0]
    assert not torch.equal(*twice)


@pytest.mark.parametrize("wrong", [{"indices": []}, {"indices": [1950]}, {"indices": [0.5]}, {"weights": [1]}, {"weights": [np.nan] * 1950}])
def test_wrong_choices_are_named(base, wrong):
    with pytest.raises(ValueError, match=next(iter(wrong))):
        loader(base, **wrong)


def test_looks_at_a_batch_never_cost_epochs_in_silence(base):
    batches = loader(base, indices=range(8), batch_size=4)
    looks = [next(iter(batches))[2].tolist() for _ in range(5)]
    with pytest.warns(UserWarning, match=r"used up 4 of the epochs; set_epoch\(0\)"):
        assert batches.epoch == 4
    with pytest.warns(UserWarning, match="used up 4"):
        batches.state_dict()
    for epoch, look in enumerate(looks):
        batches.set_epoch(epoch)
        assert order(islice(batches, 1)) == look and batches.epoch == epoch


def test_a_loader_travels_with_its_position(url):
    batches = loader(url)
    running = iter(batches)
    next(running)
    assert order(pickle.loads(pickle.dumps(batches))) == order(copy.deepcopy(batches)) == order(running)
    ours, theirs = multiprocessing.Pipe()
    multiprocessing.get_context("fork").Process(target=lambda: theirs.send(order(batches)), daemon=True).start()
    assert ours.poll(120) and ours.recv() == order(batches)
    real = copy.deepcopy(batches).dataloader()
    assert [order(real), order(real)] == [order(batches), order(batches)]


@pytest.mark.parametrize("framework", ["lightning", "accelerate"])
def test_two_processes_run_the_lines_of_the_guide(base, tmp_path, framework):
    # The processes are forks of torchrun, so that the libraries are imported only once.
    torchrun = ["-c", "import transformers.trainer, torch.distributed.run as run; run.main()", "--start-method=fork", "--run-path"]
    options = "--nproc-per-node=2 --local-addr=127.0.0.1 --rdzv-backend=c10d --rdzv-endpoint=127.0.0.1:0"
    program = [sys.executable, *(torchrun + options.split() if framework == "accelerate" else []), Path(__file__).with_name("frameworks.py")]
    environment = {**os.environ, "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1", "HF_HUB_OFFLINE": "1"}
    ended = subprocess.run([*program, base, framework], cwd=tmp_path, capture_output=True, text=True, env=environment, check=False)
    assert ended.returncode == 0, ended.stderr[-6000:]
