"""Migrates every ledger of a release, with kills on the way. Each finished search must be sealed, and answer as before."""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from answers import ensure_kept
from programs import PATIENCE_SECONDS, Programs, ensure, extract


def ledgers(release: Path, folder: Path, temporary: Path) -> Iterator[tuple[str, Programs]]:
    """Each data directory in the release's archives, by its place there."""
    temporary.mkdir()
    for archive in sorted(release.glob("*.tar.*")):
        extract(archive, temporary / archive.name)
        for ledger in sorted((temporary / archive.name).glob("**/data/ledger")):
            yield str(ledger.parent.relative_to(temporary)), Programs(folder, ledger.parents[1])


def answers(programs: Programs, builds: list[str]) -> list[Any]:
    asked = (programs.attempt(f"imgcalc {verb} {build} --json") for build in builds for verb in ("status", "explore", "explain"))
    return [(done.returncode, done.stdout.splitlines()) for done in asked]


def sealed_count(programs: Programs) -> int:
    backup = programs.root / "sealed.backup"
    backup.unlink(missing_ok=True)
    programs.run("imgcalc backup sealed.backup")
    return b"".join(backup.read_bytes().split()).count(b'"sealed":{')


def check(programs: Programs) -> None:
    searches = [build for build in programs.json("imgcalc ls") if "job" not in build]
    finished = [build["id"] for build in searches if "ended" in build["phase"]]
    before = answers(programs, finished)
    for delay in (0.03, 0.1, 0.2):
        with programs.running("imgcalc coordinator --listen 127.0.0.1:0") as (process, _):
            time.sleep(delay)
            process.kill()
    deadline = time.monotonic() + PATIENCE_SECONDS / 10
    with programs.serving("imgcalc coordinator"):
        while (count := sealed_count(programs)) < len(finished):
            ensure(time.monotonic() < deadline, f"only {count} of {len(finished)} finished searches are sealed")
            time.sleep(0.1)
    ensure_kept(*([list(one) for one in each] for each in (before, answers(programs, finished))))
