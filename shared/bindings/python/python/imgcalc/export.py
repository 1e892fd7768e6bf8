"""Exports the trainings of a build to an experiment tracker.

    python -m imgcalc.export tensorboard BUILD --out runs
    python -m imgcalc.export mlflow BUILD --follow

Each finished training becomes one run, with its settings, its curve and its results. A run is exported only once, however
often you run this. The tracker's own package must be installed, and is configured as usual: `MLFLOW_TRACKING_URI`,
`WANDB_MODE` and so on.
"""

import argparse
import pathlib
import shutil
import sys
import time

from .client import _OPEN, Build, BuildError, Client

# Seconds between two requests while following a build.
_PAUSE = 2.0
# Names of the final values, which are exported along with the curves.
_RESULTS = ("accuracy", "test_accuracy", "seconds", "bytes_read", "time_us", "bytes")
_SETTINGS = ("task", "stage", "trial", "input", "parent", "net", "hyper")
# File that marks a complete export in a W&B run folder.
_COMPLETE = "imgcalc-complete"


class _Run:
    """One finished training, with the same names in every tracker."""

    def __init__(self, build: str, training: dict):
        trial = training["trial"]
        name = f"{training['stage']}-{training['input']}" if trial is None else f"trial-{trial}"
        # TensorBoard's runs are folders, and baselines have names such as jpeg-75/2.
        self.name = name.replace("/", "_")
        # Builds can share a task, and W&B's ids are unique across builds. The id of a build ends with its hash.
        self.id = build.rpartition("-")[2] + training["task"][:12]
        self.settings = dict(_flattened({name: training[name] for name in _SETTINGS}))
        self.results = {name: float(training[name]) for name in _RESULTS if training[name] is not None}
        self.curve = [(point["epoch"], {name: point[name] for name in ("loss", "accuracy")}) for point in training["curve"]]


def _flattened(settings: dict, prefix: str = ""):
    """Yields names such as `hyper.learning_rate` with their values, because MLflow has no nested settings."""
    for name, value in settings.items():
        if isinstance(value, dict):
            yield from _flattened(value, f"{prefix}{name}.")
        elif value is not None:
            yield prefix + name, value


class _TensorBoard:
    def __init__(self, build: str, place: str | None):
        # Fails early if TensorBoard is not installed.
        import tensorboard.summary  # noqa: F401

        self._folder = pathlib.Path(place or "runs", build)

    def has(self, run: _Run) -> bool:
        return self._path(run).exists()

    def write(self, run: _Run) -> None:
        from tensorboard.summary import Writer

        # The folder gets its final name once it is complete.
        part = self._path(run).with_suffix(".part")
        shutil.rmtree(part, ignore_errors=True)
        writer = Writer(str(part))
        for epoch, values in run.curve:
            for name, value in values.items():
                writer.add_scalar(f"epoch/{name}", value, epoch)
        for name, value in run.results.items():
            writer.add_scalar(f"result/{name}", value, 0)
        writer.close()
        part.rename(self._path(run))

    def _path(self, run: _Run) -> pathlib.Path:
        return self._folder / f"{run.name}-{run.id}"


class _MLflow:
    def __init__(self, build: str, place: str | None):
        import mlflow

        self._client = mlflow.MlflowClient(place)
        found = self._client.get_experiment_by_name(build)
        if found and found.lifecycle_stage == "deleted":
            raise BuildError(
                f"the MLflow experiment {build} was deleted, but its name is still taken: restore it with "
                f"`mlflow experiments restore --experiment-id {found.experiment_id}`, or remove it for good with `mlflow gc`"
            )
        self._experiment = found.experiment_id if found else self._client.create_experiment(build)
        self._known = set()
        token = None
        while True:
            runs = self._client.search_runs([self._experiment], max_results=1000, page_token=token)
            for run in runs:
                if run.info.status == "FINISHED":
                    self._known.add(run.data.tags.get("imgcalc.id"))
                elif "imgcalc.id" in run.data.tags:
                    # Its export was interrupted.
                    self._client.delete_run(run.info.run_id)
            token = runs.token
            if not token:
                break

    def has(self, run: _Run) -> bool:
        return run.id in self._known

    def write(self, run: _Run) -> None:
        from mlflow.entities import Metric, Param

        now = int(1000 * time.time())
        made = self._client.create_run(self._experiment, run_name=run.name, tags={"imgcalc.id": run.id})
        metrics = [Metric(name, value, now, 0) for name, value in run.results.items()]
        metrics += [Metric(f"epoch_{name}", value, now, epoch) for epoch, values in run.curve for name, value in values.items()]
        # MLflow accepts at most 1,000 metrics per call.
        for start in range(0, len(metrics), 1000):
            self._client.log_batch(made.info.run_id, metrics=metrics[start : start + 1000])
        self._client.log_batch(made.info.run_id, params=[Param(name, str(value)) for name, value in run.settings.items()])
        self._client.set_terminated(made.info.run_id)
        self._known.add(run.id)


class _Wandb:
    def __init__(self, build: str, place: str | None):
        import wandb

        self._wandb = wandb
        self._build = build
        self._folder = pathlib.Path(place or ".")

    def has(self, run: _Run) -> bool:
        return any(self._folder.glob(f"wandb/*run-*-{run.id}/{_COMPLETE}"))

    def write(self, run: _Run) -> None:
        self._folder.mkdir(parents=True, exist_ok=True)
        for part in self._folder.glob(f"wandb/*run-*-{run.id}"):
            # Its export was interrupted.
            shutil.rmtree(part)
        settings = {"project": "imgcalc", "group": self._build, "name": run.name, "id": run.id, "config": run.settings}
        made = self._wandb.init(dir=self._folder, resume="allow", **settings)
        # The server may already have all or part of this run from another machine. It ignores steps that it already has.
        if made.summary.get("accuracy") is None:
            for epoch, values in run.curve:
                made.log({f"epoch/{name}": value for name, value in values.items()}, step=epoch)
            made.summary.update(run.results)
        folder = pathlib.Path(made.dir).parent
        made.finish()
        (folder / _COMPLETE).touch()


_TRACKERS = {"mlflow": _MLflow, "tensorboard": _TensorBoard, "wandb": _Wandb}


def export(build: Build, tracker: str, place: str | None = None, *, follow: bool = False) -> int:
    """Exports the finished trainings that `tracker` does not have yet. Returns how many were exported.

    `place` is a folder, or the MLflow tracking URI. With `follow`, continues until the build has ended.
    """
    try:
        target = _TRACKERS[tracker](build.id, place)
    except ImportError as error:
        raise BuildError(f"{error.name} is not installed: pip install {tracker}") from None
    exported = 0
    while True:
        answer = build._client._get(build._path("trainings"))
        for training in answer["trainings"]:
            run = _Run(build.id, training)
            if not target.has(run):
                target.write(run)
                exported += 1
        if not follow or answer["state"] not in _OPEN:
            return exported
        time.sleep(_PAUSE)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m imgcalc.export", description=__doc__.split("\n\n")[0])
    parser.add_argument("tracker", choices=sorted(_TRACKERS))
    parser.add_argument("build", help="id or name of the build")
    parser.add_argument("--out", help="folder to write to, or the MLflow tracking URI")
    parser.add_argument("--follow", action="store_true", help="keep exporting until the build has ended")
    parser.add_argument("--link", help="the link printed by a running `imgcalc web`")
    parser.add_argument("--to", help="coordinator addresses, as host:port,…")
    parser.add_argument("--credentials", help="credentials folder for these coordinators")
    parser.add_argument("--data-dir", help="data directory, if there are no coordinators")
    given = parser.parse_args()
    try:
        with Client(given.link, to=given.to, credentials=given.credentials, data_dir=given.data_dir) as client:
            count = export(client.build(given.build), given.tracker, given.out, follow=given.follow)
    except BuildError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("stopped; run the same command again to continue", file=sys.stderr)
        return 130
    print(f"trainings exported: {count}", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main())
