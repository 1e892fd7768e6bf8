"""A Python for IMGCALC_PYTHON that has already imported the libraries, which takes far longer than converting a tiny model.

`warm_python.py FOLDER` writes the program FOLDER/python, and runs each script that this gets in a fork, until it is killed.
"""

import gc
import importlib
import json
import os
import runpy
import shlex
import socket
import socketserver
import sys
import traceback
from pathlib import Path

LIBRARIES = ["torch", "torch.onnx", "onnx", "timm", "transformers.modeling_utils"]
# The other verbs of `worker/export/run.py` must work without PyTorch, so they get a new Python, as does a call with other packages.
PROGRAM = """#!/bin/sh
[ "$PYTHONPATH" = {packages} ] && case "${{1##*/}} $2 $3" in
"run.py as_onnx "* | "run.py convert "* | "run.py export "* | "run.py need torch" | "test_hub_nets.py "*)
    exec {python} -S {script} {folder} "$@" ;;
esac
exec {python} "$@"
"""


class Server(socketserver.ForkingMixIn, socketserver.UnixStreamServer):
    def finish_request(self, request: socket.socket, _address: str) -> None:
        for number, stream in enumerate(socket.recv_fds(request, 1, 3)[1]):
            os.dup2(stream, number)
        sys.stdout, sys.stderr = sys.__stdout__, sys.__stderr__
        sys.argv, folder, variables = json.loads(request.makefile().readline())
        os.chdir(folder)
        os.environ.clear()
        os.environ.update(variables)
        sys.path.insert(0, str(Path(sys.argv[0]).parent))
        # Forks would all draw the same numbers, and so hide a missing seed.
        sys.modules["torch"].seed()
        try:
            runpy.run_path(sys.argv[0], run_name="__main__")
        except Exception:  # noqa: BLE001
            traceback.print_exc()
        else:
            sys.stdout.flush()
            request.sendall(b"ok")


def listening(folder: Path) -> Server:
    """Call this before PyTorch computes anything, because its threads do not survive a fork."""
    for library in LIBRARIES:
        importlib.import_module(library)
    gc.freeze()
    server = Server(str(folder / "socket"), socketserver.BaseRequestHandler)
    words = {"packages": os.environ["PYTHONPATH"], "python": sys.executable, "script": __file__, "folder": str(folder)}
    draft = folder / "python.part"
    draft.write_text(PROGRAM.format_map({name: shlex.quote(word) for name, word in words.items()}))
    draft.chmod(0o700)
    draft.rename(folder / "python")
    return server


def succeeds(folder: Path, command: list[str]) -> bool:
    with socket.socket(socket.AF_UNIX) as server:
        server.connect(str(folder / "socket"))
        socket.send_fds(server, [b" "], [0, 1, 2])
        server.sendall(json.dumps([command, str(Path.cwd()), dict(os.environ)]).encode() + b"\n")
        return server.makefile().read() == "ok"


if __name__ == "__main__":
    place = Path(sys.argv[1]).resolve()
    if sys.argv[2:]:
        sys.exit(0 if succeeds(place, sys.argv[2:]) else 1)
    listening(place).serve_forever()
