"""A base is found however its location is written. The rules themselves are tested in `shared/src/location.rs`."""

import os
import pickle
from pathlib import Path

import pytest

import imgcalc

NAMES = ["plain", "job #1", "50%20off", "a b?c=d", "C:", "~", "$HOME", "Bücher", "写真", os.fsdecode(b"caf\xe9"), "a\\b\n"]


@pytest.mark.parametrize("name", NAMES, ids=ascii)
def test_every_spelling_leads_to_the_same_folder(name, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    folder = tmp_path / name
    folder.mkdir()
    (folder / "key").write_text(name, errors="surrogateescape")
    found = imgcalc.open_base(folder)
    for base in (Path(name), f"./{name}/", f"~/{name}/", f"{folder}/", folder.as_uri(), found.url, found):
        again = imgcalc.open_base(base)
        assert again.url == found.url and bytes(again.get("key")) == os.fsencode(name), base
    monkeypatch.chdir("/")
    assert bytes(pickle.loads(pickle.dumps(found)).get("key")) == os.fsencode(name)


def test_invalid_bases_are_refused_without_repeating_a_password(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for text, help in {
        "": "write a path",
        "~bob/base": "write the whole path",
        "file:data": "file:///folder",
        "ftp://x/y": "ftp: is not supported",
        "az://place/x?sig=hush": "AZURE_",
        "s3://key:hush@place/x": "AWS_",
        "memory://": "only in the memory",
        "missing": "no folder",
    }.items():
        with pytest.raises(imgcalc.StorageError, match=help) as refusal:
            imgcalc.open_base(text)
        assert "hush" not in str(refusal.value)
