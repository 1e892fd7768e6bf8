"""The commands behind the searches in joint.tar.xz, and readers for what they write.

The archive has a folder for each stored state, and the folder `common` with the files that all of them need.
"""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import work
from extra_programs import ask
from faster_programs import paths, weights, without_sentences
from model_programs import one_core
from programs import BASE, HERE, Broken, Programs, extract

COMMON = "common"
FIND = f"""imgcalc find photos --net {{"name":"small_resnet","width":4,"blocks":[1]}} --size 16 --time '0.9x jpeg' \
--base {BASE} --workers 1"""
# A slow or busy machine uses up a budget sooner. `find` then asks for a larger one, and continues with that.
BUDGETS = ("50s", "70s", "2min", "5min", "15min", "1h")
# The build `photos` has the spec that `find` writes. It is stored only half-finished, because its nets take megabytes.
# `tuned` has all three searches and a raised budget. In `truncated`, a pretrained ResNet-18 competes without its last stages.
TUNED = "imgcalc build specs/tuned.toml"
TRUNCATED = "imgcalc build specs/truncated.toml"
# Each release estimates or counts these anew.
ESTIMATES = {"story", "versions", "seconds_left", "worker_seconds_left", "worker_seconds_total", "money_total"}


def unpack(archive: Path, root: Path, folder: str) -> None:
    extract(archive, root, "--strip-components=1", COMMON, folder)


def set_variables(programs: Programs) -> None:
    """The fixture has its own copy of the pretrained net under a head."""
    programs.environment |= {"HF_HUB_CACHE": f"{HERE}/hub", "IMGCALC_DEVICE": "cpu"}


def without_estimates(value: Any) -> Any:
    if isinstance(value, dict):
        return {field: without_estimates(one) for field, one in without_sentences(value).items() if field not in ESTIMATES}
    if isinstance(value, list):
        return [without_estimates(one) for one in value]
    return without_sentences(value)


def asks_for_budget(printed: str) -> bool:
    return "--budget" in printed.partition("error: ")[2]


def find(programs: Programs, least_budget: str = BUDGETS[0]) -> Any:
    """The confirmation."""
    for budget in BUDGETS[BUDGETS.index(least_budget) :]:
        with one_core():
            ended = programs.attempt(f"{FIND} --budget {budget} --json")
        if ended.returncode == 0:
            return json.loads(ended.stdout)
        if not asks_for_budget(ended.stderr):
            break
    raise Broken(f"`{FIND} --budget {budget}` exited with status {ended.returncode}: {ended.stderr.strip()[-1000:]}")


def confirmation(programs: Programs, command: str) -> Any:
    """As `find` prints it."""
    answer = ask(programs, command)
    return answer["confirmation"] | {"lead": answer["lead"]}


def limit(programs: Programs, build: str) -> str:
    return ask(programs, f"imgcalc status {build}")["spending"]["limit"]


def build_ids(programs: Programs) -> list[str]:
    return sorted(build["id"] for build in programs.json("imgcalc ls"))


def finished_work(programs: Programs) -> tuple[list[str], set[Path]]:
    """A repeated training writes another file, whatever build it belongs to."""
    return build_ids(programs), weights(programs)


def attempts(programs: Programs, build: str) -> dict[str, Any]:
    """The attempts at each finished task."""
    return {task: found["attempts"] for task, found in work.tasks(programs, build, "done").items()}


def accuracies(value: Any) -> Iterator[tuple[str, float]]:
    """The task and the accuracy of every training that some JSON names."""
    if isinstance(value, dict):
        yield from accuracies(list(value.values()))
        task = value["weights"].split("/")[1] if value.get("weights") else value.get("task")
        if task and value.get("accuracy") is not None:
            yield task, value["accuracy"]
    elif isinstance(value, list):
        for one in value:
            yield from accuracies(one)


def results(programs: Programs, build: str) -> dict[str, Any]:
    """The trainings of the chain and of the nets, and the first training of each trial."""
    status = ask(programs, f"imgcalc status {build}")
    trials = (status["search"] or {}).get("trials", [])
    of_trials = {task: "trial" for trial in trials if trial["accuracy"] is not None for task in trial["tasks"][:1]}
    return dict(accuracies([status["chain"], status["nets"]])) | of_trials


def verdict(found: Any) -> Any:
    """A confirmation without its times, because another processor measures them again."""
    rows = {row: found[row] for row in ("format", "rival", "reference") if found[row]}
    return (
        {name: {field: row[field] for field in ("name", "task", "accuracy")} for name, row in rows.items()},
        {field: one for field, one in found["joint"].items() if field != "time_us_max"},
        {field: found["recipes"]["used"][field] for field in ("net", "found_hyper", "task", "accuracy")},
    )


def lacking(programs: Programs, found: Any) -> list[str]:
    """What a script for the release would miss in the confirmation of a joint search."""
    used = found.get(found.get("use")) or {}
    return [
        *(f".{field} is null" for field in ("format", "reference", "joint", "recipes") if not found.get(field)),
        *(
            f"the row in `use` lacks {field}"
            for field in ("name", "accuracy", "bytes", "time_us", "speedup")
            if used.get(field) is None
        ),
    ]


def probabilities(programs: Programs, package: str) -> list[dict[str, float]]:
    """Of every class, for each of the inputs. The table is in a new folder, so that no stored answer is reused."""
    table = f"{package}-answers/answers.jsonl"
    shutil.rmtree((programs.root / table).parent, ignore_errors=True)
    (programs.root / table).parent.mkdir()
    programs.run(f"imgcalc predict inputs --model {package} --out {table} --top 3")
    rows = map(json.loads, (programs.root / table).read_text().splitlines())
    return [{row[f"class_{place}"]: float(row[f"confidence_{place}"]) for place in (1, 2, 3)} for row in rows]


def deploys_its_answer(programs: Programs, build: str, found: Any) -> bool:
    programs.run(f"imgcalc deploy {build} --out new.onnx")
    is_answer = ask(programs, "imgcalc inspect new.onnx")["training"] == found[found["use"]]["task"]
    return is_answer and len(probabilities(programs, "new.onnx")) == len(paths(programs, "inputs"))
