"""Records which fields commands print as JSON, and finds those that are gone or have another type.

A file of fields has a line for each command, and under it a line for each object that the command prints:

    joint: imgcalc status tuned
        . state:string spending:{} chain:[{}] missing:[string]
        .spending limit:string money:any
        .chain[] accuracy:number

Values differ from run to run. So any value may be null and any list empty, and only what all elements of a list have is recorded.
"""

import re
from collections.abc import Iterator
from typing import Any

FILE = "json-fields.txt"
TYPES = {bool: "boolean", int: "number", float: "number", str: "string", dict: "{}", list: "[]"}
OBJECT = TYPES[dict]
LIST = TYPES[list]
# For a value that was null, or had several types.
ANY = "any"
# The paths of values whose keys are names, or whose layout depends on which net, settings or variant has won.
OPEN = re.compile(
    r"\.(classes|steps)|.*\.(net|is|found_net|found_hyper|hyper|point|parameters|of|chapter|standing|phase|versions)"
)
# The paths of fields that are printed only after certain measurements, or for certain winners.
OPTIONAL = re.compile(
    r"\.(left_out|control|worker_warnings)"
    r"|.*\.lead\.(gain|breakdown|code|names)"
    r"|.*\.(accuracy_equal_training|input_bytes|wrong_reference|suspects|obstacle)"
    r"|.*\.(best|chain|last|students)\.(scaled_jpeg|calibrations|deferred|watched)"
    r"|.*\.package\.codebook|.*\.model\.(via_input|whole_files)"
)

# The type of each field, by its path. In a path, [] stands for the elements of a list.
Fields = dict[str, str]


def common(values: list[Any], path: str = "") -> Fields:
    """The fields that all these values have.

    >>> print(text({"ls": common([{"rows": [{"id": 1, "note": ""}, {"id": 0.5}], "net": {"width": 4}, "best": None}])}), end="")
    ls
        . rows:[{}] net:any best:any
        .rows[] id:number
    """
    values = [value for value in values if value is not None]
    types = {TYPES[type(value)] for value in values}
    kind = types.pop() if len(types) == 1 else ANY
    if kind != LIST and OPEN.fullmatch(path):
        kind = ANY
    fields = {path: kind}
    if kind == LIST:
        fields |= common([element for value in values for element in value], path + LIST)
    elif kind == OBJECT and all(map(str.isidentifier, values[0])):
        for name in values[0]:
            if all(name in value for value in values) and not OPTIONAL.fullmatch(f"{path}.{name}"):
                fields |= common([value[name] for value in values], f"{path}.{name}")
    return fields


def fault(path: str, kind: str, printed: Any) -> str | None:
    values = [printed]
    reached = ""
    for step in re.findall(r"\[\]|\.\w+", path):
        reached += step
        name = step.removeprefix(".")
        parents = [value for value in values if value is not None]
        if step == LIST:
            values = [element for parent in parents if isinstance(parent, list) for element in parent]
            is_gone = not any(isinstance(parent, list) for parent in parents)
        else:
            values = [parent[name] for parent in parents if isinstance(parent, dict) and name in parent]
            is_gone = not values
        if parents and is_gone:
            return f"{reached} is gone"
    types = {TYPES[type(value)] for value in values if value is not None}
    if types and kind != ANY and kind not in types:
        return f"{path} has the type {min(types)} instead of {kind}"
    return None


def faults(fields: Fields, printed: Any) -> list[str]:
    """How `printed` would break a script that reads these fields.

    >>> fields = parse(text({"ls": common([{"rows": [{"id": 1, "tags": ["a"]}], "best": {"id": 1}}])}))["ls"]
    >>> faults(fields, {"rows": [], "best": None, "added": 1})
    []
    >>> faults(fields, {"rows": [{"tags": [1]}], "best": None})
    ['.rows[].id is gone', '.rows[].tags[] has the type number instead of string']
    >>> faults(fields, [{"rows": []}])
    ['.rows is gone', '.best is gone']
    """
    found = (fault(path, kind, printed) for path, kind in fields.items())
    return list(dict.fromkeys(filter(None, found)))


def lines(fields: Fields) -> Iterator[str]:
    def spelled(path: str) -> str:
        return f"[{spelled(path + LIST)}]" if fields[path] == LIST else fields[path]

    members: dict[str, list[str]] = {}
    for path in fields:
        if path and not path.endswith(LIST):
            parent, _, name = path.rpartition(".")
            members.setdefault(parent, []).append(f"{name}:{spelled(path)}")
    return (f"    {parent or '.'} {' '.join(names)}" for parent, names in members.items())


def text(commands: dict[str, Fields]) -> str:
    return "".join(f"{line}\n" for command, fields in commands.items() for line in (command, *lines(fields)))


def parse(text: str) -> dict[str, Fields]:
    """Lines that begin with # are comments."""
    commands: dict[str, Fields] = {}
    fields: Fields = {}
    for line in text.splitlines():
        if line.startswith(" "):
            parent, *members = line.split()
            for name, kind in (member.split(":") for member in members):
                path = f"{parent.rstrip('.')}.{name}"
                while kind.startswith("["):
                    fields[path] = LIST
                    path += LIST
                    kind = kind[1:-1]
                fields[path] = kind
        elif line and not line.startswith("#"):
            fields = commands.setdefault(line, {})
    return commands
