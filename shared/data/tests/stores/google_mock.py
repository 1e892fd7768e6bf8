"""A mock of the XML API of Google Cloud Storage, and of a virtual machine's metadata service.

The emulators of that store implement its JSON API, which object_store does not use. Like the real store, this one ignores
`If-None-Match` in a write, and needs `x-goog-if-generation-match` instead.
"""

import base64
import contextlib
import dataclasses
import email.utils
import functools
import hashlib
import itertools
import json
import re
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

#: So that a short listing has several pages.
PAGE_KEYS = 100
TOKEN_SECONDS = 2
PART_BYTES_MIN = 5 << 20

#: Status, headers and body.
Answer = tuple[int, dict[str, str], bytes]


@dataclasses.dataclass
class Object:
    content: bytes
    generation: int
    written: float

    @functools.cached_property
    def tag(self) -> str:
        return f'"{hashlib.md5(self.content).hexdigest()}"'

    def headers(self) -> dict[str, str]:
        modified = email.utils.formatdate(self.written, usegmt=True)
        return {"ETag": self.tag, "Last-Modified": modified, "x-goog-generation": str(self.generation)}


KEY = rsa.generate_private_key(public_exponent=65537, key_size=2048)
LOCK = threading.Lock()
NUMBERS = itertools.count(1)
OBJECTS: dict[str, Object] = {}
UPLOADS: dict[str, dict[int, bytes]] = {}


def element(name: str, *inner: str, **children: object) -> str:
    rest = "".join(f"<{child}>{escape(str(value))}</{child}>" for child, value in children.items())
    return f"<{name}>{''.join(inner)}{rest}</{name}>"


def xml(text: str, status: int = 200) -> Answer:
    return status, {"Content-Type": "application/xml"}, text.encode()


def error(status: int, code: str) -> Answer:
    return xml(element("Error", Code=code, Message="refused by the mock"), status)


def is_valid(token: str) -> bool:
    """Whether a token is a current one from the metadata service, or is signed with the service account's key."""
    if token.startswith("until-"):
        return time.time() < float(token.removeprefix("until-"))
    signed, _, signature = token.rpartition(".")
    try:
        KEY.public_key().verify(base64.urlsafe_b64decode(signature + "=="), signed.encode(), padding.PKCS1v15(), hashes.SHA256())
    except (InvalidSignature, ValueError):
        return False
    return True


def listing(query: dict[str, str]) -> Answer:
    prefix, after = query.get("prefix", ""), query.get("continuation-token", "")
    keys = sorted(key for key in OBJECTS if key.startswith(prefix) and key > after)
    entries = []
    for key in keys[:PAGE_KEYS]:
        found = OBJECTS[key]
        modified = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(found.written)) + f".{int(found.written % 1 * 1000):03}Z"
        entries.append(element("Contents", Key=key, Size=len(found.content), ETag=found.tag, LastModified=modified))
    more = {"NextContinuationToken": keys[PAGE_KEYS - 1]} if len(keys) > PAGE_KEYS else {}
    return xml(element("ListBucketResult", *entries, **more))


def write(key: str, content: bytes) -> Object:
    OBJECTS[key] = Object(content, next(NUMBERS), time.time())
    return OBJECTS[key]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with LOCK:
            status, headers, content = self.answer(body)
        self.send_response(status)
        for name, value in {**headers, "Content-Length": str(len(content))}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = serve

    def handle(self) -> None:
        # A client hangs up on an object that it will read in pieces.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, format: str, *args: object) -> None:
        pass

    def answer(self, body: bytes) -> Answer:
        url = urlsplit(self.path)
        if url.path.endswith("/service-accounts/default/token") and self.headers["Metadata-Flavor"] == "Google":
            token = {"access_token": f"until-{time.time() + TOKEN_SECONDS}", "expires_in": TOKEN_SECONDS}
            return 200, {}, json.dumps(token).encode()
        if not is_valid(self.headers.get("Authorization", "").removeprefix("Bearer ")):
            return error(401, "AuthenticationRequired")
        bucket, _, key = unquote(url.path[1:]).partition("/")
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        if bucket != "place":
            return error(404, "NoSuchBucket")
        if not key:
            return listing(query)
        if "uploads" in query or "uploadId" in query:
            return self.upload(key, query, body)
        if self.command == "PUT":
            generation = OBJECTS[key].generation if key in OBJECTS else 0
            if int(self.headers.get("x-goog-if-generation-match", generation)) != generation:
                return error(412, "PreconditionFailed")
            return 200, write(key, body).headers(), b""
        if key not in OBJECTS:
            return error(404, "NoSuchKey")
        if self.command == "DELETE":
            del OBJECTS[key]
            return 204, {}, b""
        return self.read(OBJECTS[key])

    def read(self, found: Object) -> Answer:
        if self.headers.get("If-Match", found.tag) != found.tag:
            return error(412, "PreconditionFailed")
        if "Range" not in self.headers:
            return 200, found.headers(), found.content
        size = len(found.content)
        first, last = self.headers["Range"].removeprefix("bytes=").split("-")
        start = int(first) if first else max(size - int(last), 0)
        end = min(int(last) + 1, size) if first and last else size
        if start >= size:
            return error(416, "InvalidRange")
        return 206, {**found.headers(), "Content-Range": f"bytes {start}-{end - 1}/{size}"}, found.content[start:end]

    def upload(self, key: str, query: dict[str, str], body: bytes) -> Answer:
        if "uploads" in query:
            name = str(next(NUMBERS))
            UPLOADS[name] = {}
            return xml(element("InitiateMultipartUploadResult", UploadId=name))
        if query["uploadId"] not in UPLOADS:
            return error(404, "NoSuchUpload")
        if self.command == "PUT":
            UPLOADS[query["uploadId"]][int(query["partNumber"])] = body
            return 200, {"ETag": Object(body, 0, 0).tag}, b""
        sent = UPLOADS.pop(query["uploadId"])
        if self.command == "DELETE":
            return 204, {}, b""
        parts = [sent[int(number)] for number in re.findall(rb"<PartNumber>(\d+)<", body)]
        if any(len(part) < PART_BYTES_MIN for part in parts[:-1]):
            return error(400, "EntityTooSmall")
        return xml(element("CompleteMultipartUploadResult", ETag=write(key, b"".join(parts)).tag))


class Server(ThreadingHTTPServer):
    # An import opens dozens of connections at once.
    request_queue_size = 128


@contextlib.contextmanager
def serving(host: str, key_file: Path) -> Iterator[int]:
    """Writes the key of a service account, and serves on a free port."""
    pem = KEY.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    account = {"type": "service_account", "private_key": pem.decode(), "private_key_id": "1", "client_email": "test"}
    key_file.write_text(json.dumps(account))
    with Server((host, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_address[1]
        server.shutdown()
