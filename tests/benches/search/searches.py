"""Optuna's hyper-parameter searches. Several trials run concurrently, taking turns one epoch at a time."""

import optuna
import peer

PRUNERS = {
    "hyperband": lambda levels, eta: optuna.pruners.HyperbandPruner(levels[0], levels[-1], reduction_factor=eta),
    "halving": lambda levels, eta: optuna.pruners.SuccessiveHalvingPruner(levels[0], reduction_factor=eta),
}


def suggest(trial, parameters):
    point = {}
    for name, domain in sorted(parameters.items()):
        ((kind, values),) = domain.items()
        if kind == "choice":
            point[name] = trial.suggest_categorical(name, values)
        else:
            point[name] = trial.suggest_float(name, *values, log=kind == "log")
    return point


def search(multivariate, pruner, seed, slots, epochs, eta, levels, parameters):
    """For every score at one of the levels, returns the epochs spent so far, the trial's number and its epoch."""
    study = optuna.create_study(
        direction="maximize",
        study_name=f"seed {seed}",  # Hyperband derives the bracket of a trial from the name, which is otherwise random
        sampler=optuna.samplers.TPESampler(seed=seed, multivariate=multivariate, constant_liar=True),
        pruner=PRUNERS[pruner](levels, eta),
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
            if epoch not in levels:  # the pruners act only at the levels, and asking them takes time
                unfinished.append((trial, curve))
                continue
            reports.append([spent, trial.number, epoch])
            trial.report(score, epoch)
            if epoch == levels[-1]:
                study.tell(trial, score)
            elif trial.should_prune():
                study.tell(trial, state=optuna.trial.TrialState.PRUNED)
            else:
                unfinished.append((trial, curve))
        running = unfinished
    return {"reports": reports}


optuna.logging.set_verbosity(optuna.logging.WARNING)
peer.serve(search=search)
