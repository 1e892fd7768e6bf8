"""`make demo`: a build with two budgets, on three coordinators and two workers of this machine. A worker and the leader are killed.

demo.py IMGCALC FASHION_MNIST FOLDER [OPTION...]    The options go to `imgcalc find`, and must include --time and --budget.
"""

import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

NAME = "fashion-mnist"
CLASSES = "--classes=t-shirt,trouser,pullover,dress,coat,sandal,shirt,sneaker,bag,ankle-boot"
POOLS = '[[pool]]\nname = "local"\nmax = 2\nthreads = 1\nworker = ["--base", {base}]\n'
SHOWN_ROWS = 6


def say(text: str) -> None:
    print(f"\n== {text}", flush=True)


def free_addresses(count: int) -> list[str]:
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    process.wait()


class Group:
    """The processes of the demo. `stack` ends them, the newest first."""

    def __init__(self, program: str, folder: Path, stack: ExitStack) -> None:
        self.program = program
        self.folder = folder
        self.stack = stack
        self.addresses = free_addresses(3)
        self.variables = {**os.environ, "IMGCALC_TO": ",".join(self.addresses), "IMGCALC_DATA_DIR": str(folder)}

    def start(self, *words: str, log: str | None = None) -> subprocess.Popen[bytes]:
        """Without a `log`, its output goes to the terminal."""
        print(f"$ imgcalc {shlex.join(words)}{' &' if log else ''}", flush=True)
        output = self.stack.enter_context((self.folder / log).open("w")) if log else None
        process = subprocess.Popen([self.program, *words], env=self.variables, stdout=output, stderr=output)
        self.stack.callback(stop, process)
        return process

    def run(self, *words: str) -> None:
        # With 3, `deploy` has said that its package is slower than the limit.
        if self.start(*words).wait() not in (0, 3):
            sys.exit(f"the demo has failed; the logs are in {self.folder}")

    def ask(self, *words: str) -> Any:
        return json.loads(subprocess.check_output([self.program, *words, "--json"], env=self.variables))


def wait_for(find: Callable[[], Any], process: subprocess.Popen[bytes]) -> Any:
    """The first true result of `find`, which must come while the process runs."""
    while process.poll() is None:
        if found := find():
            return found
        time.sleep(0.3)
    sys.exit(f"the demo has failed: {process.args!r} has ended early")


def worker_process(scaler: subprocess.Popen[bytes], name: str) -> int:
    """Only the scaler's own children are considered."""
    lists = Path(f"/proc/{scaler.pid}/task").glob("*/children")
    children = [int(pid) for children in lists for pid in children.read_text().split()]
    return next(pid for pid in children if name in Path(f"/proc/{pid}/cmdline").read_text().split("\0"))


def main(program: str, images: str, place: str, *options: str) -> None:
    folder = Path(place).resolve()
    base = folder / "base"
    # The addresses differ from run to run, so an earlier group cannot go on.
    shutil.rmtree(folder / "group", ignore_errors=True)
    out = folder / "group"
    out.mkdir(parents=True)
    base.mkdir(exist_ok=True)
    with ExitStack() as stack:
        group = Group(program, out, stack)
        say("Start three coordinators, and a scaler that starts up to two workers")
        numbered = list(enumerate(group.addresses, 1))
        peers = ",".join(f"{number}={address}" for number, address in numbered)
        coordinators = {
            number: group.start("coordinator", f"--id={number}", f"--peers={peers}", f"--data-dir={out}/c{number}", log=f"c{number}.log")
            for number, _ in numbered
        }
        (out / "pools.toml").write_text(POOLS.format(base=json.dumps(str(base), ensure_ascii=False)))
        scaler = group.start("scale", str(out / "pools.toml"), log="scale.log")
        wait_for(lambda: group.ask("pools"), scaler)

        say("Import the images, and submit a search with a budget for inference and one for training")
        group.run("find", images, CLASSES, f"--name={NAME}", f"--base={base}", *options, "--spec-only")
        spec = str(out / "specs" / f"{NAME}.toml")
        report = folder / "report.html"
        build = group.start("submit", spec, "--wait", f"--report={report}")

        def trains(worker: dict[str, Any]) -> bool:
            return "train" in (worker["task"] or "")

        worker = wait_for(lambda: next(filter(trains, group.ask("workers", "list")), None), build)
        say(f"kill -9 the worker {worker['name']}, during its task `{worker['task']}`")
        os.kill(worker_process(scaler, worker["name"]), signal.SIGKILL)
        leader = next(member["id"] for member in group.ask("peers", "list")["members"] if member["leads"])
        say(f"kill -9 the leader, coordinator {leader}")
        coordinators[leader].kill()
        if build.wait() != 0:
            sys.exit(f"the build has failed; the logs are in {out}")

        say("Package the answer, and run it on the test images")
        package = folder / f"{NAME}.onnx"
        table = out / "answers.csv"
        package.unlink(missing_ok=True)
        group.run("deploy", NAME, f"--out={package}")
    # The group has ended, so these commands work alone.
    with ExitStack() as stack:
        group.stack = stack
        del group.variables["IMGCALC_TO"]
        # The package adds its own border, so it needs the images at their own size.
        unpacked = f"--base={out}/unpacked"
        group.run("data", "import", images, CLASSES, f"--name={NAME}", unpacked, "--size=28", "--limit=1000")
        group.run("data", "export", NAME, unpacked, f"--out={out}/images")
        group.run("predict", f"{out}/images/test", f"--model={package}", f"--out={table}")
    lines = table.read_text().splitlines()
    say(f"Some rows of {table}")
    print(*lines[:: max(1, len(lines) // SHOWN_ROWS)], sep="\n")
    say(f"The build's report is {report}")


if __name__ == "__main__":
    main(*sys.argv[1:])
