"""The fields of specs and pools files, and the words that they take.

Each is written as the smallest TOML that reaches it, such as `net = { name = "small_resnet", width = 0 }`. None of these
is a valid file. The program's error tells whether it knows the names, and lists the right ones in place of `zzz`.
"""

import re
from collections.abc import Iterator

from programs import Programs, ensure

COMMANDS = {"spec": "imgcalc plan probe.toml", "pools": "imgcalc --data-dir data-pools scale probe.toml --dry-run"}
UNKNOWN = re.compile(r"unknown (?:field|variant) `|unexpected keys in table")


class Fields:
    def __init__(self, programs: Programs, kind: str) -> None:
        self.programs, self.command = programs, COMMANDS[kind]
        ensure(not self.has("zzz = 0"), f"the error of `{self.command}` for an unknown field has changed; adapt fields.py")

    def error(self, text: str) -> str:
        (self.programs.root / "probe.toml").write_text(text)
        return self.programs.attempt(self.command).stderr

    def has(self, line: str) -> bool:
        return not UNKNOWN.search(self.error(line))

    def listed(self, kind: str, text: str) -> list[str]:
        """The names of the fields or variants that could stand in place of `zzz`."""
        error = self.error(text)
        if kind == "field" and (keys := re.search(r"unexpected keys in table: zzz, available keys: (.*)", error)):
            return keys[1].split(", ")
        return re.findall(r"`([^`]+)`", error.partition(f"unknown {kind} `zzz`")[2].partition("\n")[0])

    def record(self) -> Iterator[str]:
        return self.table("@")

    def table(self, place: str) -> Iterator[str]:
        """Everything in the table whose entries go where `place` has an @."""
        for field in self.listed("field", place.replace("@", "zzz = 0")):
            yield from self.value(place.replace("@", f"{field} = @"))

    def value(self, place: str) -> Iterator[str]:
        """Everything in the value that goes where `place` has an @."""

        def at(value: str) -> str:
            return place.replace("@", value)

        yield at("0")
        # Tables first, because a table also accepts a list of its fields' values.
        for table in ("{ @ }", "[{ @ }]"):
            if found := list(self.table(at(table))):
                yield from found
                return
        # A table whose name decides which other fields it has. If any other key takes the same words, it is a map instead.
        names = self.listed("variant", at('{ name = "zzz" }'))
        if names and not self.listed("variant", at('{ any = "zzz" }')):
            for name in names:
                yield at(f'{{ name = "{name}" }}')
                yield from self.table(at(f'{{ name = "{name}", @ }}'))
            return
        for form in ('"@"', '["@"]', "{ any = { @ = 0 } }"):
            if words := self.listed("variant", at(form).replace("@", "zzz")):
                for word in words:
                    yield at(form).replace("@", word)
                    if form == '"@"':
                        yield from self.table(at(f"{{ {word} = {{ @ }} }}"))
                return
