"""Runs the main job on this machine's GPU, and measures it beside its rivals. It is meant to take ten minutes on an H200 with 16 cores.

The parts that pack.py has written must lie beside this file. The figures go to OUT/results.json, after each step.
"""

import argparse
import json
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import main_job
import serving
import training
from machine import Machine

STEPS = ["doctor", "prepare", "training", "serving", "find", "deliver"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("steps", nargs="*", help=f"some of {', '.join(STEPS)}; serving needs prepare, and deliver needs find")
    parser.add_argument("--work", type=Path, default=Path("work"), help="a folder with room for 25 GB")
    parser.add_argument("--out", type=Path, default=Path("out"))
    parser.add_argument("--budget", type=int, default=300, help="of find, in seconds")
    parser.add_argument("--images", type=int, default=1_000_000, help="to predict")
    parser.add_argument("--rehearse", action="store_true", help="with tiny pictures and without the rivals, for the stand-ins")
    given = parser.parse_args()
    machine, is_real = Machine(given.work, given.out), not given.rehearse
    steps = {
        "doctor": lambda: machine.run("imgcalc", "doctor"),
        "prepare": lambda: serving.prepare(machine, given.images, 224 if is_real else 32),
        "training": lambda: training.compare(machine, [64, 224] if is_real else [32], 1200 if is_real else 16, is_real),
        "serving": lambda: serving.compare(machine, is_real),
        "find": lambda: main_job.find(machine, given.budget, [] if is_real else ["--size", "32", "--shelf", training.NET]),
        "deliver": lambda: main_job.deliver(machine),
    }
    results = {"gpu": machine.gpu(), "cores": machine.cores}
    failed = []

    def run(name: str) -> None:
        try:
            results[name] = steps[name]()
        except Exception:  # noqa: BLE001 - time on a GPU is scarce, so the other steps still run
            results[name] = {"error": traceback.format_exc()}
        figures = results[name]
        if isinstance(figures, dict):
            failed.extend([name] * ("error" in figures))
            figures = json.dumps({key: value for key, value in figures.items() if key != "tasks"}, ensure_ascii=False)
        print(f"{name}: {figures}", flush=True)

    wanted = given.steps or STEPS
    # No figure of the first two is compared, so they run together.
    for together in [name for name in wanted if name in STEPS[:2]], *([name] for name in wanted if name not in STEPS[:2]):
        with ThreadPoolExecutor() as pool:
            list(pool.map(run, together))
        (machine.out / "results.json").write_text(json.dumps(results, indent=1, ensure_ascii=False))
    if failed:
        raise SystemExit(f"these steps have failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
