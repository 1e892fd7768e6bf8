"""Starts builds and reads their results, through the `imgcalc web` server.

It needs the program `imgcalc`. Only data frames and plots need more packages: pandas and matplotlib.
"""

import collections.abc
import html
import json
import logging
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
import weakref

__all__ = ["Build", "BuildError", "Client", "Report"]

# Build states in which `wait` keeps waiting.
_OPEN = ("running", "paused")


class BuildError(RuntimeError):
    """A request about builds was refused, or the server is not responding."""


class Client:
    """A connection to the coordinators on this machine or in a group.

    `link` is the link printed by a running `imgcalc web`. Without it, the client starts its own server, which shuts down
    with the client. This server uses the coordinators at `to` ("host:port,…") with the `credentials` folder, or the builds
    in `data_dir`. The defaults are the same as on the command line. With `workers`, it also runs a coordinator and that
    many workers on this machine, so that builds can be started here. `program` is the path of `imgcalc`; the default is
    the one installed with this package, or else the one in PATH.
    """

    def __init__(
        self,
        link: str | None = None,
        *,
        to: str | None = None,
        credentials: str | pathlib.Path | None = None,
        data_dir: str | pathlib.Path | None = None,
        workers: int | None = None,
        threads: int = 2,
        program: str | pathlib.Path | None = None,
    ):
        self._server = None
        if link is None:
            options = {"--to": to, "--credentials": credentials, "--data-dir": data_dir, "--workers": workers}
            if workers is not None:
                options["--threads"] = threads
            command = [str(program or _installed()), "web", "--listen", "127.0.0.1:0", "--until-stdin-closes"]
            for option, value in options.items():
                if value is not None:
                    command += [option, str(value)]
            self._server, link = _start(command)
            self._end = weakref.finalize(self, _end, self._server)
        address, _, token = link.partition("#token=")
        if not token:
            raise BuildError(f"{address} has no token; copy the whole link that `imgcalc web` prints")
        self._address = address
        self._token = token
        # Ignores the environment's proxy settings, because the server runs on this machine.
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def submit(self, spec: str | pathlib.Path | dict, *, priority: int = 0, hardware: str | None = None) -> "Build":
        """Starts a build, or resumes it if it already exists. `spec` is a path, a TOML string or a dictionary."""
        query = {"priority": priority}
        if hardware is not None:
            query["hardware"] = hardware
        if isinstance(spec, dict):
            text = json.dumps(spec)
        elif isinstance(spec, str) and "\n" in spec:
            text = spec
        else:
            path = pathlib.Path(spec).resolve()
            text = path.read_text(encoding="utf-8-sig")
            # Paths in the file are relative to its folder.
            query["folder"] = str(path.parent)
        return Build(self, self._post("builds?" + urllib.parse.urlencode(query), text)["build"])

    def build(self, name: str) -> "Build":
        """An existing build, by its id, a prefix of its id, or its name."""
        return Build(self, self._get(f"builds/{_quoted(name)}")["build"])

    def builds(self):
        """All builds as a data frame, oldest first."""
        return _frame(self._get("overview")["builds"])

    def workers(self):
        """The workers that have reported recently, as a data frame."""
        return _frame(self._get("overview")["workers"])

    def close(self) -> None:
        """Shuts down the server if this client started it. Builds continue if their coordinators run elsewhere."""
        if self._server is not None:
            self._end()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def _get(self, path: str, read=json.load):
        return self._call(urllib.request.Request(self._address + "api/" + path), read)

    def _post(self, path: str, body: str | dict | None = None):
        text = body if isinstance(body, str) else json.dumps(body or {})
        kind = "text/plain" if isinstance(body, str) else "application/json"
        request = urllib.request.Request(self._address + "api/" + path, text.encode(), {"Content-Type": kind})
        return self._call(request)

    def _call(self, request: urllib.request.Request, read=json.load):
        request.add_header("Authorization", f"Bearer {self._token}")
        try:
            with self._opener.open(request) as answer:
                return read(answer)
        except urllib.error.HTTPError as error:
            try:
                found = json.load(error)
                line = f"line {found['line']}: " if found["line"] else ""
                why = line + found["error"]
            except (ValueError, KeyError, TypeError):
                why = str(error)
            raise BuildError(why) from None
        except OSError as error:
            raise BuildError(f"the `imgcalc web` server is not answering: {error}") from error


class Build:
    """One build. Nothing is cached: every method asks the server.

    A prediction or a conversion has only `status`, `wait`, `log`, `pause`, `resume` and `cancel`.
    """

    def __init__(self, client: Client, id: str):
        self._client = client
        self.id = id

    def __repr__(self) -> str:
        return f"<imgcalc.Build {self.id}>"

    def status(self) -> dict:
        """Progress and results, with the same fields as `imgcalc status --json`."""
        return self._client._get(self._path())

    def wait(self, *, progress: bool = True) -> "Build":
        """Waits until the build has ended. Ctrl-C interrupts the wait but does not stop the build."""
        shown = ""
        try:
            while True:
                status = self.status()
                if progress:
                    left = f", about {status['seconds_left']:.0f} s left" if status["seconds_left"] else ""
                    line = f"{self.id}: {_progress(status)}{left}"
                    print("\r" + line.ljust(len(shown)), end="", file=sys.stderr, flush=True)
                    shown = line
                if status["state"] == "refused":
                    raise BuildError(f"build {self.id} cannot be done: {status['refused']}")
                if status["state"] in ("failed", "stopped"):
                    raise BuildError(f"build {self.id} has {status['state']}: {status['reason']}")
                if status["state"] == "cancelled":
                    raise BuildError(f"build {self.id} was cancelled")
                if status["state"] not in _OPEN:
                    if progress and status.get("lead"):
                        lead = self._client._get(self._path("brief")).get("summary") or status["lead"]
                        lines = filter(None, [lead.get("gain"), lead["headline"], *lead["warnings"]])
                        print("\n" + "\n".join(lines), end="", file=sys.stderr)
                    return self
                time.sleep(1)
        finally:
            if shown:
                print(file=sys.stderr)

    def confirm(self, *, lose: str | float | None = None, goal: str | None = None, **settings: object) -> "Build":
        """Starts a confirmation, as `imgcalc confirm` does. `goal` is "bytes" or "time"; `settings` are other fields of `[confirm]`.

        For example: `build.confirm(lose="1%", goal="time").wait().confirmation()`.
        """
        self._client._post(self._path("confirm"), {"lose": lose, "for": goal, **settings})
        return self

    def confirmation(self) -> dict:
        """The result of the latest confirmation, with the same fields as `imgcalc confirm --json`.

        `imgcalc.Dataset(…, format=build.confirmation()["format"]["name"])` reads the images in its format.
        """
        status = self.status()
        if "kind" in status:
            raise BuildError(f"build {self.id} is a {status['kind']}, not a search")
        if status["confirmation"] is None:
            raise BuildError(f"build {self.id} has no finished confirmation; call confirm() and wait() first")
        return {"build": status["build"], **status["confirmation"], "lead": status["lead"]}

    def formats(self):
        """Every feasible format with its times, sizes and accuracy, as a data frame."""
        return _frame(self._client._get(self._path("formats"))["formats"])

    def trainings(self):
        """The finished trainings of all stages, as a data frame. A trial is listed once it has ended, as one row."""
        return _frame(self._client._get(self._path("trainings"))["trainings"])

    def tasks(self):
        """Every attempted task with its attempts, newest first, as a data frame."""
        tasks = []
        while True:
            page = self._client._get(self._path(f"tasks?offset={len(tasks)}&limit=1000"))
            tasks += page["tasks"]
            if not page["tasks"] or len(tasks) >= page["total"]:
                return _frame(tasks)

    def best(self, *, time: str | None = None, space: str | None = None, energy: str | None = None, min_accuracy: str | float | None = None) -> dict:
        """The most accurate format within the given budgets, as in `imgcalc explore`. This is an estimate; see `confirm`.

        For example: time="50us", space="300B", min_accuracy="85%" or "jpeg - 1%".

        `imgcalc.Dataset(…, format=build.best(time="50us"))` reads the images in that format.
        """
        budgets = {"time": time, "space": space, "energy": energy, "min_accuracy": min_accuracy}
        query = urllib.parse.urlencode({name: value for name, value in budgets.items() if value is not None})
        best = self._client._get(self._path("explore?" + query))[0]
        if best.get("beats_guessing") is False:
            logging.getLogger("imgcalc").warning("%s is not clearly better than guessing", best["format"])
        return best

    def log(self) -> list[str]:
        """All lines of the build's log."""
        return self._client._get(self._path("log"))["lines"]

    def plot(self, cost: str = "time_us", ax=None):
        """Plots accuracy against `time_us` or `bytes`, with the baselines. Returns the matplotlib axes."""
        import matplotlib.pyplot as plt

        answer = self._client._get(self._path("formats"))
        ax = ax or plt.subplots()[1]
        formats = answer["formats"]
        for measured, label, style in [
            (False, "predicted", {"facecolors": "none", "edgecolors": "#8b939e", "s": 16}),
            (True, "measured", {"color": "#0062a3", "s": 36}),
        ]:
            rows = [
                (x, 100 * y)
                for x, y, known in zip(formats[cost], formats["accuracy"], formats["measured"], strict=True)
                if known == measured and y is not None
            ]
            if rows:
                ax.scatter(*zip(*rows, strict=True), label=label, **style)
        baselines = [(one[cost], 100 * one["accuracy"]) for one in answer["baselines"] if one["accuracy"] is not None]
        if baselines:
            ax.scatter(*zip(*baselines, strict=True), label="baselines", color="#b34700", marker="D")
        ax.set(xscale="log", xlabel={"time_us": "µs per image", "bytes": "bytes per image"}.get(cost, cost), ylabel="accuracy, %")
        ax.legend()
        return ax

    def report(self) -> "Report":
        """The report as a page, with all plots. Notebooks display it inline."""
        return Report(self._client._get(self._path("report"), lambda answer: answer.read().decode()))

    def pause(self) -> None:
        """Pauses the build. Its trainings will continue from their last checkpoints."""
        self._client._post(self._path("pause"))

    def resume(self) -> None:
        """Resumes a paused or cancelled build."""
        self._client._post(self._path("resume"))

    def cancel(self) -> None:
        """Cancels the build. Its results are kept."""
        self._client._post(self._path("cancel"))

    def refine(self, bucket: int | None = None) -> None:
        """Trains more formats from a bucket, by default the bucket where measurements can improve the answer most."""
        self._client._post(self._path("refine"), {"bucket": bucket})

    def extend(self, **budget: float) -> None:
        """Raises a search's budget to a new total of `trainings`, `epochs`, `wall_hours` or `gpu_hours`."""
        self._client._post(self._path("amend"), {"kind": "budget", **budget})

    def _path(self, more: str = "") -> str:
        return f"builds/{_quoted(self.id)}" + (f"/{more}" if more else "")


class Report:
    """The report of a build: one HTML page that needs no other files."""

    def __init__(self, page: str):
        self.html = page

    def save(self, path: str | pathlib.Path) -> None:
        pathlib.Path(path).write_text(self.html, encoding="utf-8")

    def _repr_html_(self) -> str:
        # The frame isolates the page's styles and script from the notebook's.
        style = "width: 100%; height: 80vh; border: 0"
        return f'<iframe srcdoc="{html.escape(self.html)}" sandbox="allow-scripts" style="{style}"></iframe>'


def _installed() -> pathlib.Path | str:
    """The program in the same environment as this Python, or else the one in PATH."""
    program = pathlib.Path(sys.executable).with_name("imgcalc")
    return program if program.exists() else "imgcalc"


def _progress(status: dict) -> str:
    if "kind" not in status:
        return f"{status['tasks_done']}/{status['tasks_expected']} tasks"
    total = "" if status["images_total"] is None else f" of {status['images_total']:,}"
    return f"{status['step']}, {status['images']:,}{total} images"


def _quoted(name: str) -> str:
    return urllib.parse.quote(name, safe="")


def _frame(values: collections.abc.Iterable):
    try:
        import pandas
    except ImportError:
        raise BuildError("data frames need pandas: pip install pandas") from None
    return pandas.DataFrame(values)


def _start(command: list[str]):
    # A pipe would fill up, because it is not read, and would then block the server.
    with tempfile.TemporaryFile("w+") as errors:
        try:
            # Ctrl-C interrupts the whole process group, but must stop only the wait, not the server.
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": errors}
            server = subprocess.Popen(command, **pipes, text=True, start_new_session=True)
        except OSError as error:
            raise BuildError(f"{command[0]} cannot be started: {error.strerror}; pass its path as `program`") from None
        # Otherwise a forked process, such as a loader's worker, would keep the server running.
        os.register_at_fork(after_in_child=server.stdin.close)
        link = server.stdout.readline().strip()
        if not link:
            _end(server)
            errors.seek(0)
            why = errors.read().strip()
            raise BuildError(why.removeprefix("error: ") or "the server exited immediately")
    return server, link


def _end(server: subprocess.Popen) -> None:
    """Shuts down the server by closing its stdin, and waits until its workers have stored their checkpoints."""
    server.stdin.close()
    server.wait()
    server.stdout.close()
