"""Asks the programs about the contents of a fixture, and compares their answers with recorded ones.

A question is a command, or a request to a server: `imgcalc-host plain.onnx => GET /v2`, or a command that calls a server
at ADDRESS: `imgcalc-host plain.onnx => imgcalc classify --host ADDRESS …`.
"""

import json
import math
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

from programs import Programs, Server, ensure

# Recorded instead of a value that differs from run to run or between releases. The field must still exist.
ANY = "<any>"
# Fields that are no stored data: the second names that they had in the first release, and estimates.
IGNORED = {"standing", "host", "places", "place", "account", "bytes_asked", "bytes_moved", "jpeg", "seconds_left", "device_seconds"}
# Processors differ in the last digits of a prediction, and sooner in those of a net's output.
TOLERANCE, NET_TOLERANCE = 1e-6, 1e-3


class Asker(ExitStack):
    """Asks questions. A server that a question needs runs until the end of the `with` block."""

    def __init__(self, programs: Programs) -> None:
        super().__init__()
        self.programs = programs
        self.servers: dict[str, Server] = {}

    def ask(self, question: str) -> Any:
        server, _, command = question.rpartition(" => ")
        if server:
            if server not in self.servers:
                self.servers[server] = self.enter_context(self.programs.serving(server))
            command = command.replace("ADDRESS", self.servers[server].address)
        if command.startswith("GET "):
            text = self.servers[server].get(command.removeprefix("GET "))
        elif command.startswith("imgcalc data cat "):
            return " ".join(self.programs.run(command).split())
        else:
            text = self.programs.run(f"{command} --json")
        return json.loads(text.replace(str(self.programs.root), "."))

    def check(self, question: str, recorded: Any) -> None:
        answer = self.ask(question)
        if question.startswith("imgcalc nets "):
            # Later releases may have more built-in nets.
            names = [entry["net"]["name"] for entry in recorded["nets"]]
            answer["nets"] = [entry for entry in answer["nets"] if entry["net"]["name"] in names]
        if "GET /v2/models/" in question and "outputs" in recorded:
            # Like fields, outputs may be added, because clients find them by name.
            del answer["outputs"][len(recorded["outputs"]) :]
        if question.endswith("GET /v2"):
            # Later releases may support more extensions of the protocol.
            answer["extensions"] = [name for name in answer["extensions"] if name in recorded["extensions"]]
        ensure_kept(recorded, answer, NET_TOLERANCE if " classify " in question else TOLERANCE)


def ensure_kept(old: Any, new: Any, tolerance: float = TOLERANCE) -> None:
    found = list(differences(old, new, tolerance, ""))
    more = f"; and {len(found) - 3} more" if len(found) > 3 else ""
    ensure(not found, "; ".join(found[:3]) + more)


def differences(old: Any, new: Any, tolerance: float, path: str) -> Iterator[str]:
    """Fields may be added, but none may change or vanish."""
    if isinstance(old, dict) and isinstance(new, dict):
        for field in old.keys() - IGNORED:
            if field in new:
                yield from differences(old[field], new[field], tolerance, f"{path}.{field}")
            else:
                yield f"{path}.{field} is gone"
    elif isinstance(old, list) and isinstance(new, list):
        if len(old) == len(new):
            for index, (one, other) in enumerate(zip(old, new)):
                yield from differences(one, other, tolerance, f"{path}[{index}]")
        else:
            yield f"{path or 'the answer'} has {len(new)} elements instead of {len(old)}"
    elif type(old) is float and type(new) in (float, int):
        if not math.isclose(old, new, rel_tol=tolerance, abs_tol=tolerance):
            yield f"{path} is {new} instead of {old}"
    elif old != ANY and (type(old), old) != (type(new), new):
        yield f"{path or 'the answer'} is {json.dumps(new)[:200]} instead of {json.dumps(old)[:200]}"
