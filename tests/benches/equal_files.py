"""Compares the bytes of the format that `two_budgets.py run` has found with those of ordinary files, at equal accuracy.

The search has trained a net for its format, and one for its JPEG files. The second net reads all kinds of files. Each gets the lowest
quality at which that net's answers on training images change no more than on the format's pictures. Test images then give the accuracy and the bytes.
"""

import argparse
import bisect
import io
import json
import random
import shutil
import statistics
import tempfile
from pathlib import Path
from typing import Any

import imgcalc
import numpy as np
from PIL import Image, ImageOps
from publish import publish
from two_budgets import ask, images, lead, percent, right_ones, row_name

#: The images that choose the qualities, and the most test images for the files that the search has not trained on.
CHOOSING = 192
TESTED = 1000
KINDS: dict[str, dict[str, Any]] = {
    "jpeg": {"format": "JPEG", "subsampling": "4:2:0", "optimize": True},
    "jpeg444": {"format": "JPEG", "subsampling": "4:4:4", "optimize": True},
    "webp": {"format": "WEBP", "method": 6},
    "avif": {"format": "AVIF", "subsampling": "4:2:0", "speed": 6, "max_threads": 1},
    "avif444": {"format": "AVIF", "subsampling": "4:4:4", "speed": 6, "max_threads": 1},
}
QUALITIES = range(5, 101)


def shrunk(file: Path, book: imgcalc.Codebook, side: int) -> Image.Image:
    """As the import and the search make it."""
    image = ImageOps.exif_transpose(Image.open(file)).convert("RGB")
    image.info.clear()
    fit = {"stretch": Image.Image.resize, "crop": ImageOps.fit}[book.image_fit]
    return fit(image, book.size, Image.Resampling.BILINEAR).resize((side, side), Image.Resampling.LANCZOS)


def saved(pictures: list[Image.Image], **settings: Any) -> list[bytes]:
    files = [io.BytesIO() for _ in pictures]
    for picture, file in zip(pictures, files, strict=True):
        picture.save(file, **settings)
    return [file.getvalue() for file in files]


def decoded(files: list[bytes]) -> list[np.ndarray]:
    return [np.asarray(Image.open(io.BytesIO(file))) for file in files]


def in_format(files: list[Path], work: Path) -> list[bytes]:
    """The pictures that the format keeps of these files, as PNG files."""
    with tempfile.TemporaryDirectory(dir=work) as name:
        source, encoded, pictures = (Path(name) / part for part in ("source", "encoded", "pictures"))
        source.mkdir()
        for nth, file in enumerate(files):
            shutil.copy(file, source / f"{nth:06}.jpg")
        ask("encode", source, "--codebook", work / "answer.onnx", "--out", encoded)
        ask("decode", encoded, "--codebook", work / "answer.onnx", "--out", pictures)
        return [file.read_bytes() for file in sorted(pictures.glob("*.png"))]


def measure(work: Path) -> dict[str, Any]:
    record = json.loads((work / "record.json").read_text())
    found = record["found"]
    source = Path(record["source"])
    side = found["format"]["size"]["height"]
    book = imgcalc.Codebook(work / "answer.codebook")
    ask("deploy", "images", "--files", found["rival"]["name"], "--out", work / "files.onnx", "--data-dir", work)
    net = imgcalc.Predictor(work / "files.onnx")
    sample = random.Random(0).sample(images(source / "train"), CHOOSING)
    choosing = [shrunk(file, book, side) for file in sample]

    def logits(files: list[bytes]) -> np.ndarray:
        logarithms = np.log([answer.probabilities for answer in net.predict(decoded(files))])
        return np.asarray(logarithms - logarithms.mean(axis=1, keepdims=True))

    exact = logits(saved(choosing, format="BMP"))

    def change(files: list[bytes]) -> float:
        return float(np.square(logits(files) - exact).mean())

    allowed = change(in_format(sample, work))

    def equal_quality(kind: str) -> int | None:
        place = bisect.bisect_left(QUALITIES, True, key=lambda quality: change(saved(choosing, quality=quality, **KINDS[kind])) <= allowed)
        return QUALITIES[place] if place < len(QUALITIES) else None

    qualities = {kind: equal_quality(kind) for kind in KINDS}
    tests = images(source / "test")
    places = range(0, len(tests), -(-len(tests) // TESTED))
    pictures = [shrunk(tests[place], book, side) for place in places]
    kinds = {}
    for kind, quality in ((kind, quality) for kind, quality in qualities.items() if quality):
        files = saved(pictures, quality=quality, **KINDS[kind])
        right = [int(answer.name == tests[place].parent.name) for answer, place in zip(net.predict(decoded(files)), places, strict=True)]
        kinds[kind] = {"pillow": {"quality": quality, **KINDS[kind]}, "bytes": statistics.fmean(map(len, files)), "right": right, "ours": [record["right"][place] for place in places]}

    stored = {}
    for name, how in [("files", ["--as", found["rival"]["name"]]), ("columns", ["--as", found["format"]["name"]]), ("smallest", ["--as", found["format"]["name"], "--smallest"])]:
        ask("convert", source / "test", "--like", "images", *how, "--out", work / name, "--data-dir", work)
        stored[name] = sum(file.stat().st_size for file in (images(work / name) if name == "files" else (work / name).rglob("rg-*"))) / len(tests)
    own = {"name": found["rival"]["name"], "bytes": stored["files"], "right": right_ones(work / "files.onnx", images(work / "files")), "ours": record["right"]}
    return {
        "name": row_name(record), "source": str(source), "size": book.size[0], "side": side, "format": found["format"]["name"], "kinds": kinds,
        "own": own, "bytes": stored["columns"], "smallest": stored["smallest"], "source_bytes": statistics.fmean(file.stat().st_size for file in tests),
    }


def smallest(record: dict[str, Any], prefix: str) -> str | None:
    return min((kind for kind in record["kinds"] if kind.startswith(prefix)), key=lambda kind: record["kinds"][kind]["bytes"], default=None)


def share(record: dict[str, Any], prefix: str) -> float | None:
    kind = smallest(record, prefix)
    sizes = [record["kinds"][kind]["bytes"]] if kind else []
    if record["own"]["name"].startswith(prefix):
        sizes.append(record["own"]["bytes"])
    return record["bytes"] / min(sizes) if sizes else None


def tables(records: list[dict[str, Any]]) -> list[dict[str, Any]]:
    def sizes(record: dict[str, Any]) -> list[str]:
        kinds = [smallest(record, prefix) for prefix in ("jpeg", "webp", "avif")]
        sizes = [record["bytes"], record["smallest"], record["own"]["bytes"], *(kind and record["kinds"][kind]["bytes"] for kind in kinds), record["source_bytes"]]
        ratios = [share(record, "jpeg"), share(record, "avif"), record["source_bytes"] / record["bytes"]]
        return [record["name"], *(f"{size:,.0f}" if size else "–" for size in sizes), *(f"{ratio:.2f}" if ratio else "–" for ratio in ratios)]

    def accuracies(record: dict[str, Any]) -> list[str]:
        def cells(kind: str | None) -> list[str]:
            own = record["kinds"].get(kind)
            return [f"`{kind}-{own['pillow']['quality']}`", lead(own["ours"], own["right"])] if own else ["–", "–"]

        others = [cell for prefix in ("jpeg", "webp", "avif") for cell in cells(smallest(record, prefix))]
        own = record["own"]
        return [record["name"], str(record["side"]), percent(own["ours"]), f"`{own['name']}`", lead(own["ours"], own["right"]), *others]

    mean = statistics.geometric_mean(share(record, "jpeg") or 0 for record in records)
    return [
        {
            "title": f"Bytes of a test image. In the geometric mean, the format takes {mean:.2f} of the smallest JPEG files' bytes",
            "head": ["columns", "with `--smallest`", "the search's JPEG", "JPEG", "WebP", "AVIF", "the source", "columns ÷ the smaller JPEG", "columns ÷ AVIF", "the source ÷ columns"],
            "rows": [sizes(record) for record in records],
        },
        {
            "title": "The format's accuracy, and its lead in points over those files, with paired 95 % intervals",
            "head": ["pixels", "the format, %", "the search's JPEG", "lead over it", "JPEG", "lead over JPEG", "WebP", "lead over WebP", "AVIF", "lead over AVIF"],
            "rows": [accuracies(record) for record in records],
        },
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("works", type=Path, nargs="+", help="folders of `two_budgets.py run`; each keeps its result in equal.json")
    parser.add_argument("--publish", metavar="CHAPTER")
    given = parser.parse_args()
    for work in given.works:
        if not (work / "equal.json").exists():
            (work / "equal.json").write_text(json.dumps(measure(work.absolute())))
    made = tables([json.loads((work / "equal.json").read_text()) for work in given.works])
    for one in made:
        print(one["title"], *(" | ".join(cells) for cells in [["", *one["head"]], *one["rows"]]), sep="\n")
    if given.publish:
        publish("budgets", given.publish, "tests/benches/equal_files.py", made)


if __name__ == "__main__":
    main()
