"""One bucket of S3 on the loopback interface, with latency, 503s and a log of requests. It checks no signature.

The tests' server, moto, takes milliseconds for a request, and would be what a benchmark measures.
"""

import asyncio
import bisect
import itertools
import random
import re
import threading
import time
from html import escape, unescape
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, unquote

BUCKET = "bucket"
URL = f"s3://{BUCKET}"
PAGE_KEYS = 1000
LAST_LETTER = "\U0010ffff"


class StoredObject(NamedTuple):
    content: bytes | Path
    size: int
    tag: str

    def read(self, start: int, end: int) -> bytes:
        if isinstance(self.content, bytes):
            return self.content[start:end]
        with self.content.open("rb") as file:
            file.seek(start)
            return file.read(end - start)


class Request(NamedTuple):
    #: Seconds since 1970.
    time: float
    #: GET, HEAD, LIST, PUT or DELETE.
    kind: str
    key: str
    bytes_read: int
    bytes_written: int


class Response(NamedTuple):
    status: int
    body: bytes = b""
    headers: str = ""
    #: In place of the body's length, for HEAD.
    length: int | None = None


def elements(**texts: object) -> str:
    return "".join(f"<{name}>{text}</{name}>" for name, text in texts.items())


def document(status: int = 200, **root: str) -> Response:
    return Response(status, elements(**root).encode())


def error(status: int, code: str) -> Response:
    return document(status, Error=elements(Code=code, Message=code))


class MockStore:
    """A thread serves it until the process ends. Change its objects only while no client runs."""

    def __init__(self, latency_seconds: float = 0, refused_share: float = 0) -> None:
        self.latency_seconds = latency_seconds
        self.refused_share = refused_share
        self.objects: dict[str, StoredObject] = {}
        self.requests: list[Request] = []
        self.sorted_keys: list[str] = []
        self.uploads: dict[str, dict[int, bytes]] = {}
        self.numbers = itertools.count()
        self.random = random.Random(0)
        self.loop = asyncio.new_event_loop()
        server = self.loop.run_until_complete(self.loop.create_server(lambda: Connection(self), "127.0.0.1", 0, backlog=4096))
        self.port = server.sockets[0].getsockname()[1]
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def environment(self) -> dict[str, str]:
        endpoint = f"http://127.0.0.1:{self.port}"
        return {
            "AWS_ENDPOINT": endpoint,
            "AWS_ALLOW_HTTP": "true",
            "AWS_ACCESS_KEY_ID": "key",
            "AWS_SECRET_ACCESS_KEY": "secret",
            "AWS_REGION": "us-east-1",
            "AWS_METADATA_ENDPOINT": endpoint,
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": endpoint,
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def put(self, key: str, content: bytes | Path) -> str:
        """Returns the object's tag."""
        if key not in self.objects:
            bisect.insort(self.sorted_keys, key)
        size = len(content) if isinstance(content, bytes) else content.stat().st_size
        self.objects[key] = StoredObject(content, size, f'"{next(self.numbers):032x}"')
        return self.objects[key].tag

    def delete(self, key: str) -> None:
        if self.objects.pop(key, None):
            del self.sorted_keys[bisect.bisect_left(self.sorted_keys, key)]

    def below(self, prefix: str) -> list[StoredObject]:
        return [self.objects[key] for key in self.sorted_keys if key.startswith(prefix)]

    def take_requests(self) -> list[Request]:
        requests = self.requests
        self.requests = []
        return requests

    def respond(self, method: str, target: str, headers: dict[str, str], body: bytes) -> Response:
        path, _, parameters = target.partition("?")
        key = unquote(path)[len(BUCKET) + 2 :]
        query = dict(parse_qsl(parameters, keep_blank_values=True))
        kind = "LIST" if "list-type" in query else "DELETE" if "delete" in query else method.replace("POST", "PUT")
        if self.random.random() < self.refused_share:
            response = error(503, "SlowDown")
        elif kind == "LIST":
            response = self.page(query)
        elif kind == "DELETE":
            response = self.remove(key, query, body)
        elif "if-match" in headers and key in self.objects and headers["if-match"] != self.objects[key].tag:
            response = error(412, "PreconditionFailed")
        elif kind == "PUT":
            response = self.write(key, query, headers, body)
        else:
            response = self.read(method, key, headers)
        if method == "HEAD":
            response = response._replace(body=b"")
        self.requests.append(Request(time.time(), kind, key, len(response.body), len(body)))
        return response

    def read(self, method: str, key: str, headers: dict[str, str]) -> Response:
        stored = self.objects.get(key)
        if stored is None:
            return error(404, "NoSuchKey")
        facts = f"ETag: {stored.tag}\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n"
        if method == "HEAD":
            return Response(200, b"", facts, stored.size)
        if "range" not in headers:
            return Response(200, stored.read(0, stored.size), facts)
        first, last = headers["range"].removeprefix("bytes=").split("-")
        start = int(first) if first else max(0, stored.size - int(last))
        end = min(int(last) + 1, stored.size) if first and last else stored.size
        if start >= end:
            return error(416, "InvalidRange")
        return Response(206, stored.read(start, end), f"{facts}Content-Range: bytes {start}-{end - 1}/{stored.size}\r\n")

    def write(self, key: str, query: dict[str, str], headers: dict[str, str], body: bytes) -> Response:
        if "x-amz-copy-source" in headers or "transfer-encoding" in headers:
            return error(400, "NotImplemented")
        if "if-none-match" in headers and key in self.objects:
            return error(412, "PreconditionFailed")
        if "uploads" in query:
            return document(InitiateMultipartUploadResult=elements(UploadId=next(self.numbers)))
        if "partNumber" in query:
            self.uploads.setdefault(query["uploadId"], {})[int(query["partNumber"])] = body
            return Response(200, headers=f'ETag: "{next(self.numbers)}"\r\n')
        if "uploadId" in query:
            whole = b"".join(part for _, part in sorted(self.uploads.pop(query["uploadId"]).items()))
            return document(CompleteMultipartUploadResult=elements(ETag=self.put(key, whole)))
        return Response(200, headers=f"ETag: {self.put(key, body)}\r\n")

    def remove(self, key: str, query: dict[str, str], body: bytes) -> Response:
        if "delete" in query:
            names = re.findall("<Key>(.*?)</Key>", body.decode())
            for name in names:
                self.delete(unescape(name))
            return document(DeleteResult="".join(elements(Deleted=elements(Key=name)) for name in names))
        if "uploadId" in query:
            self.uploads.pop(query["uploadId"], None)
        else:
            self.delete(key)
        return Response(204)

    def page(self, query: dict[str, str]) -> Response:
        keys = self.sorted_keys
        prefix = query.get("prefix", "")
        after = bytes.fromhex(query.get("continuation-token", "")).decode() or query.get("start-after", "")
        position = max(bisect.bisect_left(keys, prefix), bisect.bisect_right(keys, after))
        end = bisect.bisect_left(keys, prefix + LAST_LETTER)
        entries = []
        while position < end and len(entries) < min(PAGE_KEYS, int(query.get("max-keys", PAGE_KEYS))):
            key = keys[position]
            if query.get("delimiter") and (folder := key[: key.find("/", len(prefix)) + 1]):
                entries.append(elements(CommonPrefixes=elements(Prefix=escape(folder))))
                position = bisect.bisect_left(keys, folder + LAST_LETTER)
            else:
                _, size, tag = self.objects[key]
                entries.append(elements(Contents=elements(Key=escape(key), Size=size, ETag=tag, LastModified="2026-01-01T00:00:00.000Z")))
                position += 1
        rest = elements(IsTruncated=str(position < end).lower(), KeyCount=len(entries))
        if position < end:
            rest += elements(NextContinuationToken=keys[position - 1].encode().hex())
        entries.sort(key=lambda entry: entry.startswith("<CommonPrefixes>"))
        return document(ListBucketResult=rest + "".join(entries))


class Connection(asyncio.Protocol):
    """HTTP/1.1 with keep-alive, one request at a time."""

    def __init__(self, store: MockStore) -> None:
        self.store = store
        self.received = bytearray()

    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.received += data
        head_end = self.received.find(b"\r\n\r\n")
        if head_end < 0:
            return
        first_line, _, fields = self.received[:head_end].decode().partition("\r\n")
        headers = dict(line.split(": ", 1) for line in fields.lower().split("\r\n"))
        end = head_end + 4 + int(headers.get("content-length", 0))
        if len(self.received) < end:
            return
        method, target, _ = first_line.split()
        response = self.store.respond(method, target, headers, bytes(self.received[head_end + 4 : end]))
        del self.received[:end]
        head = f"HTTP/1.1 {response.status} -\r\n{response.headers}Content-Length: {response.length or len(response.body)}\r\n\r\n"
        self.store.loop.call_later(self.store.latency_seconds, self.transport.write, head.encode() + response.body)
