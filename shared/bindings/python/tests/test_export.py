"""Reads exports back with the trackers' own readers, and checks that a second export adds nothing."""

import collections
import json
import os
import subprocess
import sys
import warnings

import pytest

import imgcalc.export


def export(client, build, tracker: str, place, *more: str) -> int:
    """Returns the number of trainings that were exported."""
    command = [sys.executable, "-m", "imgcalc.export", tracker, build.id, "--out", place, "--link", client.link, *more]
    # W&B writes to the home folder.
    env = {**os.environ, "HOME": str(client.folder), "WANDB_MODE": "offline", "MLFLOW_ALLOW_FILE_STORE": "true"}
    done = subprocess.run(command, capture_output=True, text=True, env=env)
    assert done.returncode == 0, done.stderr
    return int(done.stderr.rpartition("trainings exported: ")[2])


@pytest.fixture(scope="module")
def followed(client, build, tmp_path_factory):
    """Adds trainings to the build, and follows it with an export to TensorBoard. Returns the folder of the export."""
    build.refine()
    build.confirm(lose="1%", goal="bytes", trainings=1)
    build.extend(trainings=3)
    client._post(build._path("amend"), {"kind": "deploy", "format": "1x1-b8-k2-q20", "test": 30})
    folder = tmp_path_factory.mktemp("runs")
    export(client, build, "tensorboard", folder, "--follow")
    return folder


@pytest.fixture(scope="module")
def trainings(build, followed) -> list:
    """All trainings of the finished build, each with the name of its run."""
    rows = build.wait(progress=False).trainings().to_dict("records")
    names = (f"trial-{row['trial']:.0f}" if row["stage"] == "trials" else f"{row['stage']}-{row['input']}" for row in rows)
    return [(name.replace("/", "_"), row) for name, row in zip(names, rows, strict=True)]


def of_run(trainings: list, name: str, curve: list) -> dict:
    """The training with this name and these losses. A link and its control have the same name."""
    found = [training for other, training in trainings if other == name and curve == losses(training)]
    assert found, (name, curve)
    return found[0]


def losses(training: dict) -> list:
    return [(point["epoch"], pytest.approx(point["loss"])) for point in training["curve"]]


def test_the_trainings_of_all_stages_are_listed_after_a_build_was_refined_and_extended(build, trainings):
    trainings = dict(trainings)
    stages = collections.Counter(training["stage"] for training in trainings.values())
    assert stages.pop("confirm") >= 1
    assert stages == {"chain": 2, "nets": 1, "trials": 3, "baseline": 1, "final": 1}
    status = build.status()
    trials = status["search"]["trials"]
    assert any(len(trial["tasks"]) > 1 for trial in trials), "no trial has several legs"
    for trial in trials:
        training = trainings[f"trial-{trial['trial']}"]
        assert (training["curve"], training["accuracy"]) == (trial["curve"], trial["accuracy"])
    assert trainings["nets-1x1-b8-k1-q20"]["time_us"] == status["nets"]["candidates"][0]["time_us"]


def test_tensorboard_has_every_curve_of_a_build_that_was_followed(client, build, followed, trainings):
    from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

    assert export(client, build, "tensorboard", followed) == 0
    runs = list((followed / build.id).iterdir())
    assert len(runs) == len(trainings)
    for run in runs:
        events = EventAccumulator(str(run))
        events.Reload()
        found = [(event.step, event.tensor_proto.float_val[0]) for event in events.Tensors("epoch/loss")]
        assert of_run(trainings, run.name.rpartition("-")[0], found)


def test_mlflow_has_one_run_for_each_training(client, build, trainings, tmp_path, monkeypatch):
    place = f"file://{tmp_path}/mlruns"
    monkeypatch.setenv("MLFLOW_ALLOW_FILE_STORE", "true")
    assert [export(client, build, "mlflow", place) for _ in range(2)] == [len(trainings), 0]
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        import mlflow

        reader = mlflow.MlflowClient(place)
        runs = reader.search_runs([reader.get_experiment_by_name(build.id).experiment_id])
        curves = [reader.get_metric_history(run.info.run_id, "epoch_loss") for run in runs]
    assert sorted(run.info.run_name for run in runs) == sorted(name for name, _ in trainings)
    for run, curve in zip(runs, curves, strict=True):
        training = of_run(trainings, run.info.run_name, [(point.step, point.value) for point in curve])
        assert run.data.metrics["accuracy"] == training["accuracy"]
        assert run.data.metrics.get("bytes") == (training["bytes"] if training["input"].startswith("1x1-") else None)
        assert float(run.data.params["hyper.learning_rate"]) == training["hyper"]["learning_rate"]
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        reader.delete_experiment(runs[0].info.experiment_id)
        with pytest.raises(imgcalc.BuildError, match="was deleted.*mlflow experiments restore"):
            imgcalc.export.export(build, "mlflow", place)


def test_wandb_has_one_run_for_each_training(client, build, trainings, tmp_path):
    from wandb.util import get_core_path

    def read(command: str, *options: str):
        """Runs the program behind `wandb leet` directly, which saves starting Python each time."""
        command = [get_core_path(), "leet", command, "--no-observability", *options, tmp_path / "wandb"]
        return json.loads(subprocess.run(command, check=True, capture_output=True, env={"HOME": str(tmp_path)}).stdout)

    assert [export(client, build, "wandb", tmp_path) for _ in range(2)] == [len(trainings), 0]
    runs = read("runs", "--summary-keys", "accuracy")["runs"]
    assert sorted(run["name"] for run in runs) == sorted(name for name, _ in trainings)
    for run in runs:
        rows = read("history", "--run", run["run_id"], "--keys", "epoch/loss")["rows"]
        training = of_run(trainings, run["name"], [(row["_step"], row["epoch/loss"]) for row in rows])
        assert (run["state"], run["summary"]) == ("finished", {"accuracy": training["accuracy"]})


def test_an_unknown_tracker_is_refused():
    done = subprocess.run([sys.executable, "-m", "imgcalc.export", "notes", "x"], capture_output=True, text=True)
    assert done.returncode == 2 and "mlflow" in done.stderr
