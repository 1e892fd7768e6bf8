"""Asks the programs about the contents of a fixture, and compares their answers with recorded ones.

A question is a command, or a request to a server: `imgcalc-host plain.onnx => GET /v2`, or a command that calls a server
at ADDRESS: `imgcalc-host plain.onnx => imgcalc classify --host ADDRESS …`.
"""

import json
import math
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import specs
from programs import BASE, Programs, Server, ensure

# Recorded instead of a value that differs from run to run or between releases. The field must still exist.
ANY = "<any>"
# The paths of such fields, by the end of the question.
VARYING = {
    " df": ("data_dir.bytes", "data_dir.parts"),
    " status stopped": ("seconds_left",),
    " /api/overview": ("place",),
    "/ranked": ("baseline_table",),
    " /v2": ("version",),
}
# Processors differ in the last digits of a prediction, and sooner in those of a net's output.
TOLERANCE, NET_TOLERANCE = 1e-6, 1e-3


def questions(programs: Programs) -> Iterator[str]:
    """What is recorded for a new fixture."""

    def files(pattern: str) -> list[str]:
        return sorted(str(file.relative_to(programs.root)) for file in programs.root.glob(pattern))

    for imgcalc in ("imgcalc", "imgcalc --data-dir data-snapshot"):
        yield f"{imgcalc} ls"
        for build in specs.BUILDS:
            yield f"{imgcalc} status {build}"
        yield f"{imgcalc} gc --older-than 0s"
    yield from (f"imgcalc explore {build} --all" for build in specs.BUILDS)
    for options in ("", " --baselines", " --buckets", " --space 1000B --limit 1"):
        yield f"imgcalc explore chain{options}"
    for subject in ("hyper", "hyper 0", "nets", "nets --net 0", "embedding", "sensitivity"):
        yield f"imgcalc explain {subject}"
    yield from ("imgcalc df", "imgcalc rm build chain", f"imgcalc weights --base {BASE}", f"imgcalc nets --base {BASE}")
    for dataset in ("shapes", "grey", "scenes", "tiles"):
        yield from (f"imgcalc {verb} {dataset} --base {BASE}" for verb in ("data verify", "data stats", "inspect"))
    columns = files("base/columns/*/*/rg-00000")
    yield from (f"imgcalc inspect {file}" for file in files("inputs/*.ic") + files("*.onnx") + columns[:1])
    yield from (f"imgcalc data cat {file} --images 0..1" for file in columns)
    inputs = " ".join(files("inputs/*.png") + files("inputs/*.1x1-*.ic"))
    for packages in ("plain.onnx", "steps.onnx steps.first.onnx"):
        yield f"imgcalc-host {packages} => imgcalc classify --host ADDRESS {inputs}"
        yield f"imgcalc-host {packages} => GET /v2/models/chain"
    yield "imgcalc-host plain.onnx => GET /v2"
    yield "imgcalc web => GET /api/overview"
    for view in ("brief", "formats", "ranked", "explore", "tasks", "trainings"):
        yield f"imgcalc web => GET /api/builds/chain/{view}"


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

    def record(self, question: str) -> Any:
        answer = self.ask(question)
        for path in (path for end, paths in VARYING.items() if question.endswith(end) for path in paths):
            *parents, field = path.split(".")
            place = answer
            for parent in parents:
                place = place[parent]
            place[field] = ANY
        return answer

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
        for field in old:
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
