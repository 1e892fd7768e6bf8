"""Chooses the suites of rotation.toml that CI runs. Prints arguments for make, one a line, and the reasons to stderr.

tests/README.md explains the rule, IMGCALC_CI_BASE and IMGCALC_CI_TURN.
"""

import os
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

import tomllib

TURNS = 9
# A checkout does not say which commits were submitted together, so those of this many hours count as one change.
CHANGE_HOURS = 4
# How all code is compiled. Every suite watches this beside its own paths.
COMPILER_SETTINGS = ".cargo"
# The most CPU seconds of the suites in one run, which keeps CI within its time however many paths have changed.
SECONDS_MAX = 420


@dataclass
class Suite:
    name: str
    turn: int
    seconds: int
    tests: str
    paths: list[str]
    programs: str = "binary(system)"
    setup: list[str] = field(default_factory=list)

    def filter(self) -> str:
        """Its tests, as an expression for nextest."""
        return f"({self.programs}) & test(/^({self.tests})/)"


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], capture_output=True, errors="surrogateescape", check=True).stdout.rstrip("\n")


def find_base() -> str:
    """The commit before the change. Empty if the history does not reach it, as in a shallow clone or a source archive."""
    named = os.environ.get("IMGCALC_CI_BASE")
    try:
        if named:
            return git("rev-parse", "--verify", f"{named}^{{commit}}")
        limit = int(git("log", "-1", "--format=%ct")) - CHANGE_HOURS * 3600
        return git("rev-list", "-1", "--first-parent", f"--min-age={limit}", "HEAD")
    except subprocess.CalledProcessError:
        if named:
            sys.exit(f"error: IMGCALC_CI_BASE={named} is no commit of this checkout; fetch it, or unset the variable")
        return ""


def find_turn() -> int:
    named = os.environ.get("IMGCALC_CI_TURN")
    if named and named not in map(str, range(TURNS)):
        sys.exit(f"error: IMGCALC_CI_TURN={named}; give a number from 0 to {TURNS - 1}")
    try:
        return int(named or git("rev-list", "--count", "HEAD")) % TURNS
    except subprocess.CalledProcessError:
        return 0


def version(manifest: str) -> str:
    return str(tomllib.loads(manifest)["workspace"]["package"]["version"])


def differs_only_in_version(base: str, file: str) -> bool:
    old = version(git("show", f"{base}:Cargo.toml"))
    new = version(Path("Cargo.toml").read_text())
    if old == new or not git("diff", "--name-only", "--diff-filter=M", base, "--", file):
        return False
    return git("show", f"{base}:{file}").replace(old, new) == Path(file).read_text(errors="surrogateescape").rstrip("\n")


def find_change(suite: Suite, base: str) -> str | None:
    """What has changed in the code of a suite."""
    if not base:
        return "the history does not show what changed"
    paths = [COMPILER_SETTINGS, *suite.paths]
    changed = git("diff", "-z", "--name-only", "--no-renames", base, "--", *paths)
    untracked = git("ls-files", "-z", "--others", "--exclude-standard", "--", *paths)
    files = (changed + untracked).split("\0")
    return next((f"{file} changed" for file in files if file and not differs_only_in_version(base, file)), None)


def choose_left_out(suites: list[Suite], base: str, turn: int) -> list[Suite]:
    """A changed suite gets the time that the turn leaves. Those that would wait longest for their own turn come first."""
    seconds = sum(suite.seconds for suite in suites if suite.turn == turn)
    left_out = []
    for suite in sorted(suites, key=lambda suite: ((turn - suite.turn) % TURNS, suite.seconds)):
        if suite.turn == turn:
            print(f"  included  {suite.name}: it is its turn", file=sys.stderr)
        elif (change := find_change(suite, base)) and seconds + suite.seconds <= SECONDS_MAX:
            seconds += suite.seconds
            print(f"  included  {suite.name}: {change}", file=sys.stderr)
        else:
            print(f"  LEFT OUT  {suite.name}" + (f", for lack of time, although {change}" if change else ""), file=sys.stderr)
            left_out.append(suite)
    return left_out


def quick_tests() -> str:
    """Those of `make test`, which run even if a suite names them."""
    settings = tomllib.loads(Path(".config/nextest.toml").read_text())
    return " ".join(settings["profile"]["default"]["default-filter"].split())


def main() -> None:
    suites = [Suite(name, **fields) for name, fields in tomllib.loads(Path(".ci/rotation.toml").read_text()).items()]
    base = find_base()
    turn = find_turn()
    print(f"Rotation: IMGCALC_CI_BASE={base[:8]} IMGCALC_CI_TURN={turn}; `make test-all` leaves nothing out", file=sys.stderr)
    left_out = choose_left_out(suites, base, turn)
    needed = {step for suite in suites if suite not in left_out for step in suite.setup}
    skipped = " | ".join(suite.filter() for suite in left_out)
    print("SKIP_TESTS=" + (f"({skipped}) - ({quick_tests()})" if left_out else ""))
    print("SKIP_SETUP=" + " ".join(sorted({step for suite in left_out for step in suite.setup} - needed)))


if __name__ == "__main__":
    main()
