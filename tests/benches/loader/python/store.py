"""A read-only S3 server on the loopback interface, which waits before every response: `store.py FOLDER SECONDS`.

The subfolders of FOLDER are its buckets. It prints its port, and exits when its stdin is closed. `GET /` returns how many
bytes of objects it has sent. The tests' server would take much of the CPU time that is measured; this one leaves the copying
to the kernel.
"""

import contextlib
import os
import sys
import threading
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape

#: Objects are sent in pieces of this size, so that a download that is broken off counts only in part.
PIECE = 1 << 20


class Server(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, folder: Path, delay: float) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.folder, self.delay = folder.resolve(), delay
        #: The size of every piece that was sent.
        self.sent: list[int] = []


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Server

    def handle(self) -> None:
        # A measurement ends in the middle of its downloads.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, format: str, *args: object) -> None:
        pass

    def do_GET(self) -> None:
        if self.path == "/":
            return self.text(200, str(sum(self.server.sent)))
        time.sleep(self.server.delay)
        url = urlsplit(self.path)
        path = (self.server.folder / unquote(url.path).lstrip("/")).resolve()
        if path.parent == self.server.folder:
            return self.text(200, listing(path, dict(parse_qsl(url.query))))
        if path.is_relative_to(self.server.folder) and path.is_file():
            return self.object(path)
        return self.text(404, "<Error><Code>NoSuchKey</Code></Error>")

    do_HEAD = do_GET

    def object(self, path: Path) -> None:
        stat = path.stat()
        start, end, status = 0, stat.st_size, 200
        fields = {"ETag": f'"{stat.st_mtime_ns:x}"', "Last-Modified": formatdate(stat.st_mtime, usegmt=True)}
        if wanted := self.headers["Range"]:
            first, last = wanted.removeprefix("bytes=").split("-")
            start = int(first) if first else max(end - int(last), 0)
            end = min(int(last) + 1, end) if first and last else end
            if start >= end:
                return self.text(416, "<Error><Code>InvalidRange</Code></Error>")
            status, fields["Content-Range"] = 206, f"bytes {start}-{end - 1}/{stat.st_size}"
        self.head(status, end - start, fields)
        if self.command == "GET":
            with path.open("rb") as file:
                for at in range(start, end, PIECE):
                    self.server.sent.append(self.connection.sendfile(file, at, min(PIECE, end - at)))
        return None

    def text(self, status: int, text: str) -> None:
        body = text.encode()
        self.head(status, len(body), {"Content-Type": "application/xml"})
        if self.command == "GET":
            self.wfile.write(body)

    def head(self, status: int, length: int, fields: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in {**fields, "Content-Length": str(length)}.items():
            self.send_header(name, value)
        self.end_headers()


def listing(bucket: Path, query: dict[str, str]) -> str:
    """The response to ListObjectsV2, on one page."""
    prefix, delimiter = query.get("prefix", ""), query.get("delimiter")
    entries = set()
    for path in (bucket / prefix.rpartition("/")[0]).rglob("*"):
        key = str(path.relative_to(bucket))
        if not key.startswith(prefix) or not path.is_file():
            continue
        if delimiter and (at := key.find(delimiter, len(prefix))) >= 0:
            entries.add(f"<CommonPrefixes><Prefix>{escape(key[: at + len(delimiter)])}</Prefix></CommonPrefixes>")
        else:
            stat = path.stat()
            date = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(stat.st_mtime))
            fields = f"<Key>{escape(key)}</Key><Size>{stat.st_size}</Size><LastModified>{date}</LastModified>"
            entries.add(f"<Contents>{fields}</Contents>")
    return f"<ListBucketResult><IsTruncated>false</IsTruncated>{''.join(sorted(entries))}</ListBucketResult>"


if __name__ == "__main__":
    server = Server(Path(sys.argv[1]), float(sys.argv[2]))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    print(server.server_port, flush=True)
    sys.stdin.read()
    os._exit(0)
