import pickle

import imgcalc
import numpy as np
import pytest

FORMAT = "1x1-b8-square-k6-q20-z30-tkiihhfgj.jijhefjk.7bcbijjk"


def test_a_small_file_has_the_values_of_a_self_contained_one_and_needs_its_codebook(tmp_path):
    images = list(np.random.default_rng(0).integers(0, 256, (9, 30, 50, 3), np.uint8))
    (tmp_path / "net.codebook").write_bytes(bytes(imgcalc.Codebook.fit(images[1:], FORMAT, size=(16, 24))))
    codebook = pickle.loads(pickle.dumps(imgcalc.Codebook(tmp_path / "net.codebook")))
    assert (str(codebook.format), codebook.size, codebook.channels) == (FORMAT, (16, 24), 3)
    small, whole = codebook.encode(images[0]), imgcalc.encode(images[0], FORMAT, size=(16, 24))
    assert codebook.expand(small) == codebook.expand(whole) == whole
    assert len(small) < len(whole) - 80
    with pytest.raises(imgcalc.DataError, match="another codebook"):
        imgcalc.Codebook.fit(images[2:], FORMAT, size=(16, 24)).expand(small)
    with pytest.raises(imgcalc.DataError, match="only with the codebook"):
        imgcalc.decode(small)
    with pytest.raises(imgcalc.DataError, match="the codebook cannot be read"):
        imgcalc.Codebook(whole)


def test_small_files_with_contexts_and_positions_give_their_pixels():
    placed = FORMAT + "-p88888.84448.84048.84448.88888"
    images = list(np.random.default_rng(0).integers(0, 256, (100, 96, 96, 3), np.uint8))
    codebook = imgcalc.Codebook.fit(images[1:], placed, size=(96, 96))
    small = codebook.encode(images[0])
    assert codebook.expand(small) == imgcalc.encode(images[0], placed)
    assert np.mean(codebook.decode_image(small) != imgcalc.decode_image(codebook.expand(small))) < 1e-3
