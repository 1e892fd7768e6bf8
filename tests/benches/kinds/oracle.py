"""Computes a finalist's loss from its converted files and the model's own library, and prints it beside the reported one."""

import argparse
import glob
import json
from pathlib import Path
from typing import Any

import answers
import losses
from train import MAKERS


def arguments(words: list[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", choices=MAKERS)
    parser.add_argument("models", type=Path, help="the folder that train.py wrote")
    parser.add_argument("source", type=Path)
    parser.add_argument("converted", type=Path)
    parser.add_argument("found", type=Path, help="the output of `imgcalc find --json`")
    parser.add_argument("answers", type=Path, help="the report's .answers.json")
    parser.add_argument("finalist")
    parser.add_argument("--loss", choices=["images", "objects", "map"], default="images")
    parser.add_argument("--threshold", type=float)
    parser.add_argument("--tolerance", type=float)
    parser.add_argument("--square", action="store_true", help="pad to a square for yolo-dynamic too, as rect=False does")
    args = parser.parse_args(words)
    if args.name == "depth" and args.tolerance is None:
        parser.error("depth needs --tolerance")
    return args


def copy_of(path: Path) -> Path:
    """The image with this name, whatever its extension."""
    named = path.parent.glob(f"{glob.escape(path.stem)}.*")
    files = [file for file in named if file.suffix.lower() in {".jpg", ".jpeg", ".png", ".webp", ".avif"}]
    if len(files) != 1:
        raise SystemExit(f"{len(files)} images are named like {path}; there must be one")
    return files[0]


def compare(args: argparse.Namespace) -> dict[str, Any]:
    reported = {one["name"]: one["loss"] for one in json.loads(args.found.read_text())["model"]["tested"]}
    if args.finalist not in reported:
        raise SystemExit(f"{args.finalist} was not tested; the finalists are {', '.join(reported)}")
    listed = json.loads(args.answers.read_text())
    names = [image["name"] for image in listed["images"]]
    sources = [args.source / name for name in names]
    model = answers.load(args.models / args.name, losses.MAP_THRESHOLD if args.loss == "map" else args.threshold, args.square)
    after = [model(copy_of(args.converted / name)) for name in names]
    before = [model(source) for source in sources]
    result = {"model": args.name, "finalist": args.finalist, "images": len(names), "reported": reported[args.finalist]}
    if args.loss == "map":
        original = losses.mean_precision(sources, before)
        stored = losses.mean_precision(sources, after)
        return result | {"oracle": original - stored, "map_original": original, "map_stored": stored}
    each = [losses.loss(one, other, args.loss == "objects", args.tolerance) for one, other in zip(before, after)]
    result["oracle"] = sum(each) / len(each)
    if listed["stored_as"] == args.finalist:
        differing = [
            {"name": image["name"], "reported": image["loss"], "oracle": loss}
            for image, loss in zip(listed["images"], each)
            if abs(image["loss"] - loss) > 1e-4
        ]
        result |= {"differing": len(differing), "examples": differing[:3]}
    return result


if __name__ == "__main__":
    print(json.dumps(compare(arguments())))
