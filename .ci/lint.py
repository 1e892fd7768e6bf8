"""Runs the linters and type checkers for Python, shell and JavaScript, on all files but those in exempt.txt.

Tests and benchmarks are linted, but their types are not checked.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TEST = re.compile(r"(^|/)(tests|benches|fuzz)/|(^|/)test_")
TSC = ["--noEmit", "--checkJs", "--strict", "--target", "esnext", "--module", "nodenext", "--pretty", "false"]


def run(*command: str) -> subprocess.CompletedProcess[str]:
    variables = {**os.environ, "PYTHONPATH": str(ROOT / ".deps/lint")}
    return subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True, check=False)


def findings(command: list[str], files: list[str]) -> str:
    """What a tool prints if it fails."""
    if not files:
        return ""
    done = run(*command, *files)
    return f"{done.stdout}{done.stderr}{command[0]} failed\n" if done.returncode else ""


def type_errors(files: list[str], exempt: set[str]) -> str:
    """tsc also checks the files that these import, so its errors in exempt ones are left out."""
    done = run(".deps/lint-js/node_modules/.bin/tsc", *TSC, *files)
    errors = re.split(r"(?m)^(?=\S)", done.stdout)
    return "".join(error for error in errors if error.split("(")[0] not in exempt) + done.stderr


def main() -> str:
    exempt = {line for line in (ROOT / ".ci/exempt.txt").read_text().splitlines() if not line.startswith("#")}
    listed = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    if listed.returncode:
        return listed.stderr
    files = {file for file in listed.stdout.split("\0") if (ROOT / file).is_file()}

    def new(*suffixes: str) -> list[str]:
        return sorted(file for file in files - exempt if file.endswith(suffixes))

    def source(*suffixes: str) -> list[str]:
        return [file for file in new(*suffixes) if not TEST.search(file)]

    return "".join([
        *(f".ci/exempt.txt lists {file}, which does not exist\n" for file in sorted(exempt - files)),
        findings([".deps/lint/bin/ruff", "check", "--no-cache"], new(".py", ".pyi")),
        findings([sys.executable, "-m", "mypy", "--cache-dir", "target/mypy"], source(".py", ".pyi")),
        findings([".deps/lint-programs/shellcheck", "--external-sources", "--source-path=SCRIPTDIR"], new(".sh")),
        findings([".deps/lint-js/node_modules/.bin/oxlint", "--deny-warnings"], new(".js", ".mjs", ".ts")),
        type_errors(source(".js", ".mjs", ".ts"), exempt),
    ])


if __name__ == "__main__":
    sys.exit(main() or None)
