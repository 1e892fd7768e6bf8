"""Compares single images with SciPy's DCT and with columns, and tests damaged files."""

import random
import subprocess

import numpy as np
import pytest
import reference
from conftest import prepared

import imgcalc


def pictures():
    dice = np.random.default_rng(4)
    for height, width, channels in [(32, 32, 3), (40, 24, 3), (33, 17, 3), (1, 1, 3), (16, 64, 1), (7, 9, 1)]:
        ramp = np.add.outer(np.arange(height) * 3, np.arange(width) * 5)[:, :, None] + np.arange(channels) * 40
        yield ((ramp + dice.integers(0, 64, (height, width, channels))) % 256).astype(np.uint8)


@pytest.mark.parametrize(
    "text", ["1x1-b8-k15-q1", "1x1-b8-k4-q20", "2x2-r-b8-k8-q3", "2x2-c-b16-k5-q1", "4x4-b16-k20-q50"]
)
def test_planes_match_scipys_dct_of_the_padded_image(text):
    format = imgcalc.Format(text)
    rows, columns = reference.STEPS[format.sampling]
    for pixels in pictures():
        image = pixels if pixels.shape[2] == 3 else pixels[:, :, 0]
        found = imgcalc.decode(imgcalc.encode(image, format=text))
        whole = reference.padded(pixels, format.block * rows, format.block * columns)
        expected = reference.coefficients(whole[None], format.sampling, format.block)
        assert found.planes.dtype == np.int16
        assert np.array_equal(found.planes, reference.planes(expected, format.keep, format.quant)[0])
        assert (found.format, found.size) == (format, pixels.shape[:2])
        assert found.planes.shape == format.shape(*whole.shape)


def test_files_written_by_the_program_match_scipys_dct(encoded):
    pairs, text = encoded
    format = imgcalc.Format(text)
    for pixels, data in pairs:
        expected = reference.coefficients(pixels[None], format.sampling, format.block)
        planes, found_format, size = imgcalc.decode(data)
        assert np.array_equal(planes, reference.planes(expected, format.keep, format.quant)[0])
        assert (found_format, size) == (format, pixels.shape[:2])
        assert imgcalc.encode(pixels, format) == data


def test_an_image_with_all_coefficients_is_almost_unchanged():
    for pixels in pictures():
        image = pixels if pixels.shape[2] == 3 else pixels[:, :, 0]
        back = imgcalc.decode_image(imgcalc.encode(image, "1x1-b8-k15-q1"))
        assert back.dtype == np.uint8 and back.shape == image.shape
        assert np.abs(back.astype(int) - image).max() <= 4
        # The memory layout of the pixels must not matter.
        assert imgcalc.encode(np.asfortranarray(image), "1x1-b8-k3-q1") == imgcalc.encode(image, "1x1-b8-k3-q1")


def test_any_object_with_the_buffer_protocol_is_accepted():
    data = imgcalc.encode(np.zeros((8, 8), np.uint8), "1x1-b8-k3-q1")
    for buffer in (bytearray(data), memoryview(data), np.frombuffer(data, np.uint8)):
        assert np.array_equal(imgcalc.decode(buffer).planes, imgcalc.decode(data).planes)


def test_invalid_images_and_files_are_rejected():
    for wrong in (np.zeros((8, 8)), np.zeros(8, np.uint8), np.zeros((1, 8, 8, 3), np.uint8)):
        with pytest.raises(TypeError, match="an image"):
            imgcalc.encode(wrong, "1x1-b8-k3-q1")
    for shape in [(0, 8, 3), (8, 8, 2), (8, 8, 70_000), (5000, 8, 3)]:
        with pytest.raises(imgcalc.DataError):
            imgcalc.encode(np.zeros(shape, np.uint8), "1x1-b8-k3-q1")
    for data in (b"", b"x", b"\x89PNG\r\n\x1a\n" + b"\0" * 100):
        for decode in (imgcalc.decode, imgcalc.decode_image):
            with pytest.raises(imgcalc.DataError, match="imgcalc-image"):
                decode(data)
    with pytest.raises(TypeError):
        imgcalc.decode("text")


def test_damaged_files_always_raise_a_data_error(encoded):
    dice = random.Random(7)
    data = encoded[0][0][1]
    for _ in range(3000):
        broken = bytearray(data)
        for _ in range(dice.randint(1, 4)):
            broken[dice.randrange(len(broken))] = dice.randrange(256)
        broken = bytes(broken[: dice.choice([len(broken), dice.randrange(len(broken))])])
        if broken != data:
            for decode in (imgcalc.decode, imgcalc.decode_image):
                with pytest.raises(imgcalc.DataError):
                    decode(broken)


def test_a_thousand_images_of_odd_sizes_give_the_same_values_as_their_columns(tmp_path):
    from PIL import Image

    def run(*arguments):
        subprocess.run([prepared("IMGCALC_TEST_PROGRAM"), *arguments, "--size", "48x80"], cwd=tmp_path, check=True)

    dice = np.random.default_rng(5)
    format, size = "1x1-b16-k7-q20", (48, 80)
    images = {}
    for number in range(1000):
        shape = (*dice.integers(1, 90, 2), 3)[: dice.integers(2, 4)]
        # Noise on a ramp, so that neither scaling nor rounding is trivial.
        ramp = np.arange(np.prod(shape)).reshape(shape) * dice.uniform(0, 0.1)
        pixels = ((ramp + dice.integers(0, 120, shape)) % 256).astype(np.uint8)
        file = tmp_path / "images" / "ab"[number % 2] / f"{number}.{'png' if number % 5 else 'jpg'}"
        file.parent.mkdir(parents=True, exist_ok=True)
        # Cameras store the orientation instead of rotating the photo.
        exif = Image.Exif()
        exif[0x0112] = 1 if number % 5 else int(dice.integers(1, 9))
        Image.fromarray(pixels).save(file, exif=exif)
        images[file.stem] = pixels if number % 5 > 1 else file

    run("data", "import", "images", "--base", "base", "--name", "odd", "--split", "90/10", "--columns", format)
    splits = [imgcalc.Dataset(tmp_path / "base", format=format, split=split) for split in ("train", "validation")]
    # An import shuffles the images.
    columns = sorted((planes.tobytes(), label) for split in splits for planes, label in split)
    encoded = {name: imgcalc.encode(image, format, size=size, channels=3) for name, image in images.items()}
    assert sorted((imgcalc.decode(file).planes.tobytes(), int(name) % 2) for name, file in encoded.items()) == columns

    run("encode", "images", "--format", format, "--out", "ic")
    found = {file.stem: file.read_bytes() for file in (tmp_path / "ic").rglob("*.ic")}
    assert found == {name: imgcalc.encode(image, format, size=size) for name, image in images.items()}
