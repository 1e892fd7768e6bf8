"""Everything that a release offers to other programs, as lines that begin with their kind."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from pathlib import Path

import declarations
import routes
from commands import Commands
from fields import COMMANDS, Fields
from programs import Programs

KINDS = ("command", *COMMANDS, "page-route", "host-route", "host-metric", "coordinator-metric", *declarations.READERS)


def open_kind(
    kind: str, programs: Programs, source: Path, servers: ExitStack
) -> tuple[Callable[[], Iterable[str]], Callable[[str], bool]]:
    """One function that lists the names of a kind, and one that tells whether a name still works."""
    if kind == "command":
        commands = Commands(programs)
        return lambda: commands.record(source), commands.has
    if kind in COMMANDS:
        fields = Fields(programs, kind)
        return fields.record, fields.has
    if kind in declarations.READERS:
        names = set(declarations.READERS[kind](source))
    else:
        owner, what = kind.split("-")
        server = servers.enter_context(programs.serving(routes.SERVERS[owner]))
        if what == "route":
            return lambda: routes.declared(source, owner), lambda route: routes.has(server, route)
        names = set(routes.metrics(server))
    return lambda: names, names.__contains__


def record(programs: Programs, source: Path) -> Iterator[str]:
    for kind in KINDS:
        with ExitStack() as servers:
            names, _ = open_kind(kind, programs, source, servers)
            yield from (f"{kind} {name}" for name in sorted(set(names())))
