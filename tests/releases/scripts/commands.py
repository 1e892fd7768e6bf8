"""The commands, flags, values and aliases of the programs: `imgcalc data import --on-bad=skip`."""

import re
from collections.abc import Iterator
from pathlib import Path

import declarations
from programs import NAMES, Programs


class Commands:
    def __init__(self, programs: Programs) -> None:
        self.programs = programs
        self.helps: dict[str, tuple[list[str], list[str]]] = {}

    def shown(self, command: str) -> tuple[list[str], list[str]]:
        """What the help of a command shows: its subcommands; and its flags, their values and their variables."""
        if command not in self.helps:
            text = self.programs.run(f"{command} --help")
            listed = re.search(r"(?ms)^Commands:\n(.*?)\n\n", text)
            verbs = [verb for verb in re.findall(r"(?m)^  (\S+)", listed[1] if listed else "") if verb != "help"]
            options: list[str] = []
            for short, flag, about in re.findall(r"(?ms)^  (?:(-\w), | {4})(--[\w-]+)(.*?)(?=^  (?:-\w, | {4})--|\Z)", text):
                values = re.findall(r"(?m)^ +- ([\w-]+)(?::|$)", about)
                about = " ".join(about.split())
                values += re.findall(r"[\w-]+", "".join(re.findall(r"\[possible values: (.*?)\]", about)))
                options += [flag, *filter(None, [short]), *(f"{flag}={value}" for value in values)]
                options += [f"${variable}" for variable in re.findall(r"\[env: (\w+)", about)]
            self.helps[command] = verbs, options
        return self.helps[command]

    def accepts(self, command: str, word: str) -> bool:
        """Also true for aliases and hidden flags."""
        verbs, options = self.shown(command)
        if word in verbs or word in options:
            return True
        if word.startswith("$"):
            return False
        done = self.programs.attempt(f"{command} {word} --help")
        if word.startswith("-"):
            return done.returncode == 0 or "a value is required" in done.stderr
        # A command without subcommands would take the word as its argument.
        return done.returncode == 0 and done.stdout != self.programs.run(f"{command} --help")

    def has(self, line: str) -> bool:
        command, _, word = line.rpartition(" ")
        return self.accepts(command, word)

    def record(self, source: Path) -> Iterator[str]:
        code = declarations.rust(source)
        aliases = re.findall(r'alias = "([\w-]+)"', code)
        hidden = re.findall(r"#\[arg\(.*hide = true.*\n(?: *#.*\n)* *(\w+):", code)
        unlisted = {f"--{name.replace('_', '-')}" for name in aliases + hidden} | set(aliases)
        commands = list(NAMES)
        for command in commands:
            verbs, options = self.shown(command)
            commands += [f"{command} {verb}" for verb in verbs]
            words = verbs + options + [word for word in unlisted if self.accepts(command, word)]
            yield from (f"{command} {word}" for word in words if word not in ("-h", "--help"))
