"""Access to the base of a dataset, which is a folder or a location in an object store."""

from __future__ import annotations

import os
import threading
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt

from ._imgcalc import DataError, folder_url, location

Bytes = npt.NDArray[np.uint8]


class StorageError(OSError):
    """A base cannot be reached or is not responding. The message names the base. Trying again may help."""


class Lock:
    """A lock that forked processes do not share: another thread may be holding it at the moment of the fork."""

    def __init__(self) -> None:
        self._of_process: dict[int, threading.Lock] = {}

    def __enter__(self) -> None:
        # `setdefault` is atomic, so all threads get the same lock.
        self._of_process.setdefault(os.getpid(), threading.Lock()).acquire()

    def __exit__(self, *_: object) -> None:
        self._of_process[os.getpid()].release()


class Base:
    """A location that stores objects under keys. It can be pickled, and used after a fork or by several threads."""

    def __init__(self, url: str) -> None:
        self.url = url
        #: Number of read requests so far, and the number of bytes they returned.
        self.requests = 0
        self.bytes_read = 0
        self._lock = Lock()

    def get(self, key: str) -> Bytes:
        """Reads a whole object."""
        return self._counted(self._get(_checked(key)))

    def get_range(self, key: str, start: int, end: int) -> Bytes:
        """Reads the bytes from `start` (inclusive) to `end` (exclusive). Raises an error if the object is shorter."""
        found = self._counted(self._get_range(_checked(key), start, end))
        if len(found) != end - start:
            raise DataError(f"{key} in {self.url} is truncated: it has fewer than {end} bytes")
        return found

    def list(self, folder: str) -> dict[str, int]:
        """Lists the keys in a folder with the lengths of their objects."""
        return self._list(_checked(folder.rstrip("/")))

    def _get(self, key: str) -> Bytes:
        raise NotImplementedError

    def _get_range(self, key: str, start: int, end: int) -> Bytes:
        raise NotImplementedError

    def _list(self, folder: str) -> dict[str, int]:
        raise NotImplementedError

    def _missing(self, key: str) -> DataError:
        return DataError(f"there is no {key} in {self.url}")

    def _counted(self, found: Bytes) -> Bytes:
        with self._lock:
            self.requests += 1
            self.bytes_read += len(found)
        return found

    def __reduce__(self) -> tuple[Any, ...]:
        return open_base, (self.url,)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.url!r})"


class Folder(Base):
    """A base in the file system."""

    def __init__(self, url: str, path: str) -> None:
        super().__init__(url)
        self._path = path
        if not os.path.isdir(path):
            raise StorageError(f"the base {url} cannot be opened: there is no folder {path}")

    def _get(self, key: str) -> Bytes:
        return self._read(key, 0, None)

    def _get_range(self, key: str, start: int, end: int) -> Bytes:
        return self._read(key, start, end)

    def _read(self, key: str, start: int, end: int | None) -> Bytes:
        # Open the file for each read. Forked processes would share an open file and its position.
        try:
            with open(os.path.join(self._path, key), "rb", buffering=0) as file:
                length = os.fstat(file.fileno()).st_size
                end = length if end is None else min(end, length)
                found = np.empty(max(end - start, 0), np.uint8)
                file.seek(start)
                filled = 0
                while filled < len(found):
                    more = file.readinto(found.data[filled:])
                    if not more:
                        break
                    filled += more
                return found[:filled]
        except FileNotFoundError:
            raise self._missing(key) from None
        except OSError as error:
            raise StorageError(f"cannot read {key} in {self.url}: {error}") from error

    def _list(self, folder: str) -> dict[str, int]:
        def failed(error: OSError) -> None:
            # A folder is created together with its first object.
            if not isinstance(error, FileNotFoundError):
                raise StorageError(f"cannot list {folder} in {self.url}: {error}") from error

        root, found = Path(self._path), {}
        for at, _, names in os.walk(root / folder, onerror=failed):
            for name in names:
                # Names of incomplete files contain a `#`, which never appears in a key.
                if "#" not in name:
                    path = Path(at, name)
                    found[path.relative_to(root).as_posix()] = path.stat().st_size
        return found


def open_base(base: str | os.PathLike[str] | Base) -> Base:
    """Opens a folder, given as a path or as `file:///folder`, or an `s3://`, `gs://` or `az://` URL.

    A string is parsed as the programs parse it: `~/` stands for the home folder, and `%20` in a URL for a space. A
    `pathlib.Path` is used as it is.

    Access to an object store is configured with the same environment variables as for workers.
    """
    if isinstance(base, Base):
        return base
    if isinstance(base, os.PathLike):
        base = folder_url(Path(base).absolute())
    home = os.path.expanduser("~")
    try:
        url, folder, is_store = location(base, os.getcwd(), home if os.path.isabs(home) else None)
    except ValueError as error:
        # The text is not echoed, because it may contain a password.
        raise StorageError(f"this is not a valid base location: {error}") from None
    if folder is not None:
        return Folder(url, os.fspath(folder))
    if is_store:
        from .store import Store

        return Store(url)
    raise StorageError(f"{url} exists only in the memory of one program; use a folder or an object store")


def _checked(key: str) -> str:
    """Returns the key, or raises an error if it points outside the base. Keys can come from untrusted manifests."""
    if any(part in ("", ".", "..") for part in key.split("/")) or "\\" in key or "\0" in key:
        raise DataError(f"{key!r} is not a key that a base allows")
    return key
