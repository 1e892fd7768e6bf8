"""Serves the folder of a fixture as s3://here, for reading.

A conversion is tied to the real path of a local source, so only one whose source is a URL can go on wherever it is unpacked.
"""

import os
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlparse

from extra_programs import digest
from programs import Programs

URL = "s3://here"
ROW = "<Contents><Key>{}</Key><Size>{}</Size>{}<LastModified>2020-01-01T00:00:00Z</LastModified></Contents>"


class Server(ThreadingHTTPServer):
    request_queue_size = 128
    root: Path
    # Whether an ETag is the digest of its file, and is listed. Fixtures hold stamps that were made with and without that.
    tags_contents: bool
    # The names of the files that were read.
    fetched: set[str]
    # Whether the request for a file gets no response, so that a program cannot finish before it is killed.
    withholds: Callable[[Path], bool]
    has_ended: threading.Event

    def tag(self, file: Path) -> str:
        return f'"{digest(file.read_bytes())}"' if self.tags_contents else '"1"'

    def row(self, file: Path) -> str:
        tag = f"<ETag>{self.tag(file)}</ETag>" if self.tags_contents else ""
        return ROW.format(file.relative_to(self.root), file.stat().st_size, tag)


class Handler(BaseHTTPRequestHandler):
    server: Server

    def log_message(self, *_: object) -> None:
        pass

    def do_GET(self) -> None:
        root = self.server.root
        url = urlparse(self.path)
        query = dict(parse_qsl(url.query))
        file = root / unquote(url.path).removeprefix("/here").lstrip("/")
        if "list-type" in query:
            listed = sorted(filter(Path.is_file, (root / query.get("prefix", "")).rglob("*")))
            rows = "".join(map(self.server.row, listed))
            self.respond(200, f"<R>{rows}</R>".encode())
        elif not file.is_file():
            self.respond(404, b"")
        elif self.command == "GET" and self.server.withholds(file):
            self.server.has_ended.wait()
        elif part := re.match(r"bytes=(\d+)-(\d*)", self.headers.get("Range", "")):
            body = file.read_bytes()
            first = int(part[1])
            last = min(len(body) - 1, int(part[2] or len(body)))
            self.respond(206, body[first : last + 1], file, f"bytes {first}-{last}/{len(body)}")
        else:
            self.respond(200, file.read_bytes(), file)

    do_HEAD = do_GET

    def respond(self, status: int, body: bytes, file: Path | None = None, content_range: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        if file:
            self.send_header("ETag", self.server.tag(file))
            if self.command == "GET":
                self.server.fetched.add(file.name)
        self.send_header("Last-Modified", "Wed, 01 Jan 2020 00:00:00 GMT")
        if content_range:
            self.send_header("Content-Range", content_range)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)


@contextmanager
def serving(programs: Programs, tags_contents: bool = False) -> Iterator[Server]:
    """Points the programs at the bucket, instead of any store of the caller."""
    with Server(("127.0.0.1", 0), Handler) as server:
        server.root = programs.root
        server.tags_contents = tags_contents
        server.fetched = set()
        server.withholds = lambda _: False
        server.has_ended = threading.Event()
        address = f"http://127.0.0.1:{server.server_port}"
        before = programs.environment
        programs.environment = {name: value for name, value in before.items() if not name.startswith("AWS_")} | {
            "AWS_ENDPOINT": address,
            "AWS_METADATA_ENDPOINT": address,
            "AWS_ALLOW_HTTP": "true",
            "AWS_REGION": "us-east-1",
            "AWS_ACCESS_KEY_ID": "any",
            "AWS_SECRET_ACCESS_KEY": "any",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        }
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}).start()
        try:
            yield server
        finally:
            server.has_ended.set()
            server.shutdown()
            programs.environment = before
