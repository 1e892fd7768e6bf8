#!/usr/bin/env python3
"""Starts workers for `imgcalc scale` through SkyPilot, one per cluster.

In pools.toml:

    command = ["./skypilot.py", "skypilot.yaml"]

The argument is a SkyPilot task file. Its `resources` select the machine, and its `setup` installs the programs. With `--pools`,
this script copies the worker's credentials; otherwise the task must. It sets `run`.

SkyPilot's calls only queue a request, whose result or error is fetched later. A launch succeeds, and its cluster is UP, before
`setup` begins, so only the cluster's job shows how the worker is doing. A launch that fails leaves its machine running if it has
one. The scaler does not stop workers that have ended, so `list` deletes their machines.
"""

import io
import json
import os
import re
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

import verbs

# isort: split
import sky  # type: ignore[import-not-found]
from sky.exceptions import ClusterDoesNotExist  # type: ignore[import-not-found]
from sky.server.common import get_server_url  # type: ignore[import-not-found]

COPY = "~/.imgcalc-credentials"
DATA = Path(os.environ.get("XDG_DATA_HOME") or Path.home() / ".local/share")
RECORDS = DATA / "imgcalc-skypilot" / quote(get_server_url(), safe="")
# The worker is the first job of a new cluster.
JOB = 1
FINISHED = {"SUCCEEDED", "FAILED", "CANCELLED"}
FAILURES = {
    "FAILED_SETUP": "its setup failed",
    "FAILED": "imgcalc-worker failed",
    "FAILED_DRIVER": "SkyPilot's job driver failed",
    "CANCELLED": "its job was cancelled",
}
# Without a scaler, a machine deletes itself this long after its job has ended. Until then, `list` can read the job's log.
IDLE_MINUTES = 5
# The scaler sets no limit for a machine in setup, which costs money.
SETUP_MINUTES_MAX = 30
LIST_ENDED_SECONDS = 3600
# The scaler allows 2 minutes for a call, and stops workers one after another.
JOB_WAIT_SECONDS = 30
STOP_WAIT_SECONDS = 10
REASON_CHARACTERS_MAX = 1000


@dataclass
class Worker:
    """What is kept between calls, because SkyPilot forgets a cluster with its machine, and a request after a day or a restart.

    Only clusters with such a record are ever deleted.
    """

    name: str
    # Ids of the requests that start and delete its machine.
    launch: str = ""
    down: str = ""
    state: str = "queued"
    reason: str = ""
    # Unix times: when it was last seen on a spot machine, and when it ended.
    spot_at: float = 0
    ended_at: float = 0

    def end(self, reason: str, state: str = "ended") -> None:
        self.state, self.reason, self.ended_at = state, reason, time.time()

    @property
    def path(self) -> Path:
        return RECORDS / f"{self.name}.json"

    def save(self) -> None:
        RECORDS.mkdir(parents=True, exist_ok=True)
        draft = self.path.with_suffix(f".{os.getpid()}")
        draft.write_text(json.dumps(asdict(self)))
        draft.replace(self.path)


def records() -> Iterator[Worker]:
    for path in sorted(RECORDS.glob("*.json")):
        # Another scaler may have just removed it.
        with suppress(FileNotFoundError):
            yield Worker(**json.loads(path.read_text()))


def plain(text: str) -> str:
    """The text on one line, without colours."""
    return " ".join(re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", text).split())


def describe(error: Exception) -> str:
    return plain(f"{type(error).__name__}: {error}")[:REASON_CHARACTERS_MAX]


def requests(ids: Iterable[str]) -> dict[str, Any]:
    """Those of these requests that SkyPilot still knows, by id. Their results and errors are left out."""
    wanted = list(filter(None, ids))
    return {request.request_id: request for request in sky.api_status(request_ids=wanted)} if wanted else {}


def wait(ids: Iterable[str], seconds: float) -> set[str]:
    """Waits for requests, and returns those that have not finished in time. `sky.get` has no time limit."""
    left, deadline = set(ids), time.monotonic() + seconds
    while True:
        left = {key for key, request in requests(left).items() if request.status not in FINISHED}
        if not left or time.monotonic() > deadline:
            return left
        time.sleep(0.5)


def error_of(request: str) -> str:
    """Why a finished request failed; empty if it did not."""
    try:
        sky.get(request)
    except Exception as error:  # noqa: BLE001 (the server passes on errors of any type)
        return describe(error)
    return ""


def jobs(names: list[str]) -> dict[str, str]:
    """The status of each cluster's job, or MISSING if it has none. Clusters that do not answer are left out."""
    asked = {name: sky.job_status(name, job_ids=[JOB]) for name in names}
    late = wait(asked.values(), JOB_WAIT_SECONDS)
    if late:
        sky.api_cancel(sorted(late))
    statuses = {}
    for name, request in asked.items():
        if request not in late:
            with suppress(Exception):
                status = sky.get(request)[JOB]
                statuses[name] = status.value if status else "MISSING"
    return statuses


def log(name: str) -> str:
    """The end of the output of `setup` and the worker."""
    text = io.StringIO()
    try:
        sky.tail_logs(name, JOB, follow=False, tail=10, output_stream=text)
    except Exception as error:  # noqa: BLE001 (the machine must be deleted anyway)
        return f"its log cannot be read: {describe(error)}"
    return plain(text.getvalue())[-REASON_CHARACTERS_MAX:]


def update(worker: Worker, launch: Any, cluster: Any, job: str | None) -> None:
    """Sets the state of a worker that had not ended. Each of the others is None if SkyPilot does not know it."""
    now = time.time()
    status = cluster.status.value if cluster else None
    if status == "UP" and cluster.handle.launched_resources.use_spot:
        worker.spot_at = now
    is_gone = status in (None, "STOPPED")
    # The scaler stops a running worker that stays silent, so that is the safe guess once nothing else is known.
    is_overdue = not launch or now - (launch.finished_at or now) > SETUP_MINUTES_MAX * 60
    if launch and launch.status not in FINISHED:
        worker.state, worker.reason = "queued" if is_gone else "setup", plain(launch.status_msg or "")
    elif is_gone and now - worker.spot_at < IDLE_MINUTES * 60:
        # SkyPilot does not say why a machine has gone, but this one cannot have deleted itself yet.
        worker.end("", "preempted")
    elif launch and launch.status != "SUCCEEDED":
        worker.end(f"its launch failed: {error_of(worker.launch)} (see `sky api logs {worker.launch}`)")
    elif is_gone or status == "AUTOSTOPPING":
        worker.end("its machine has shut down" if launch else "SkyPilot has neither its launch nor a running machine")
    elif job in FAILURES:
        worker.end(f"{FAILURES[job]}: {log(worker.name)}")
    elif job == "SUCCEEDED":
        worker.end("imgcalc-worker exited")
    elif job == "MISSING":
        worker.end("its launch was interrupted, probably by a restart of SkyPilot's server")
    elif job == "RUNNING" or (job is None and (is_overdue or worker.state == "running")):
        worker.state, worker.reason = "running", ""
    elif now - (launch.finished_at if launch else cluster.launched_at) > SETUP_MINUTES_MAX * 60:
        worker.end(f"its setup took over {SETUP_MINUTES_MAX} minutes: {log(worker.name)}")
    else:
        worker.state, worker.reason = "setup", "its setup is running" if job else "its machine does not answer"


def delete(worker: Worker, down: Any) -> str:
    """Asks for its machine to be deleted, unless that is under way. Returns why the previous attempt failed, if it did."""
    if down and down.status not in FINISHED:
        return ""
    error = error_of(worker.down) if down else ""
    worker.down = sky.down(worker.name)
    return error and f"; its machine cannot be deleted: {error}"


def start(file: str, name: str, command: str) -> None:
    task = sky.Task.from_yaml(file)
    if verbs.CREDENTIALS:
        task.update_file_mounts({COPY: verbs.CREDENTIALS})
        command = f"chmod go= {COPY}/* && {command}"
    task.run = command
    # If records cannot be kept, that must show before there is a machine.
    RECORDS.mkdir(parents=True, exist_ok=True)
    Worker(name, launch=sky.launch(task, cluster_name=name, idle_minutes_to_autostop=IDLE_MINUTES, down=True)).save()


def workers() -> Iterator[tuple[str, str, str]]:
    ours = list(records())
    # Requests come first, so that a launch that has finished is never compared with an older list of clusters.
    known = requests(worker.down if worker.ended_at else worker.launch for worker in ours)
    clusters = {cluster.name: cluster for cluster in sky.get(sky.status(refresh=sky.StatusRefreshMode.AUTO))}

    def may_have_job(worker: Worker) -> bool:
        launch, cluster = known.get(worker.launch), clusters.get(worker.name)
        is_up = cluster is not None and cluster.status.value == "UP"
        return is_up and not worker.ended_at and (not launch or launch.status == "SUCCEEDED")

    statuses = jobs([worker.name for worker in ours if may_have_job(worker)])
    for worker in ours:
        before, cluster = asdict(worker), clusters.pop(worker.name, None)
        if not worker.ended_at:
            update(worker, known.get(worker.launch), cluster, statuses.get(worker.name))
        warning = delete(worker, known.get(worker.down)) if worker.ended_at and cluster else ""
        if asdict(worker) != before:
            worker.save()
        if worker.ended_at and not cluster and time.time() - worker.ended_at > LIST_ENDED_SECONDS:
            worker.path.unlink(missing_ok=True)
        yield worker.name, worker.state, worker.reason + warning
    # These may be workers of a scaler on another machine, or no workers at all.
    for name, cluster in clusters.items():
        yield name, {"INIT": "setup", "UP": "running"}.get(cluster.status.value, "ended"), ""


def stop(name: str) -> None:
    worker = next((worker for worker in records() if worker.name == name), Worker(name))
    if not worker.ended_at:
        worker.end("it was stopped")
    worker.save()
    # `down` does not cancel a launch that has no cluster yet.
    active = sky.api_status()
    launches = [request.request_id for request in active if (request.name, request.cluster_name) == ("sky.launch", name)]
    if launches:
        sky.get(sky.api_cancel(launches))
    worker.down = sky.down(name)
    worker.save()
    # Deleting may take minutes, and continues on SkyPilot's server. Errors such as expired keys come sooner.
    if not wait([worker.down], STOP_WAIT_SECONDS):
        with suppress(ClusterDoesNotExist):
            sky.get(worker.down)


try:
    verbs.run(start, workers, stop, COPY)
except Exception as error:  # noqa: BLE001 (the scaler shows this to the user)
    sys.exit(describe(error))
