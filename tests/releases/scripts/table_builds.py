"""Probes like those of extra_programs.py, for the builds with protected classes, their packages and the pools in tables.tar.xz."""

import json
import re
import shutil
from typing import Any

from extra_programs import ask
from faster_programs import posted, weights, without_sentences
from programs import Programs
from table_commands import BUILDS, predict, rows, spec


def builds_keep_their_answers(programs: Programs) -> Any:
    return {name: without_sentences(ask(programs, f"imgcalc confirm {name}")) for name in BUILDS}


def the_same_searches_train_nothing(programs: Programs) -> Any:
    before = weights(programs)
    for name in ("deferred", "empty"):
        programs.run(f"imgcalc build {spec(programs, name)}")
    return weights(programs) == before


def the_noted_students_are_offered_for_a_changed_folder(programs: Programs) -> Any:
    shutil.copytree(programs.root / "inputs", programs.root / "photos/test", dirs_exist_ok=True)
    path = spec(programs, "deferred")
    programs.run(f"imgcalc plan {path}")
    return "\nearlier = " in (programs.root / path).read_text()


def packages_describe_themselves_and_are_served(programs: Programs) -> Any:
    results = {}
    for name in BUILDS:
        with programs.serving(f"imgcalc-host {name}.onnx --audit 0") as host:
            described = ask(programs, f"imgcalc inspect {name}.onnx"), json.loads(host.get(f"/v2/models/{name}"))
            classified = name == "scaled" or ask(programs, f"imgcalc classify --host {host.address} inputs")
            answers = posted(programs, host, name, "inputs")
            metrics = re.findall(r"(?m)^imgcalc_host_((?:answers_total|audit_class).*) (\S+)", host.get("/metrics"))
            results[name] = described, classified, answers, {metric: float(value) for metric, value in metrics}
    return results


def a_new_deploy_after_gc_gives_the_same_answers(programs: Programs) -> Any:
    programs.run("imgcalc gc --columns --older-than 0s --yes")
    results = {}
    for name in BUILDS:
        (programs.root / f"{name}.onnx").unlink()
        facts = ask(
            programs, f"imgcalc deploy {name}", "build", "model", "model_digest", "lose", "holds", "protection", "classes"
        )
        summary = predict(programs, f"{name}.jsonl", f"inputs --model {name}.onnx")
        results[name] = without_sentences(facts), summary, rows(programs, f"{name}.jsonl")
    # A script that deploys and then predicts must find its table again.
    return results, predict(programs, "package.csv")["new"]


def pools_with_an_image_or_a_file_give_the_same_pods(programs: Programs) -> Any:
    """The fixture's `kubectl` only notes what it is given."""
    programs.environment["PATH"] = f"{programs.root}/pools:{programs.environment['PATH']}"
    with programs.serving("imgcalc --data-dir empty coordinator") as coordinator:
        status = programs.attempt(f"imgcalc scale pools/pools.toml --to {coordinator.address} --dry-run").returncode
    created = map(json.loads, (programs.root / "created").read_text().splitlines())
    containers = [job["spec"]["template"]["spec"]["containers"][0] for job in created if job["kind"] == "Job"]
    fields = ("image", "envFrom", "resources")
    return status, [{field: container[field] for field in fields if field in container} for container in containers]
