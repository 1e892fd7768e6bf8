"""Code shared by the examples in this folder. `imgcalc scale` calls each in three ways; SETTING comes from pools.toml.

    SETTING start NAME ARGUMENT…
    SETTING list
    SETTING stop NAME
"""

import os
import shlex
import sys

# With `--pools`, the folder on this machine that holds the worker's credentials. The last argument names it too.
CREDENTIALS = os.environ.get("IMGCALC_SEND_CREDENTIALS")


def run(start, workers, stop, copy=None):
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
        for worker in workers():
            print(*worker)
    elif verb == "stop":
        stop(rest[0])
    else:
        sys.exit(f"{verb!r} must be start, list or stop")
