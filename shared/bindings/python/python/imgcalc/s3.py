"""A base in an object store.

This uses boto3, because PyTorch's loaders fork, and a native client with its own threads does not survive a fork.
"""

from __future__ import annotations

import os
from typing import Any

import numpy as np

from . import settings
from .base import Base, Bytes, StorageError

#: Advice for each error code from a store.
_ADVICE = {
    "AccessDenied": "check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and the permissions they grant",
    "ExpiredToken": "get new credentials",
    "InvalidAccessKeyId": "the store does not know this key: check AWS_ACCESS_KEY_ID and AWS_ENDPOINT",
    "NoSuchBucket": "check the URL and AWS_ENDPOINT",
    "RequestTimeTooSkewed": "set this machine's clock, for example with NTP",
    "SignatureDoesNotMatch": "check AWS_SECRET_ACCESS_KEY",
}
#: How many times to request an object if the connection breaks in the middle of the response.
READS_MAX = 4


class Store(Base):
    """A base in an object store that speaks S3."""

    def __init__(self, url: str, place: str, prefix: str) -> None:
        super().__init__(url)
        self._place = place
        self._prefix = f"{prefix}/" if prefix else ""
        self._client: tuple[int, Any] | None = None
        self._connected()

    def _get(self, key: str) -> Bytes:
        return self._read(key, {})

    def _get_range(self, key: str, start: int, end: int) -> Bytes:
        if start == end:
            return np.empty(0, np.uint8)
        return self._read(key, {"Range": f"bytes={start}-{end - 1}"})

    def _read(self, key: str, more: dict[str, str]) -> Bytes:
        left = READS_MAX
        while True:
            body, left = None, left - 1
            try:
                body = self._connected().get_object(Bucket=self._place, Key=self._prefix + key, **more)["Body"]
                return np.frombuffer(body.read(), np.uint8)
            except Exception as error:
                if _answer(error).get("ResponseMetadata", {}).get("HTTPStatusCode") == 416:
                    # The range begins after the end of the object.
                    return np.empty(0, np.uint8)
                # botocore retries a request only if the response has not yet started.
                if body is None or left == 0:
                    raise self._failed(f"cannot read {key}", key, error) from error

    def _list(self, folder: str) -> dict[str, int]:
        found = {}
        try:
            pages = self._connected().get_paginator("list_objects_v2")
            for page in pages.paginate(Bucket=self._place, Prefix=f"{self._prefix}{folder}/"):
                for entry in page.get("Contents", []):
                    found[entry["Key"].removeprefix(self._prefix)] = entry["Size"]
        except Exception as error:
            raise self._failed(f"cannot list {folder}", None, error) from error
        return found

    def _failed(self, what: str, key: str | None, error: Exception) -> Exception:
        from botocore.exceptions import BotoCoreError, ClientError, HTTPClientError

        if isinstance(error, ClientError):
            code = error.response.get("Error", {}).get("Code")
            if key is not None and code in ("NoSuchKey", "404"):
                return self._missing(key)
        elif not isinstance(error, (BotoCoreError, HTTPClientError, OSError)):
            return error
        return StorageError(f"{what} in {self.url}: {error}{_advice(error)}")

    def _connected(self) -> Any:
        """Returns this process's client. A forked process must not share connections with its parent."""
        with self._lock:
            if self._client is None or self._client[0] != os.getpid():
                self._client = (os.getpid(), _client(self.url))
            return self._client[1]


def _client(url: str) -> Any:
    try:
        from botocore import UNSIGNED
        from botocore.config import Config
    except ImportError as error:
        raise StorageError(f"{url} needs boto3: pip install 'imgcalc[s3]'") from error
    try:
        session = settings.session()
        endpoint = settings.endpoint(session)
        return session.create_client(
            "s3",
            endpoint_url=endpoint,
            region_name=settings.region(session, endpoint),
            config=Config(
                signature_version=UNSIGNED if settings.flag("AWS_SKIP_SIGNATURE") else "s3v4",
                # Servers other than Amazon's usually do not have a host name for every bucket.
                s3={"addressing_style": "path" if endpoint else "auto"},
                retries={"mode": "standard", "max_attempts": 8},
                connect_timeout=5,
                read_timeout=60,
                max_pool_connections=32,
            ),
        )
    except Exception as error:
        raise StorageError(f"the base {url} cannot be opened: {error}") from error


def _answer(error: Exception) -> dict[str, Any]:
    """Returns the store's response, or an empty dictionary if the connection failed before one arrived."""
    return getattr(error, "response", None) or {}


def _advice(error: Exception) -> str:
    """Returns what to check or change, if the error suggests a remedy."""
    response = _answer(error)
    code = response.get("Error", {}).get("Code", "")
    headers = response.get("ResponseMetadata", {}).get("HTTPHeaders", {})
    region = headers.get("x-amz-bucket-region") or response.get("Error", {}).get("Region")
    if code in ("PermanentRedirect", "301", "AuthorizationHeaderMalformed", "IllegalLocationConstraintException"):
        return f"; set AWS_REGION={region}" if region else "; check AWS_REGION and AWS_ENDPOINT"
    return f"; {_ADVICE[code]}" if code in _ADVICE else ""
