"""Tests the parts of the package that use PyTorch, except the loaders."""

import numpy as np
import torch
from conftest import run_examples

import imgcalc


def test_tensors_give_the_same_pictures_as_arrays():
    planes = np.random.default_rng(1).integers(-99, 99, (5, 3, 8, 16)).astype(np.int16)
    pictures = imgcalc.Pictures("2x2-r-b8-k4-q20")
    found = pictures(torch.as_tensor(planes))
    assert found.dtype == torch.float32
    assert np.allclose(found.numpy(), pictures(planes), atol=1e-4)


def test_the_examples_in_the_readme_run(base):
    ds = imgcalc.Dataset(base, "small", format="1x1-b8-k5-q20")
    net = torch.nn.Flatten()
    names = run_examples(
        lambda example: "torch" in example or "Pictures" in example, ds=ds, imgcalc=imgcalc, torch=torch, net=net
    )
    assert names["logits"].dtype == torch.float32
