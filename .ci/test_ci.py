"""Tests the choice of suites on made-up repositories, and the record of CPU times."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import tomllib
from rotation import SECONDS_MAX, TURNS

CI = Path(__file__).resolve().parent
SUITES = """
a = { turn = 0, seconds = 10, tests = "a::", paths = ["a"], setup = ["own", "shared"] }
b = { turn = 1, seconds = 10, tests = "b::", paths = ["b*"], setup = ["shared"] }
"""
MANIFEST = '[workspace.package]\nversion = "{}"\n'


class InFolder(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def call(self, *command: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
        variables |= {"PATH": os.environ["PATH"], "GIT_CEILING_DIRECTORIES": str(self.folder.parent)}
        return subprocess.run(command, cwd=self.folder, env=variables, capture_output=True, text=True, timeout=300, check=False)


class Rotation(InFolder):
    def setUp(self) -> None:
        super().setUp()
        self.call("git", "init")
        (self.folder / ".ci").mkdir()
        (self.folder / ".config").mkdir()
        (self.folder / ".config/nextest.toml").write_text('profile.default.default-filter = "kind(lib)"')
        self.commit(0, {".ci/rotation.toml": SUITES, "Cargo.toml": MANIFEST.format("1.0.0"), "a": "v1.0.0\n", "b": "v1.0.0\n"})
        self.commit(10, {"other": ""})

    def commit(self, hour: int, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.folder / name).write_text(text)
        self.call("git", "add", ".")
        command = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "--allow-empty", "-m", "a"]
        self.call(*command, GIT_COMMITTER_DATE=f"{1_600_000_000 + 3600 * hour} +0000").check_returncode()

    def choose(self, turn: str = "3", base: str = "") -> subprocess.CompletedProcess[str]:
        return self.call(sys.executable, CI / "rotation.py", IMGCALC_CI_TURN=turn, IMGCALC_CI_BASE=base)

    def skipped(self, **settings: str) -> str:
        return "|".join(sorted(re.findall(r"\w::", self.choose(**settings).stdout)))

    def test_successive_commits_run_every_suite(self) -> None:
        skipped = []
        for _ in range(TURNS):
            self.commit(10, {})
            skipped.append(self.skipped(turn=""))
        self.assertCountEqual(skipped, ["a::", "b::", *["a::|b::"] * (TURNS - 2)])

    def test_what_is_left_out_is_named_and_not_set_up(self) -> None:
        chosen = self.choose(turn="1")
        self.assertEqual(chosen.stdout, "SKIP_TESTS=((binary(system)) & test(/^(a::)/)) - (kind(lib))\nSKIP_SETUP=own\n")
        self.assertIn("included  b: it is its turn\n  LEFT OUT  a\n", chosen.stderr)

    def test_a_change_counts_for_some_hours_or_since_the_named_base(self) -> None:
        self.commit(11, {"a": "new"})
        self.commit(14, {})
        self.assertEqual(self.skipped(), "b::")
        self.commit(16, {})
        self.assertEqual(self.skipped(), "a::|b::")
        self.assertEqual(self.skipped(base="HEAD~3"), "b::")

    def test_a_new_version_alone_is_no_change(self) -> None:
        self.commit(11, {"Cargo.toml": MANIFEST.format("1.1.0"), "a": "v1.1.0\n", "b": "v1.1.0 and more\n"})
        self.assertEqual(self.skipped(), "a::")

    def test_moved_and_untracked_files_count(self) -> None:
        (self.folder / "a").rename(self.folder / "moved")
        self.commit(11, {"Cargo.toml": MANIFEST.format("1.1.0")})
        (self.folder / "b ü").touch()
        self.assertEqual(self.skipped(), "")

    def test_everything_runs_with_new_settings_of_the_compiler(self) -> None:
        (self.folder / ".cargo").mkdir()
        self.commit(11, {".cargo/config.toml": ""})
        self.assertEqual(self.skipped(), "")

    def test_everything_runs_without_a_history(self) -> None:
        (self.folder / ".git/shallow").write_text(self.call("git", "rev-parse", "HEAD").stdout)
        shallow = self.choose()
        shutil.rmtree(self.folder / ".git")
        for chosen in (shallow, self.choose()):
            self.assertEqual((chosen.returncode, chosen.stdout), (0, "SKIP_TESTS=\nSKIP_SETUP=\n"))

    def test_changed_suites_get_only_the_time_that_the_turn_leaves(self) -> None:
        suites = SUITES.replace("seconds = 10", f"seconds = {SECONDS_MAX // 2 + 1}")
        self.commit(11, {".ci/rotation.toml": suites, "a": "new", "b": "new"})
        self.assertEqual([self.skipped(turn=turn) for turn in "0123"], ["b::", "a::", "a::", "a::"])
        self.assertIn("LEFT OUT  b, for lack of time, although b changed", self.choose(turn="0").stderr)

    def test_wrong_settings_are_refused(self) -> None:
        for chosen in (self.choose(base="nowhere"), self.choose(turn=str(TURNS))):
            self.assertEqual(chosen.returncode, 1)
            self.assertIn("error: IMGCALC_CI_", chosen.stderr)


class Suites(unittest.TestCase):
    def test_each_has_a_turn_and_watches_files_that_exist(self) -> None:
        for suite in tomllib.loads((CI / "rotation.toml").read_text()).values():
            self.assertIn(suite["turn"], range(TURNS))
            for path in suite["paths"]:
                self.assertTrue(any(CI.parent.glob(path.removeprefix(":!"))), path)

    def test_each_turn_leaves_time_for_changed_suites(self) -> None:
        suites = tomllib.loads((CI / "rotation.toml").read_text()).values()
        for turn in range(TURNS):
            self.assertLess(sum(suite["seconds"] for suite in suites if suite["turn"] == turn), 0.8 * SECONDS_MAX)


class CpuTime(InFolder):
    def test_orphans_count_and_failures_are_passed_on(self) -> None:
        self.call("cc", "-o", "cpu-time", CI / "cpu-time.c").check_returncode()

        def status(name: str, script: str) -> int:
            busy = "import time\nwhile time.process_time() < 0.3: pass"
            command = ["./cpu-time", "times", "sh", "-c", script, sys.executable, busy]
            return self.call(*command, NEXTEST_BINARY_ID="all", NEXTEST_TEST_NAME=name).returncode

        self.assertEqual(status("killed", "kill $$"), -signal.SIGTERM)
        self.assertEqual(status("orphan", 'id=$("$0" -c "$1" & echo $!); while kill -0 $id; do sleep 0.1; done; exit 3'), 3)
        seconds, _, _, name = self.call(sys.executable, CI / "slowest.py", "times").stdout.splitlines()[2].split()
        self.assertEqual(name, "orphan")
        self.assertGreaterEqual(float(seconds), 0.3)
