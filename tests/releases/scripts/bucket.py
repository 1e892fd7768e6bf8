"""Serves the folder of a fixture as s3://here, for reading.

A conversion is tied to the real path of a local source, so only one whose source is a URL can go on wherever it is unpacked.
"""

import os
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlparse

from programs import Programs

URL = "s3://here"
ROW = "<Contents><Key>{}</Key><Size>{}</Size><LastModified>2020-01-01T00:00:00Z</LastModified></Contents>"


class Server(ThreadingHTTPServer):
    request_queue_size = 128
    root: Path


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
            rows = "".join(ROW.format(one.relative_to(root), one.stat().st_size) for one in listed)
            self.respond(200, f"<R>{rows}</R>".encode())
        elif not file.is_file():
            self.respond(404, b"")
        elif part := re.match(r"bytes=(\d+)-(\d*)", self.headers.get("Range", "")):
            body = file.read_bytes()
            first = int(part[1])
            last = min(len(body) - 1, int(part[2] or len(body)))
            self.respond(206, body[first : last + 1], f"bytes {first}-{last}/{len(body)}")
        else:
            self.respond(200, file.read_bytes())

    do_HEAD = do_GET

    def respond(self, status: int, body: bytes, content_range: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", '"1"')
        self.send_header("Last-Modified", "Wed, 01 Jan 2020 00:00:00 GMT")
        if content_range:
            self.send_header("Content-Range", content_range)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)


@contextmanager
def serving(programs: Programs) -> Iterator[None]:
    """Points the programs at the bucket, instead of any store of the caller."""
    with Server(("127.0.0.1", 0), Handler) as server:
        server.root = programs.root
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
            yield
        finally:
            server.shutdown()
            programs.environment = before
