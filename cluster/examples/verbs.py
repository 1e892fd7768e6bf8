"""Code shared by the examples in this folder. `imgcalc scale` calls each in three ways; SETTING comes from pools.toml.

    SETTING start NAME ARGUMENT…
    SETTING list
    SETTING stop NAME
"""

import shlex
import sys


def run(start, workers, stop):
    """Runs the verb given on the command line.

    `start` gets the setting, the name of a worker and its shell command. `workers` yields the name and the state of each
    worker, and the reason for that state. `stop` gets a name.
    """
    setting, verb, *rest = sys.argv[1:]
    if verb == "start":
        start(setting, rest[0], f"imgcalc-worker {shlex.join(rest[1:])}")
    elif verb == "list":
        for worker in workers():
            print(*worker)
    elif verb == "stop":
        stop(rest[0])
    else:
        sys.exit(f"{verb!r} must be start, list or stop")
