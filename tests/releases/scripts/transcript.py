"""Programs that keep the JSON which their commands print."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import extra
from extra_programs import ask
from joint_commands import asks_for_budget
from programs import Programs

# These commands are asked for JSON even if the caller ignores what they print.
OFFERS_JSON = re.compile(
    r"imgcalc (build|confirm|convert|data (append|columns|drop-pixels|import)|decode|deploy|encode|extend|find|nets add|plan"
    r"|predict|refine|weights add) (?!.*--(json|spec-only))"
)
# What differs between two runs of one command, with what stands for it in the command's name.
PLACEHOLDERS = {
    r"127\.0\.0\.1:\d+": "ADDRESS",
    r"(?<=--format )\dx\d-\S+": "FORMAT",
    r"(?<=--budget )\S+": "BUDGET",
    r"( \S+/\S+\.(png|jpg|ic)){2,}": " FILES",
    r" +--json$": "",
    r"  +": " ",
}


class Transcript(Programs):
    def __init__(self, folder: Path, root: Path) -> None:
        super().__init__(folder, root)
        self.environment = extra.programs_in(folder, root).environment
        # By the names of the commands. A repeated one also has its number.
        self.printed: dict[str, Any] = {}

    def keep(self, command: str, answer: Any) -> None:
        for pattern, placeholder in PLACEHOLDERS.items():
            command = re.sub(pattern, placeholder, command)
        name = command
        runs = 1
        while name in self.printed:
            runs += 1
            name = f"{command} (run {runs})"
        self.printed[name] = answer

    def attempt(self, command: str) -> subprocess.CompletedProcess[str]:
        if OFFERS_JSON.match(command):
            command += " --json"
        ended = super().attempt(command)
        # How often a budget is too small depends on the machine.
        if command.endswith(" --json") and ended.stdout and not asks_for_budget(ended.stderr):
            self.keep(command, json.loads(ended.stdout))
        return ended

    def describe(self, *builds: str) -> None:
        for build in builds:
            for verb in ("status", "explore"):
                self.json(f"imgcalc {verb} {build}")

    def describe_package(self, name: str) -> None:
        self.json(f"imgcalc inspect {name}.onnx")
        question = f"imgcalc-host {name}.onnx => GET /v2/models/{name}"
        self.keep(question, ask(self, question))
