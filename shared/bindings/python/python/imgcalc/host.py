"""Classifies images with a net that `imgcalc-host` serves. The client needs only the standard library and NumPy."""

import asyncio
import collections.abc
import concurrent.futures
import functools
import http.client
import itertools
import json
import os
import random
import secrets
import ssl
import struct
import threading
import time
import urllib.parse
from typing import Any, NamedTuple

import numpy as np

from . import _imgcalc
from .image import as_pixels, load

__all__ = ["Classified", "Detected", "Host", "HostError", "Labelled"]

# Maximum number of images and bytes per request. The host's own limits are four times as high.
_BATCH, _BATCH_BYTES = 64, 64 << 20
# Students are so fast that the number of requests counts.
_BATCH_STUDENTS = 256
# Compressing what students get takes about as long as they do, and gains nothing on the way to these.
_LOCAL = ("127.0.0.1", "::1", "localhost")
# Status that the host returns when it no longer has the data that was sent earlier.
_FORGOTTEN = 410
# Status that the host returns when it cannot answer within the request's timeout.
_LATE = 504
# Statuses with which the host refuses requests while it is busy.
_BUSY = (429, 503)
_PAUSE_FIRST, _PAUSE_MAX = 0.05, 2.0
# Seconds that a refusal may take to arrive.
_MARGIN = 1.0
# The same for a request whose answer the client can do without. A socket with a timeout of 0 would not wait at all.
_MARGIN_OPTIONAL = 0.001
_SENDERS_MAX = 64
_PATHS = (str, os.PathLike)
_Values = np.ndarray | _imgcalc.Stepwise


class HostError(RuntimeError):
    """The host refused a request, or is not responding."""


class _Refused(HostError):
    """The request does not match the net."""


class _Forgotten(HostError):
    """The host no longer has the data that was sent earlier."""


class _Late(HostError):
    """The host did not answer in time."""


class Classified(NamedTuple):
    """The most probable class of an image."""

    name: str
    #: 0 to 1.
    confidence: float
    #: Whether this is the answer of a first net that was unsure, because there was no time left to ask the last net.
    provisional: bool = False


class Labelled(NamedTuple):
    """The labels of an image that reach the model's threshold."""

    #: The probability of each, by its name.
    labels: dict[str, float]
    #: As in :class:`Classified`.
    provisional: bool = False


class Detected(NamedTuple):
    """An object in an image."""

    name: str
    #: 0 to 1.
    confidence: float
    #: The left, top, right and bottom edge, as shares of the width and height.
    box: tuple[float, ...]
    #: Booleans that are stretched over the box, if the net finds masks.
    mask: np.ndarray | None


class Host:
    """A connection to `imgcalc-host`. Several threads can use it concurrently.

    `address` is "host:port" or "https://host:port". `model` is the name of a net, by default the only one that the host
    serves. `token` is one of the host's tokens, and `ca` is the certificate file of the CA that signed the host's
    certificate. Requests that get lost, or that the host is too busy for, are retried for up to `patience` seconds.
    With `prefetch`, the next frequencies of all images are sent while a step runs, which saves a round trip and costs bytes.
    """

    def __init__(
        self,
        address: str = "127.0.0.1:8000",
        model: str | None = None,
        *,
        token: str | None = None,
        ca: str | os.PathLike | None = None,
        patience: float = 30.0,
        prefetch: bool = False,
    ):
        parts = urllib.parse.urlsplit(address if "://" in address else f"http://{address}")
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError(f"address = {address!r}: must be host:port, or https://host:port")
        self._place = (parts.hostname, parts.port)
        self._tls = ssl.create_default_context(cafile=ca) if parts.scheme == "https" else None
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}
        self._patience = patience
        self._prefetch = prefetch
        self._open = threading.local()
        if model is None:
            names = [found["name"] for found in self._ask("POST", "/v2/repository/index")]
            if len(names) != 1:
                raise HostError(f"{address} serves {', '.join(names)}; choose one as `model`")
            model = names[0]
        self._load(model)

    def classify(self, images: collections.abc.Iterable, *, timeout: float | None = None) -> list[Classified]:
        """Returns the class of each image, in order.

        An image is a path, the contents of an image file as `bytes`, or pixels: uint8, rows x columns x 3 (RGB) or rows x
        columns (grey). Images are encoded locally in the net's format, in batches, so that little data is sent; `.ic` files
        are sent as they are. If the net was deployed with `--incremental`, the high frequencies are sent only for images
        for which the first answer is uncertain. The students of a package from `--faster` get only their frequencies, of
        `.ic` files too, and its model gets the remaining images as they are.

        `timeout` is the time limit for the whole call, in seconds. If only later steps of an incremental net do not
        fit into it, the latest answers are returned and marked as `provisional`. Otherwise, :class:`HostError` is raised
        if the host cannot answer in time. Raises :class:`DataError` if a file cannot be decoded.
        """
        return self._predict(images, timeout, "classify")

    def label(self, images: collections.abc.Iterable, *, timeout: float | None = None) -> list[Labelled]:
        """Like `classify`, for a model that gives each image any number of labels."""
        return self._predict(images, timeout, "label")

    def detect(self, images: collections.abc.Iterable, *, timeout: float | None = None) -> list[list[Detected]]:
        """Like `classify`, for a detector. Returns the objects in each image, the most confident first."""
        return self._predict(images, timeout, "detect")

    def _predict(self, images: collections.abc.Iterable, timeout: float | None, method: str) -> list:
        if self.package.get("model", {}).get("kind") == "embedder":
            raise HostError(f"{self.package['name']} gives vectors; post a file to {_path(self.package['name'])}/classify")
        finds = "labels" if _has_labels(self.package) else self.package.get("variant", {}).get("finds", "classes")
        needed = {"classes": "classify", "labels": "label"}.get(finds, "detect")
        if method != needed:
            raise HostError(f"{self.package['name']} finds {finds}; use `{needed}`")
        end = None if timeout is None else time.monotonic() + timeout
        images = [os.fsdecode(image) if isinstance(image, _PATHS) else load(image) for image in images]
        before = self._steps
        # For students, it is the client that checks the format of an `.ic` file.
        refusals = (_Refused, _imgcalc.DataError) if "students" in self.package else _Refused
        try:
            return self._classify(images, end)
        except refusals:
            # The package may have been replaced by one with a different format.
            self._load(self.package["name"])
            if self._steps == before:
                raise
            return self._classify(images, end)

    async def classify_async(self, images: collections.abc.Iterable, *, timeout: float | None = None) -> list[Classified]:
        """Like `classify`, for programs that use asyncio."""
        return await asyncio.to_thread(self.classify, images, timeout=timeout)

    def _load(self, model: str) -> None:
        package = self._ask("GET", _path(model))["package"]
        # A detector's students run in the host, on whole files.
        early = [] if _finds_objects(package) else package.get("students", {}).get("keeps", [])
        keeps = sorted({*early, _imgcalc.Format(package["format"]).keep})
        first = package.get("first")
        while first and first["keep"] < keeps[0]:
            try:
                earlier = self._ask("GET", _path(first["model"]))["package"]
            except _Refused:
                # A host may serve only the later steps.
                break
            keeps.insert(0, first["keep"])
            first = earlier.get("first")
        # One value, because another thread may be reading it.
        self._steps = (package, [range(start, stop) for start, stop in zip([0, *keeps], keeps, strict=False)])
        #: What the net needs and how good it is: `format`, `size`, `channels`, `classes`, `accuracy` and more.
        self.package: dict[str, Any] = package

    def _classify(self, images: list, end: float | None) -> list[Classified]:
        package, steps = self._steps
        found: dict[int, Classified] = {}
        if "students" in package:
            batches = _for_students(package, images)
        else:
            images = [load(image) for image in images]
            as_is = package.get("variant", {}).get("input") == "pixels"
            files = [at for at, image in enumerate(images) if isinstance(image, bytes) and (as_is or _imgcalc.is_encoded(image))]
            for batch in _batches(files, lambda at: len(images[at])):
                found |= zip(batch, _answers(self._infer([images[at] for at in batch], end, {}), package), strict=True)
            batches = _transformed(package, images, [at for at in range(len(images)) if at not in found])

        walks = (self._walk(package, steps, *batch, end) for batch in batches)
        while walks:
            begun = []
            for walk in walks:
                for answers in walk:
                    found |= answers
                    # With a timeout, every image gets an answer before any time is spent on improving one. Without one,
                    # waiting would only let the host forget what it has received.
                    if end is not None:
                        begun.append(walk)
                        break
            walks = begun
        return [found[at] for at in range(len(images))]

    def _walk(
        self, package: dict, steps: list[range], batch: list[int], values: _Values, parameters: dict, end: float | None
    ) -> collections.abc.Iterator[dict[int, Any]]:
        """Takes some images through the steps, and yields the answers of each."""
        ids = [{"imgcalc_step": secrets.token_hex(16)} if self._prefetch else {} for _ in steps[1:]] + [{}]
        ahead = None
        for nth, step in enumerate(steps):
            sent, ahead = ahead, None
            if nth and end is not None and time.monotonic() >= end and not (sent and sent.done()):
                return
            if ids[nth]:
                after = {"imgcalc_after": ids[nth]["imgcalc_step"], **ids[nth + 1]}
                ahead = _senders(os.getpid()).submit(self._send, package, values, steps[nth + 1], end, after, _MARGIN_OPTIONAL)
            margin = _MARGIN_OPTIONAL if nth else _MARGIN
            try:
                try:
                    answer = sent.result() if sent else self._send(package, values, step, end, parameters | ids[nth], margin)
                except _Forgotten:
                    # The same step again gives the same answers. If the first one is missing, the last net answers.
                    answer = self._send(package, values, range(step.stop if nth else steps[-1].stop), end, ids[nth], margin)
            except _Late:
                if nth == 0 or end is None:
                    raise
                return
            answers = dict(zip(batch, _answers(answer, package), strict=True))
            left = [at for at, sure in enumerate(_output(answer, "sure")) if not sure]
            batch = [batch[at] for at in left]
            yield answers | {at: answers[at]._replace(provisional=True) for at in batch}
            if not left:
                return
            values = values[left]
            parameters = {"doubts": answer["parameters"]["doubts"]}
        raise _Refused("the host expects more frequencies than its package had when this client connected")

    def _send(self, package: dict, values: _Values, diagonals: range, end: float | None, parameters: dict, margin: float) -> dict:
        """Sends some anti-diagonals of a batch."""
        if isinstance(values, _imgcalc.Stepwise):
            is_last = diagonals.stop == _imgcalc.Format(package["format"]).keep
            files = values.files() if is_last else [values.batch(diagonals.start, diagonals.stop, self._place[0] not in _LOCAL)]
            outputs = ("labels", "probabilities", "sure") if _has_labels(package) else ("class", "confidence", "sure")
            return self._infer(files, end, parameters, margin, () if _finds_objects(package) else outputs)
        part = _imgcalc.Format(package["format"]).prefix(diagonals.stop)
        return self._infer([_imgcalc.encode_batch(values, part, *_shape(package), diagonals.start)], end, parameters, margin)

    def _infer(self, files: list[bytes], end: float | None, given: dict, margin: float = _MARGIN, outputs: tuple = ()) -> dict:
        # Triton's extension for binary data: the files follow the JSON, each preceded by its length.
        data = b"".join(part for file in files for part in (struct.pack("<I", len(file)), file))
        tensor = {"name": "image", "datatype": "BYTES", "shape": [len(files)]}
        inputs = [{**tensor, "parameters": {"binary_data_size": len(data)}}]
        wanted = [{"name": name} for name in outputs]

        def request() -> tuple[bytes, dict]:
            parameters = dict(given)
            if end is not None:
                parameters["timeout"] = max(0, int(1e6 * (end - time.monotonic())))
            head = json.dumps({"parameters": parameters, "inputs": inputs, "outputs": wanted}).encode()
            return head + data, {"Inference-Header-Content-Length": str(len(head))}

        return self._ask("POST", f"{_path(self.package['name'])}/infer", request, end, margin)

    def _ask(self, method: str, path: str, request=lambda: (None, {}), end: float | None = None, margin: float = _MARGIN):
        """Sends the body and headers that `request` returns, retrying until the host answers or the time is up."""
        deadline = time.monotonic() + self._patience
        end = deadline if end is None else min(end, deadline)
        pause = _PAUSE_FIRST
        while True:
            is_new = getattr(self._open, "connection", None) is None
            connection = self._connection(end, margin)
            try:
                body, headers = request()
                connection.request(method, path, body, {**self._headers, **headers})
                answer = connection.getresponse()
                content = answer.read()
                if answer.status == 200:
                    return json.loads(content)
                why = _reason(answer.status, content)
                if answer.status not in _BUSY:
                    raise {400: _Refused, 404: _Refused, _FORGOTTEN: _Forgotten, _LATE: _Late}.get(answer.status, HostError)(why)
            except ssl.SSLCertVerificationError as error:
                why = f"the host's certificate is not accepted: {error.verify_message}"
                raise HostError(f"{why}; pass the certificate file of its CA as `ca`") from None
            except (OSError, http.client.HTTPException) as error:
                connection.close()
                self._open.connection = None
                why = f"{self._place[0]}:{self._place[1]} is not responding: {error}"
                if not is_new and time.monotonic() < end:
                    # The host closes connections that have been idle for a while.
                    continue
            if time.monotonic() + pause > end:
                raise _Late(why)
            # Clients that were refused together must not all retry at the same moment.
            time.sleep(pause * random.uniform(0.5, 1))
            pause = min(2 * pause, _PAUSE_MAX)

    def _connection(self, end: float, margin: float) -> http.client.HTTPConnection:
        """This thread's open connection."""
        # The host may have the same deadline. Its refusal is more informative than a timeout, so wait a little longer.
        timeout = max(0, end - time.monotonic()) + margin
        connection = getattr(self._open, "connection", None)
        if connection is not None and self._open.process != os.getpid():
            # A forked process must not share connections with its parent.
            connection.close()
            connection = None
        if connection is None:
            kind = http.client.HTTPSConnection if self._tls else http.client.HTTPConnection
            settings = {"context": self._tls} if self._tls else {}
            connection = self._open.connection = kind(*self._place, **settings)
            self._open.process = os.getpid()
        # If the host has closed the socket, the connection opens a new one with its own timeout.
        connection.timeout = timeout
        if connection.sock:
            connection.sock.settimeout(timeout)
        return connection


@functools.cache
def _senders(process: int) -> concurrent.futures.ThreadPoolExecutor:
    """The threads that send ahead. A forked process needs its own."""
    return concurrent.futures.ThreadPoolExecutor(_SENDERS_MAX, f"imgcalc-{process}")


def _path(model: str) -> str:
    return "/v2/models/" + urllib.parse.quote(model, safe="")


def _shape(package: dict[str, Any]) -> tuple[tuple[int, int], int]:
    """The size and the number of channels of the images that a net needs."""
    return (package["size"]["height"], package["size"]["width"]), package["channels"]


def _pixels(images: list, at: int, package: dict[str, Any]) -> np.ndarray:
    try:
        image = images[at]
        fit = package.get("fit", "stretch")
        if "model" in package and isinstance(image, bytes):
            image = _imgcalc.read_for_model(image, package["channels"], fit)
        return as_pixels(image, *_shape(package), fit)
    except _imgcalc.DataError as error:
        raise _imgcalc.DataError(f"image {at} cannot be used: {error}") from None


def _finds_objects(package: dict[str, Any]) -> bool:
    return bool(package.get("variant", {}).get("finds", "classes") != "classes")


def _has_labels(package: dict[str, Any]) -> bool:
    return package.get("model", {}).get("kind") == "labels"


def _transformed(package: dict, images: list, places: list[int]) -> collections.abc.Iterator[tuple[list[int], _Values, dict]]:
    """Batches of the images at these places: their places, their values, and the parameters of their first request."""
    size, channels = _shape(package)
    # Each value takes at most two bytes.
    for batch in _batches(places, lambda _: 2 * size[0] * size[1] * channels):
        pixels = [_pixels(images, at, package) for at in batch]
        values = _imgcalc.values(pixels, _imgcalc.Format(package["format"]), size, channels)
        parameters = {}
        if package.get("variant", {}).get("finds", "classes") != "classes" and "fit" in package:
            parameters["imgcalc_sizes"] = ",".join("{}x{}".format(*as_pixels(images[at], None, None).shape) for at in batch)
        yield batch, values, parameters


def _for_students(package: dict, images: list) -> collections.abc.Iterator[tuple[list[int], _Values, dict]]:
    """Like `_transformed`, but a file is read only when its batch is due, and values are computed step by step."""
    described = json.dumps(package)
    images = [as_pixels(image, None, None) if isinstance(image, np.ndarray) else image for image in images]
    start = 0
    while start < len(images):
        batch = _imgcalc.Stepwise(described, images[start : start + _BATCH_STUDENTS], start, _BATCH_BYTES)
        yield list(range(start, start + len(batch))), batch, {}
        start += len(batch)


def _batches(images: list[int], size: collections.abc.Callable[[int], int]) -> collections.abc.Iterator[list[int]]:
    batch, total = [], 0
    for image in images:
        if batch and (len(batch) == _BATCH or total + size(image) > _BATCH_BYTES):
            yield batch
            batch, total = [], 0
        batch.append(image)
        total += size(image)
    if batch:
        yield batch


def _output(answer: dict[str, Any], name: str) -> list:
    return next((output["data"] for output in answer["outputs"] if output["name"] == name), [])


def _objects(answer: dict[str, Any]) -> list[list[Detected]]:
    found = {output["name"]: np.reshape(output["data"], output["shape"]) for output in answer["outputs"]}

    def one(*at: int) -> Detected:
        mask = found["masks"][at] if "masks" in found else None
        return Detected(str(found["class"][at]), float(found["confidence"][at]), tuple(found["boxes"][at].tolist()), mask)

    return [[one(image, nth) for nth in range(count)] for image, count in enumerate(found["count"])]


def _labels(answer: dict[str, Any], names: list[str]) -> list[Labelled]:
    shares = _output(answer, "probabilities")
    found = [Labelled({}) for _ in range(len(shares) // len(names))]
    for at in itertools.compress(itertools.count(), _output(answer, "labels")):
        found[at // len(names)].labels[names[at % len(names)]] = shares[at]
    return found


def _answers(answer: dict[str, Any], package: dict[str, Any]) -> list:
    if _has_labels(package):
        return _labels(answer, package["classes"])
    if _output(answer, "count"):
        return _objects(answer)
    return [Classified(*both) for both in zip(_output(answer, "class"), _output(answer, "confidence"), strict=True)]


def _reason(status: int, content: bytes) -> str:
    try:
        return json.loads(content)["error"]
    except (ValueError, KeyError, TypeError):
        return f"the host answered with status {status}"
