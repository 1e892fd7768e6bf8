"""Optuna's hyper-parameter searches. Several trials run concurrently, taking turns one epoch at a time."""

import optuna
import peer

SAMPLERS = {"tpe": optuna.samplers.TPESampler, "random": optuna.samplers.RandomSampler}


def suggest(trial, parameters):
    point = {}
    for name, domain in sorted(parameters.items()):
        ((kind, values),) = domain.items()
        if kind == "choice":
            point[name] = trial.suggest_categorical(name, values)
        else:
            point[name] = trial.suggest_float(name, *values, log=kind == "log")
    return point


def search(sampler, pruner, seed, slots, epochs, eta, min, max, parameters):
    """For every score, returns the epochs spent so far, the trial's number and its epoch."""
    hyperband = optuna.pruners.HyperbandPruner(min_resource=min, max_resource=max, reduction_factor=eta)
    study = optuna.create_study(
        direction="maximize",
        sampler=SAMPLERS[sampler](seed=seed),
        pruner=hyperband if pruner == "hyperband" else optuna.pruners.NopPruner(),
    )
    reports, running, spent = [], [], 0
    while spent < epochs:
        while len(running) < slots:
            trial = study.ask()
            running.append((trial, enumerate(peer.ask_back(suggest(trial, parameters)), 1)))
        spent += slots
        unfinished = []
        for trial, curve in running:
            epoch, score = next(curve)
            reports.append([spent, trial.number, epoch])
            trial.report(score, epoch)
            if epoch == max:
                study.tell(trial, score)
            elif trial.should_prune():
                study.tell(trial, state=optuna.trial.TrialState.PRUNED)
            else:
                unfinished.append((trial, curve))
        running = unfinished
    return {"reports": reports}


optuna.logging.set_verbosity(optuna.logging.WARNING)
peer.serve(search=search)
