"""Starts the web pages of Optuna Dashboard and MLflow with finished trials."""

import atexit
import http.client
import os
import random
import socket
import subprocess
import sys
import time
import uuid
from pathlib import Path

import optuna
import peer
from optuna.distributions import CategoricalDistribution, IntDistribution
from optuna.storages.journal import JournalFileBackend

# MLflow reads these when it is loaded, and so does its server. Its jobs only evaluate answers from language models.
os.environ |= {"MLFLOW_DISABLE_TELEMETRY": "true", "MLFLOW_SERVER_ENABLE_JOB_EXECUTION": "false"}
from mlflow.store.tracking.dbmodels import models  # noqa: E402
from mlflow.store.tracking.sqlalchemy_store import SqlAlchemyStore  # noqa: E402

SPACE = {
    "sampling": CategoricalDistribution(["1x1", "1x2", "2x1", "2x2"]),
    "block": CategoricalDistribution([8, 16, 32, 64, 128, 256]),
    "keep": IntDistribution(1, 256),
    "factor": CategoricalDistribution([20, 50, 100]),
}
EPOCHS = 4


def invented(trials):
    """Yields the parameters of each trial and its accuracy after each epoch, the same ones every time."""
    dice = random.Random(1)
    for _ in range(trials):
        point = {name: dice.choice(domain.choices) for name, domain in SPACE.items() if name != "keep"}
        point["keep"] = dice.randint(1, point["block"])
        yield point, sorted(dice.uniform(0.2, 0.9) for _ in range(EPOCHS))


def optuna_page(folder, trials, curves=True):
    """The page of a study. Without `curves`, trials lack intermediate values, whose plot takes a minute to appear."""
    folder = Path(folder).resolve()
    data = folder / f"optuna-{trials}{'-curves' if curves else ''}.log"
    if not data.exists():
        unfinished = folder / "optuna.unfinished"
        unfinished.unlink(missing_ok=True)
        # The dashboard also reads SQLite, but filling that takes minutes.
        storage = optuna.storages.JournalStorage(JournalFileBackend(str(unfinished)))
        study = optuna.create_study(storage=storage, study_name="formats", direction="maximize")
        study.add_trials(
            optuna.trial.create_trial(
                params=point,
                distributions=SPACE,
                value=accuracies[-1],
                intermediate_values=dict(enumerate(accuracies, 1)) if curves else None,
            )
            for point, accuracies in invented(trials)
        )
        unfinished.rename(data)
    port = free_port()
    # The documentation advises against the dashboard's built-in server.
    application = f"optuna_dashboard:wsgi({str(data)!r})"
    start("gunicorn", [f"--bind=127.0.0.1:{port}", "--threads=4", "--no-control-socket", application], port, folder)
    return {
        "url": f"http://127.0.0.1:{port}/dashboard/studies/0",
        "shown": "document.querySelector('#plot-history .scatterlayer .point') !== null",
    }


def mlflow_page(folder, trials):
    """The page with the runs of an experiment."""
    folder = Path(folder).resolve()
    data = folder / f"mlflow-{trials}.db"
    if not data.exists():
        unfinished = folder / "mlflow.unfinished"
        unfinished.unlink(missing_ok=True)
        store = SqlAlchemyStore(f"sqlite:///{unfinished}", "mlflow-artifacts:/")
        experiment = store.create_experiment("formats")
        # MLflow's client would store one run at a time, which takes minutes.
        with store.ManagedSessionMaker() as session:
            session.add_all(run(experiment, number, *trial) for number, trial in enumerate(invented(trials)))
        store.engine.dispose()
        unfinished.rename(data)
    port = free_port()
    # One worker is enough for one user, and additional ones would also have to warm up.
    start("mlflow", ["server", f"--backend-store-uri=sqlite:///{data}", f"--port={port}", "--workers=1"], port, folder)
    return {
        "url": f"http://127.0.0.1:{port}/#/experiments/1/runs",
        "shown": "document.querySelector('.ag-row a[href*=\"/runs/\"]') !== null",
    }


def run(experiment, number, point, accuracies):
    """The rows that MLflow's client would store for a finished run."""
    id, name, now = uuid.uuid4().hex, f"trial-{number}", int(1000 * time.time())
    accuracy = {"key": "accuracy", "value": accuracies[-1], "timestamp": now}
    return models.SqlRun(
        run_uuid=id,
        name=name,
        user_id="unknown",
        status="FINISHED",
        start_time=now,
        end_time=now,
        artifact_uri=f"mlflow-artifacts:/{experiment}/{id}/artifacts",
        experiment_id=experiment,
        tags=[models.SqlTag(key="mlflow.runName", value=name)],
        params=[models.SqlParam(key=key, value=str(value)) for key, value in point.items()],
        metrics=[models.SqlMetric(**accuracy)],
        latest_metrics=[models.SqlLatestMetric(**accuracy)],
    )


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def start(module, arguments, port, folder):
    """Starts a server, which is stopped when this program exits, and waits until it responds."""
    with open(folder / f"{module}.log", "w") as log:
        command = [sys.executable, "-m", module, *arguments]
        server = subprocess.Popen(command, cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    # The last one registered runs first.
    atexit.register(server.wait)
    atexit.register(server.terminate)
    while server.poll() is None:
        connection = http.client.HTTPConnection("127.0.0.1", port)
        try:
            connection.request("GET", "/")
            connection.getresponse()
            return
        except OSError:
            time.sleep(0.1)
        finally:
            connection.close()
    raise RuntimeError(f"{module} has exited: see {log.name}")


optuna.logging.set_verbosity(optuna.logging.WARNING)
peer.serve(optuna=optuna_page, mlflow=mlflow_page)
