"""Draws the results of `curves.py` to docs/benchmarks/curves.svg, and publishes their table."""

import json
import re
from pathlib import Path

from matplotlib import pyplot, ticker
from publish import publish

FOLDER = Path(__file__).parents[2] / "docs/benchmarks/curves"

files = sorted(FOLDER.glob("*.json"))
pyplot.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": ""})
figure, plots = pyplot.subplots(ncols=len(files), figsize=(10, 3.3), layout="constrained")
for file, plot in zip(files, plots, strict=True):
    for name, curve in json.loads(file.read_text()).items():
        if isinstance(curve, dict):
            _, sizes, distances, _ = zip(*curve["setting_bytes_distance_changed"], strict=True)
            plot.plot([size / 1000 for size in sizes], distances, ".-", label=name, linewidth=3 if name == "format" else 1)
    plot.set(title=file.stem, xlabel="kB per image", xscale="log", yscale="log")
    for axis in (plot.xaxis, plot.yaxis):
        axis.set(major_locator=ticker.LogLocator(subs=(1, 1.5, 2, 3, 5, 7)), major_formatter="{x:g}", minor_locator=ticker.NullLocator())
plots[0].set_ylabel("mean distance of the outputs")
figure.legend(handles=list(plots[0].lines), loc="outside right center", frameon=False)
figure.savefig(FOLDER.with_suffix(".svg"), metadata={"Date": None, "Creator": None})

found = [json.loads(file.read_text()) for file in files]
names = {"flat": "a flat factor", "avif444": "AVIF, 4:4:4", "avif": "AVIF, 4:2:0", "webp": "WebP", "jpeg444": "JPEG, 4:4:4", "jpeg": "JPEG, 4:2:0"}
cell = "{equal[ratio]:.2f} ({ratio_interval[0]:.2f} to {ratio_interval[1]:.2f})".format_map
rows = [[title, *(cell(one[name]) for one in found)] for name, title in names.items()]
table = {"title": "The learned format's bytes ÷ those of each row, with 95 % intervals", "head": [file.stem for file in files], "rows": rows}
datasets = {}
for file, one in zip(files, found, strict=True):
    datasets.setdefault(re.search(r"commit \w+", one["made"])[0], []).append(file.stem)
made = "; ".join(f"{commit} for {' and '.join(stems)}" for commit, stems in datasets.items())
publish("bytes", "Results", "tests/benches/curves.py", table, made)
