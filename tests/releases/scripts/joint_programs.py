"""Probes like those of extra_programs.py, for the joint searches and the budgets in joint.tar.xz.

A stored search must keep its results. Of a new search, only the fields of its JSON are checked, and never its net or its format.
"""

from collections.abc import Callable
from typing import Any

from answers import NET_TOLERANCE, differences
from extra_programs import ask
from faster_programs import weights
from joint_commands import (
    TRUNCATED,
    TUNED,
    attempts,
    build_ids,
    confirmation,
    deploys_its_answer,
    find,
    finished_work,
    lacking,
    limit,
    probabilities,
    results,
    verdict,
    without_estimates,
)
from programs import Programs


def stored_answers(programs: Programs, build: str) -> Any:
    verbs = ("status", "explain", "explore")
    for verb in (*verbs, "report"):
        programs.run(f"imgcalc {verb} {build}")
    return {build: [without_estimates(ask(programs, f"imgcalc {verb} {build}")) for verb in verbs]}


def repeated(programs: Programs, command: str) -> Any:
    builds, trained = finished_work(programs)
    found = confirmation(programs, command)
    return verdict(found), lacking(programs, found), build_ids(programs) == builds, weights(programs) == trained


def deployed_again(programs: Programs, build: str) -> Any:
    programs.run("imgcalc gc --columns --older-than 0s --yes")
    trained = weights(programs)
    programs.run(f"imgcalc deploy {build} --out again.onnx")
    fields = ("kind", "build", "size", "classes", "accuracy", "dataset", "training", "intact")
    facts = ask(programs, "imgcalc inspect again.onnx", *fields)
    old, new = (probabilities(programs, package) for package in (f"{build}.onnx", "again.onnx"))
    return facts, list(differences(old, new, NET_TOLERANCE, "")), weights(programs) == trained


def continued(programs: Programs, build: str, search: Callable[[], Any]) -> Any:
    """The search must end as the same build, with every earlier result, and without training any of those again."""
    builds, files = finished_work(programs)
    tasks = attempts(programs, build)
    accuracies = results(programs, build)
    found = search()
    tasks_now = attempts(programs, build)
    accuracies_now = results(programs, build)
    # A training that is repeated gives the same weights, even under another task's id. Those of a killed attempt do not count.
    trained = {task: file.name for file in files if (task := file.parents[1].name) in tasks}
    repeats = (file for file in weights(programs) - files if file.parents[1].name in trained or file.name in trained.values())
    return {
        "state": ask(programs, f"imgcalc status {build}")["state"],
        "the same builds": build_ids(programs) == builds,
        "earlier trainings": len(trained),
        "dropped trainings": sorted(trained.keys() - tasks_now.keys()),
        "earlier results": len(accuracies),
        "lost results": [task for task, accuracy in accuracies.items() if accuracies_now.get(task) != accuracy],
        "tasks with new attempts": [task for task, old in tasks.items() if len(tasks_now.get(task, old)) != len(old)],
        "repeated trainings": sorted(str(file.relative_to(programs.root)) for file in repeats),
        "lacking fields": lacking(programs, found),
        "the package is the answer": deploys_its_answer(programs, build, found),
    }


def the_finished_search_opens_and_explains(programs: Programs) -> Any:
    return stored_answers(programs, "tuned")


def the_same_spec_trains_nothing(programs: Programs) -> Any:
    return repeated(programs, TUNED)


def the_finished_search_deploys_the_same_net_after_gc(programs: Programs) -> Any:
    return deployed_again(programs, "tuned")


def the_search_with_truncated_nets_opens_and_trains_nothing(programs: Programs) -> Any:
    return stored_answers(programs, "truncated"), repeated(programs, TRUNCATED)


def the_truncated_net_is_deployed_again(programs: Programs) -> Any:
    return deployed_again(programs, "truncated"), probabilities(programs, "truncated.onnx")


def killed_searches_open_with_their_results_and_spending(programs: Programs) -> Any:
    found = {}
    for build in ("photos", "tuned"):
        programs.run(f"imgcalc status {build}")
        programs.run(f"imgcalc explain {build}")
        status = ask(programs, f"imgcalc status {build}", "build", "state", "spending")
        found[build] = status, results(programs, build), attempts(programs, build)
    return found


def the_same_find_continues_the_killed_search(programs: Programs) -> Any:
    """Its spec, and the command once more, must then find it finished."""
    found = continued(programs, "photos", lambda: find(programs, limit(programs, "photos")))
    before = finished_work(programs)
    programs.run(f"imgcalc build specs/photos.toml --budget {limit(programs, 'photos')}")
    find(programs, limit(programs, "photos"))
    return found, finished_work(programs) == before


def the_same_spec_continues_the_killed_trials(programs: Programs) -> Any:
    return continued(programs, "tuned", lambda: confirmation(programs, TUNED))


def a_raised_budget_continues_the_finished_search(programs: Programs) -> Any:
    """A small raise. A large one divides the budget again, and need not keep the earlier candidates."""
    return continued(programs, "tuned", lambda: confirmation(programs, f"{TUNED} --budget 12h")), limit(programs, "tuned")


def budgets_stay_in_the_ledger_and_its_backup(programs: Programs) -> Any:
    restored = "imgcalc --data-dir restored"
    programs.run(f"{restored} restore ledger.backup")
    listed = [without_estimates(ask(programs, f"{imgcalc} ls")) for imgcalc in ("imgcalc", restored)]
    spent = [
        {build["id"]: ask(programs, f"{imgcalc} status {build['id']}", "state", "spending") for build in listed[0]}
        for imgcalc in ("imgcalc", restored)
    ]
    return listed, spent, verdict(confirmation(programs, f"{restored} status tuned"))


def the_refused_build_goes_on_with_a_larger_budget(programs: Programs) -> Any:
    builds = build_ids(programs)
    before = ask(programs, "imgcalc status poor")["spending"]
    is_refused = programs.attempt("imgcalc build specs/poor.toml").returncode != 0
    programs.run("imgcalc build specs/poor.toml --budget 1h")
    status = ask(programs, "imgcalc status poor")
    after = status["spending"]
    return is_refused, build_ids(programs) == builds, status["state"], after["limit"], after["seconds"] > before["seconds"] > 0
