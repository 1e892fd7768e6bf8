"""Draws the results of `curves.py` to docs/benchmarks/curves.svg, and the scores of a design to scores.svg."""

import json
from pathlib import Path

from matplotlib import pyplot

FOLDER = Path(__file__).parents[2] / "docs/benchmarks/curves"

files = sorted(FOLDER.glob("*.json"))
pyplot.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": ""})
figure, plots = pyplot.subplots(ncols=len(files), figsize=(10, 3.3), layout="constrained")
for file, plot in zip(files, plots, strict=True):
    for name, curve in json.loads(file.read_text()).items():
        if isinstance(curve, dict):
            _, sizes, distances, _ = zip(*curve["setting_bytes_distance_changed"], strict=True)
            plot.plot([size / 1000 for size in sizes], distances, ".-", label=name, linewidth=3 if name == "format" else 1)
    plot.set(title=file.stem, xlabel="kB per image", xlim=0, ylim=0)
plots[0].set_ylabel("mean distance of the outputs")
figure.legend(handles=list(plots[0].lines), loc="outside right center", frameon=False)
figure.savefig(FOLDER.with_suffix(".svg"), metadata={"Date": None, "Creator": None})

figure, plot = pyplot.subplots(figsize=(6, 3), layout="constrained")
for name, scores in json.loads(FOLDER.with_name("scores.json").read_text()).items():
    _, sizes, accuracies = zip(*scores, strict=True)
    plot.plot(sizes, [100 * share for share in accuracies], ".-", label=name, linewidth=3 if name == "learned table" else 1)
plot.set(xlabel="bytes per image", ylabel="accuracy, %", xlim=(0, 8000))
plot.legend(frameon=False, loc="lower right")
figure.savefig(FOLDER.with_name("scores.svg"), metadata={"Date": None, "Creator": None})
