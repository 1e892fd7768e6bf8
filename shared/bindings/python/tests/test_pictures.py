"""Compares small pictures with block averages of the original pixels."""

import numpy as np
import pytest

import imgcalc


@pytest.mark.parametrize("text", ["1x1-b8-k4-q1", "1x1-b16-k4-q4", "1x1-b8-k15-q1"])
@pytest.mark.parametrize("channels", [1, 3])
def test_a_picture_shows_the_image(text, channels):
    rows, columns = np.mgrid[:64, :64]
    colours = [200 - rows - columns, 60 + rows, 30 + columns]
    pixels = np.stack(colours, axis=2).astype(np.uint8)
    image = pixels if channels == 3 else pixels[:, :, 0]
    planes = imgcalc.decode(imgcalc.encode(image, text)).planes
    found = imgcalc.Pictures(text, mean=[0.5] * 3, std=[0.25] * 3)(planes)
    assert found.shape == planes.shape and found.dtype == np.float32
    step = 64 // planes.shape[1]
    blocks = pixels[:, :, :channels].reshape(64 // step, step, 64 // step, step, channels)
    expected = (blocks.mean(axis=(1, 3)).transpose(2, 0, 1) / 255 - 0.5) / 0.25
    # One grey level is 0.016.
    assert np.abs(found - expected).max() < 0.06


def test_factors_by_channel_and_frequency_are_undone():
    image = np.random.default_rng(0).integers(0, 256, (28, 28, 3), np.uint8)
    text = "1x1-b14-square-k14-q1.2.3-g100"
    found = imgcalc.Pictures(text, mean=[0] * 3, std=[1 / 255] * 3)(imgcalc.decode(imgcalc.encode(image, text)).planes)
    assert np.abs(found - image.transpose(2, 0, 1)).mean() < 3
    assert str(imgcalc.Format("1x1-b8-k8.4.4-q50-z30").prefix(4)) == "1x1-b8-k4-q50-z30"
    with pytest.raises(imgcalc.DataError, match="do not make a picture"):
        imgcalc.Pictures("1x1-b8-lower-right-k4-q1")
