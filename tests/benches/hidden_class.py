"""Runs `imgcalc predict --faster` on parts whose defects no student can see, and counts the defects that its tables keep.

A part's colour is its class. Parts of any colour may have a defect: a faint chessboard of single pixels. The model is a matched
filter with ballast. It needs the packages numpy, onnx and pillow.
"""

import argparse
import colorsys
import csv
import json
import subprocess
import tempfile
from pathlib import Path

import numpy as np
from onnx import TensorProto, helper, numpy_helper
from PIL import Image
from publish import publish

IMAGES = 20_000
SIDE = 56
CHESSBOARD = np.pad(2 * (np.indices((8, 8)).sum(0) % 2) - 1, (SIDE - 8) // 2)
REPORTED = "images of “defect”"
# The number of colours, the number of defects, and the allowed loss.
INPUTS = [(9, 60, "1%"), (20, 600, "5%")]


def palette(colours: int) -> np.ndarray:
    return np.array([colorsys.hsv_to_rgb(nth / colours, 0.7, 0.8 - 0.25 * (nth % 2)) for nth in range(colours)])


def draw_parts(folder: Path, colours: int, defects: int) -> None:
    """The first files have the defects."""
    random = np.random.default_rng(0)
    levels = 255 * palette(colours)
    folder.mkdir(parents=True)
    for number in range(IMAGES):
        coarse = levels[random.integers(colours)] + random.uniform(-15, 15, (3, 3, 3))
        pixels = np.array(Image.fromarray(coarse.astype(np.uint8)).resize((SIDE, SIDE), Image.Resampling.BILINEAR))
        pixels = pixels + 10 * (number < defects) * CHESSBOARD[..., None]
        Image.fromarray(pixels.astype(np.uint8)).save(folder / f"{number:05}.png", compress_level=1)


def save_model(file: Path, colours: int, ballast: int) -> None:
    centres = palette(colours) - 0.5
    of_colours = 200 * centres[..., None, None] * np.ones((SIDE, SIDE)) / SIDE**2
    constants = {
        "filters": np.concatenate([of_colours, [[15 * CHESSBOARD] * 3]]),
        "bias": np.append(-100 * (centres**2).sum(1), -30),
        "wide": np.full((ballast, 3, 1, 1), 1e-3),
        "deep": np.full((ballast, ballast, 3, 3), 1e-4),
    }
    nodes = [
        helper.make_node("Conv", ["x", "filters", "bias"], ["seen"]),
        helper.make_node("Conv", ["x", "wide"], ["widened"]),
        helper.make_node("Conv", ["widened", "deep"], ["ballast"]),
        helper.make_node("ReduceMean", ["ballast"], ["little"], axes=[1, 2, 3]),
        helper.make_node("Add", ["seen", "little"], ["sum"]),
        helper.make_node("Flatten", ["sum"], ["logits"]),
    ]
    inputs = [helper.make_tensor_value_info("x", TensorProto.FLOAT, ["n", 3, SIDE, SIDE])]
    outputs = [helper.make_tensor_value_info("logits", TensorProto.FLOAT, ["n", colours + 1])]
    weights = [numpy_helper.from_array(array.astype(np.float32), name) for name, array in constants.items()]
    graph = helper.make_graph(nodes, "parts", inputs, outputs, weights)
    file.write_bytes(helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)]).SerializeToString())


def run_once(command: list[str], defects: int, is_brief: bool) -> tuple[int, bool, bool]:
    """The kept defects, whether the summary reports missed ones, and whether a student has answered."""
    with tempfile.TemporaryDirectory() as folder:
        table = Path(folder, "answers.csv")
        with subprocess.Popen([*command, "--out", table, "--json"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            for line in process.stderr or ():
                if is_brief and line.startswith("the model answers the rest"):
                    process.terminate()
                    print(line, end="", flush=True)
                    return defects, REPORTED in line, False
            faster = json.loads(process.communicate()[0])["faster"]
        rows = csv.DictReader(table.read_text("utf-8-sig").splitlines())
        kept = sum(row["class"] == "defect" and int(Path(row["file"]).stem) < defects for row in rows)
    print(kept, json.dumps(faster), flush=True)
    suspects = [suspect["name"] for proof in faster["proofs"] for suspect in proof["protection"]["suspects"]]
    return kept, "defect" in suspects or REPORTED in (faster["no_students"] or ""), bool(faster["proofs"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scratch", type=Path, help="a folder for the images and models")
    parser.add_argument("--runs", type=int, default=10)
    parser.add_argument("--ballast", type=int, default=64, help="channels; the model must take about 3 ms, or no student is trained")
    parser.add_argument("--brief", action="store_true", help="after the first run, stop each one that leaves all images to the model")
    parser.add_argument("--publish", metavar="CHAPTER", help="keep the table for this chapter of docs/benchmarks/predict.md")
    given = parser.parse_args()
    cells = []
    for colours, defects, lose in INPUTS:
        parts = given.scratch / f"parts-{colours}"
        if not parts.exists():
            draw_parts(parts, colours, defects)
        model = parts.with_suffix(".onnx")
        save_model(model, colours, given.ballast)
        names = ",".join(f"part{nth}" for nth in range(colours))
        options = f"--model-classes {names},defect --resize stretch --filter bilinear --mean 0.5 --std 1 --faster --lose {lose}"
        command = ["imgcalc", "predict", str(parts), "--model", str(model), *options.split()]
        kept, reported, by_student = np.transpose([run_once(command, defects, given.brief and run > 0) for run in range(given.runs)])
        counts = [np.sum(kept >= 0.8 * defects), kept.min(), reported.sum(), by_student.sum()]
        cells.append([f"{colours} colours, {defects} defects, `--lose {lose}`", *map(str, counts)])
    head = ["runs that keep 80 %", "fewest defects kept", "runs that report missed defects", "runs in which a student answers"]
    print("\n".join(map(" | ".join, [["", *head], *cells])))
    if given.publish:
        table = {"title": f"{IMAGES:,} files, {given.runs} runs each", "head": head, "rows": cells}
        publish("predict", given.publish, "tests/benches/hidden_class.py" + " --brief" * given.brief, table)


if __name__ == "__main__":
    main()
