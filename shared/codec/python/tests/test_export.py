"""Reads exports back with the trackers' own packages, and checks that a second export adds nothing."""

import json
import os
import struct
import subprocess
import sys
import warnings

import pytest


def export(client, build, tracker: str, place: str) -> str:
    command = [sys.executable, "-m", "imgcalc.export", tracker, build.id, "--out", place]
    command += ["--link", f"{client._address}#token={client._token}"]
    # W&B writes to the home folder.
    env = {**os.environ, "HOME": str(client.folder), "WANDB_MODE": "offline", "MLFLOW_ALLOW_FILE_STORE": "true"}
    done = subprocess.run(command, capture_output=True, text=True, env=env)
    assert done.returncode == 0, done.stderr
    return done.stderr


@pytest.fixture
def twice(client, build, tmp_path):
    """Exports a build twice, and returns the folder."""

    def run(tracker: str, place: str = ""):
        place = place or str(tmp_path)
        assert "trainings exported: 2" in export(client, build, tracker, place)
        assert "trainings exported: 0" in export(client, build, tracker, place)
        return tmp_path

    return run


def test_tensorboard_reads_the_curves(build, twice):
    from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

    folder = twice("tensorboard")
    trainings = build.trainings().set_index("format")
    runs = list((folder / build.id).iterdir())
    assert len(runs) == len(trainings)
    for run in runs:
        events = EventAccumulator(str(run))
        events.Reload()
        training = trainings.loc[run.name.rpartition("-")[0]]
        losses = [(event.step, event.tensor_proto.float_val[0]) for event in events.Tensors("epoch/loss")]
        assert losses == [(point["epoch"], pytest.approx(point["loss"])) for point in training["curve"]]


def test_mlflow_has_one_run_for_each_training(build, twice, tmp_path):
    place = f"file://{tmp_path}/mlruns"
    os.environ["MLFLOW_ALLOW_FILE_STORE"] = "true"
    twice("mlflow", place)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        import mlflow

        client = mlflow.MlflowClient(place)
        runs = client.search_runs([client.get_experiment_by_name(build.id).experiment_id])
        found = {run.data.params["format"]: run.data.metrics for run in runs}
        curve = client.get_metric_history(runs[0].info.run_id, "epoch_loss")
    formats = build.formats().set_index("format")
    for training in build.trainings().to_dict("records"):
        metrics = found.pop(training["format"])
        assert metrics["accuracy"] == training["accuracy"]
        assert metrics["time_us"] == formats.loc[training["format"], "time_us"]
    assert not found and curve


def wandb_records(path):
    """The records of a run, decoded by W&B's own classes. The file is laid out like LevelDB's logs: 32 KiB blocks of
    record fragments, with a 7-byte header before each fragment and at the start of the file."""
    from wandb.proto.wandb_internal_pb2 import Record

    data, at, record = path.read_bytes(), 7, b""
    while at < len(data):
        if 32768 - at % 32768 < 7:
            at += 32768 - at % 32768
            continue
        length, kind = struct.unpack_from("<HB", data, at + 4)
        record += data[at + 7 : at + 7 + length]
        at += 7 + length
        # A whole record, or its last fragment.
        if kind in (1, 4):
            yield Record.FromString(record)
            record = b""


def test_wandb_stores_the_curves(build, twice):
    folder = twice("wandb")
    runs = {run.stem.removeprefix("run-"): run for run in folder.glob("wandb/offline-run-*/*.wandb")}
    trainings = build.trainings().to_dict("records")
    assert len(runs) == len(trainings)
    for training in trainings:
        records = list(wandb_records(runs[training["weights_digest"][:16]]))
        steps = [record.history for record in records if record.WhichOneof("record_type") == "history"]
        losses = [
            json.loads(item.value_json) for step in steps for item in step.item if "epoch/loss" in (item.key, *item.nested_key)
        ]
        assert losses == [point["loss"] for point in training["curve"]]


def test_an_unknown_tracker_is_refused():
    done = subprocess.run([sys.executable, "-m", "imgcalc.export", "notes", "x"], capture_output=True, text=True)
    assert done.returncode == 2 and "mlflow" in done.stderr
