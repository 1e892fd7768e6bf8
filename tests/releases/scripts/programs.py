"""Runs the three programs in the folder of a fixture, and talks to the servers among them."""

import json
import os
import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, TypeVar

NAMES = ("imgcalc", "imgcalc-worker", "imgcalc-host")
PATIENCE_SECONDS = 600
# Ledgers record locations as absolute paths. Linux resolves this one to the working directory of each process, so a
# fixture opens wherever it is unpacked.
HERE = "/proc/self/cwd"
BASE = f"file://{HERE}/base"
# `df` and `gc` treat recent files differently, so all files are old from the start.
MODIFIED_SECONDS = 1_600_000_000

Found = TypeVar("Found")


class Broken(Exception):
    """A program does not do what it should."""


def ensure(holds: object, otherwise: str) -> None:
    if not holds:
        raise Broken(otherwise)


def extract(archive: Path, root: Path, *members: str) -> None:
    """Unpacks an archive, or only these members, into a new folder."""
    root.mkdir()
    subprocess.run(["tar", "--no-same-owner", "-xf", archive, "-C", root, *members], check=True)


def words(command: str) -> list[str]:
    """Spaces separate words, except within single quotes. Double quotes belong to JSON."""
    return [word.strip("'") for word in re.findall(r"'[^']*'|\S+", command)]


def wait_for(what: str, process: subprocess.Popen[bytes], look: Callable[[], Found | None]) -> Found:
    """Looks until something is found, but only while the process runs."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (found := look()):
        ensure(process.poll() is None, f"the program exited with status {process.returncode} before {what}")
        ensure(time.monotonic() < deadline, f"waited {PATIENCE_SECONDS} s for {what}")
        time.sleep(0.01)
    return found


@dataclass(frozen=True)
class Server:
    address: str
    token: str | None

    def request(self, method: str, path: str, body: bytes | None = None) -> tuple[int, str]:
        """The status and the body of the response."""
        connection = HTTPConnection(self.address, timeout=PATIENCE_SECONDS)
        try:
            connection.request(method, path, body, headers={"Authorization": f"Bearer {self.token}"} if self.token else {})
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def get(self, path: str) -> str:
        status, body = self.request("GET", path)
        ensure(status == 200, f"GET {path} has status {status}: {body}")
        return body


class Programs:
    """The programs in `folder`, with `root` as their working directory."""

    def __init__(self, folder: Path, root: Path) -> None:
        self.folder, self.root = folder.resolve(), root.resolve()
        # The caller's settings may point to a real group.
        inherited = {name: value for name, value in os.environ.items() if not re.match("IMGCALC_|RUST_LOG", name)}
        self.environment = inherited | {
            "IMGCALC_WORKER": str(self.folder / "imgcalc-worker"),
            "IMGCALC_DATA_DIR": "data",
            "IMGCALC_MEASURE_SECONDS": "0",
            "IMGCALC_TEST_ANY_TIME": "1",
            "NO_PROXY": "127.0.0.1",
            "no_proxy": "127.0.0.1",
            "OMP_WAIT_POLICY": "PASSIVE",
        }

    def attempt(self, command: str) -> subprocess.CompletedProcess[str]:
        """Runs a command that may fail."""
        program, *arguments = words(command)
        return subprocess.run(
            [self.folder / program, *arguments],
            cwd=self.root,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def run(self, command: str) -> str:
        """The stdout of a command that must succeed."""
        done = self.attempt(command)
        ensure(done.returncode == 0, f"`{command}` exited with status {done.returncode}: {done.stderr.strip()[-1000:]}")
        return done.stdout

    def json(self, command: str) -> Any:
        return json.loads(self.run(f"{command} --json"))

    @contextmanager
    def running(self, command: str, own_group: bool = False) -> Iterator[tuple[subprocess.Popen[bytes], Path]]:
        """Starts a command, and yields its process and the file with its output. Ends it with SIGTERM."""
        program, *arguments = words(command)
        with tempfile.NamedTemporaryFile() as output:
            process = subprocess.Popen(
                [self.folder / program, *arguments],
                cwd=self.root,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=own_group,
            )
            try:
                yield process, Path(output.name)
            except Broken as error:
                raise Broken(f"{error}\n`{command}` printed: {Path(output.name).read_text()[-1000:]}") from error
            finally:
                process.terminate()
                try:
                    process.wait(PATIENCE_SECONDS)
                finally:
                    process.kill()

    @contextmanager
    def serving(self, command: str) -> Iterator[Server]:
        """Starts a server on a free loopback port."""
        announcement = re.compile(r"(127\.0\.0\.1:[1-9]\d*)(?:/#token=(\w+))?[\s;]")
        with self.running(f"{command} --listen 127.0.0.1:0") as (process, output):
            found = wait_for("it listens", process, lambda: announcement.search(output.read_text()))
            yield Server(found[1], found[2])
