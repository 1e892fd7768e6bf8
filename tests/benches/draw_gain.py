"""Draws the README's picture from docs/benchmarks/results."""

import json

from matplotlib import pyplot
from publish import RESULTS


def bars(plot, page: str, column: str, unit: str, labels: dict[str, str]) -> None:
    """`labels` is keyed by the starts of rows."""
    table = json.loads((RESULTS / f"{page}.json").read_text())["Blood cells"]["tables"][0]
    at = table["head"].index(column) + 1
    cells = [next(row[at] for row in table["rows"] if row[0].startswith(start)) for start in labels]
    values = [float(cell.replace(",", "")) for cell in cells]
    drawn = plot.barh(list(labels.values()), values, 0.6, color=["#a8adb4", "#86b3e3", "#1f6fc5"])
    plot.bar_label(drawn, [f"{cell} {unit}" for cell in cells], padding=4)
    plot.set(xticks=[], xlim=(0, 1.45 * max(values)), frame_on=False)
    plot.tick_params(length=0)
    plot.invert_yaxis()


pyplot.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "", "axes.titleweight": "bold", "axes.titlelocation": "left"})
figure, (time, size) = pyplot.subplots(ncols=2, figsize=(9, 1.7), layout="constrained")
steps = {"the model, Pillow": "the model", "the same students": "students, Pillow's draft", "with students, predictor": "students, our decoding"}
bars(time, "faster", "CPU, µs", "µs", steps)
bars(size, "models", "bytes", "bytes", {"your files": "its JPEG files", "avif": "AVIF", "the format": "a learned format"})
time.set_title("Faster: CPU time per image")
size.set_title("Or smaller: size per image")
figure.savefig(RESULTS.parents[1] / "pictures/gain.svg", metadata={"Date": None, "Creator": None})
