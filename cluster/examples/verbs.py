"""Code shared by the examples in this folder. `imgcalc scale` calls each in three ways; SETTING comes from pools.toml.

    SETTING start NAME ARGUMENT…
    SETTING list
    SETTING stop NAME

The scaler reads every line on stdout as a worker. So importing this module sends all other output to stderr, including that of
child processes. Import it before any library that may print.
"""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Callable, Iterable

# With `--pools`, the folder on this machine that holds the worker's credentials. The last argument names it too.
CREDENTIALS = os.environ.get("IMGCALC_SEND_CREDENTIALS")

STDOUT = os.dup(1)
os.dup2(2, 1)


def run(
    start: Callable[[str, str, str], None],
    workers: Callable[[], Iterable[tuple[str, str, str]]],
    stop: Callable[[str], None],
    copy: str | None = None,
) -> None:
    """Runs the verb given on the command line.

    `start` gets the setting, the name of a worker and its shell command. `workers` yields the name and the state of each
    worker, and the reason for that state. `stop` gets a name. `copy` is the folder to which `start` copies CREDENTIALS, if it does.
    """
    setting, verb, *rest = sys.argv[1:]
    if verb == "start" and CREDENTIALS and copy:
        start(setting, rest[0], f"imgcalc-worker {shlex.join(rest[1:-1])} --credentials {copy}")
    elif verb == "start":
        start(setting, rest[0], f"imgcalc-worker {shlex.join(rest[1:])}")
    elif verb == "list":
        with open(STDOUT, "w", encoding="utf-8", errors="replace") as stdout:
            for name, state, reason in workers():
                print(name, state, *reason.split(), file=stdout)
    elif verb == "stop":
        stop(rest[0])
    else:
        sys.exit(f"{verb!r} must be start, list or stop")
