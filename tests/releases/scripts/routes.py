"""The HTTP routes of the page and the host, and the metrics of the coordinator and the host."""

import re
import time
from collections.abc import Iterator
from pathlib import Path

from programs import PATIENCE_SECONDS, Server

# Some requests to the page change its data directory, so the coordinator has the other one.
SERVERS = {
    "page": "imgcalc --data-dir data-snapshot web",
    "host": "imgcalc-host plain.onnx",
    "coordinator": "imgcalc serve",
}
PARAMETERS = {"build": "chain", "name": "chain", "image": "0", "priority": "0", "version": "1", "worker": "local-1"}


def declared(source: Path, server: str) -> Iterator[str]:
    """The routes in the source of the page's server or the host: `GET /v2/models/{name}`."""
    folder, prefix = {"page": ("coordinator/web/src/server", "/api"), "host": ("worker/host/src", "")}[server]
    if server == "page":
        yield "GET /"
    for file in (source / folder).rglob("*.rs"):
        for path, method in re.findall(r'\.route\(\s*"(.*?)",\s*(\w+)\(', file.read_text()):
            for action in ("pause", "resume", "cancel"):
                yield f"{method.upper()} {prefix}{path.replace('{wanted}', action)}"


def has(server: Server, route: str) -> bool:
    method, path = route.split()
    return server.request(method, path.format(**PARAMETERS))[0] not in (404, 405)


def metrics(server: Server) -> Iterator[str]:
    """The name of each metric with its type, and with each of its labels."""
    page = server.get("/metrics")
    # A coordinator reports most metrics only once it leads.
    for _ in range(10 * PATIENCE_SECONDS):
        if not re.search(r"(?m)^imgcalc_leads(\{\})? 0", page):
            break
        time.sleep(0.1)
        page = server.get("/metrics")
    yield from re.findall(r"(?m)^# TYPE (.*)", page)
    for name, labels in re.findall(r"(?m)^(\w+)\{(.*)\}", page):
        yield from (f"{name} {{{label}}}" for label in re.findall(r'(\w+)="', labels))
