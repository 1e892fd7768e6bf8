"""A base in an object store, which is read with the same client as in the programs."""

from __future__ import annotations

import importlib.util
import os
import shlex
import sys
from pathlib import Path

from . import _imgcalc
from .base import Base, Bytes


class Store(Base):
    """A base in S3, Google Cloud Storage or Azure Blob Storage."""

    def __init__(self, url: str) -> None:
        super().__init__(url)
        self._connection = (os.getpid(), _imgcalc.Store(url, _exporter()))

    def _get(self, key: str) -> Bytes:
        return self._connected().get(key)

    def _get_range(self, key: str, start: int, end: int) -> Bytes:
        return self._connected().get_range(key, start, end)

    def _list(self, folder: str) -> dict[str, int]:
        return self._connected().list(folder)

    def _connected(self) -> _imgcalc.Store:
        """Returns this process's connection. PyTorch's loaders fork, and a connection does not survive that."""
        with self._lock:
            if self._connection[0] != os.getpid():
                self._connection = (os.getpid(), _imgcalc.Store(self.url, _exporter()))
            return self._connection[1]


def digest_of(base: Base, name: str) -> str:
    """Looks up appended or replaced images, whose names follow from the records of datasets."""
    return _imgcalc.Store(base.url, _exporter()).digest_of(name)


def _exporter() -> str | None:
    """Returns a command that does the work of the `aws` program with botocore, if that is installed."""
    if not sys.executable or importlib.util.find_spec("botocore") is None:
        return None
    return "exec " + shlex.join([sys.executable, str(Path(__file__).with_name("_aws_credentials.py"))])
