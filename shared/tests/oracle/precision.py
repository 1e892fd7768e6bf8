"""Writes precision.json: random instances and detections, and their mean average precisions according to pycocotools.

    pip install pycocotools && python3 shared/tests/oracle/precision.py

The sides of all boxes are multiples of 32 pixels, so every cell of a mask covers whole pixels.
"""

import json
import random
from pathlib import Path

import numpy as np
from pycocotools import mask as rle
from pycocotools.coco import COCO
from pycocotools.cocoeval import COCOeval

SIDE, CELLS, IMAGES, CLASSES = 256, 32, 12, 3
random.seed(1)


def thing(label, near=None, cells=(1, 2, 3)):
    """An ellipse in a box, at a random place or near another thing."""
    width, height = (CELLS * random.choice(cells) for _ in "wh")
    x, y = random.randrange(SIDE), random.randrange(SIDE)
    if near:
        x, y = (at + random.randint(-9, 9) for at in near["bbox"][:2])
        if not near["iscrowd"]:
            width, height = near["bbox"][2:]
    x, y = max(0, min(x, SIDE - width)), max(0, min(y, SIDE - height))
    rows, columns = np.mgrid[:CELLS, :CELLS] - 15.5
    bits = (rows / random.uniform(12, 19)) ** 2 + ((columns - 2) / random.uniform(12, 19)) ** 2 < 1
    pixels = np.zeros((SIDE, SIDE), np.uint8, order="F")
    pixels[y : y + height, x : x + width] = np.kron(bits, np.ones((height // CELLS, width // CELLS)))
    return {
        "category_id": label,
        "bbox": [x, y, width, height],
        "segmentation": rle.encode(pixels),
        "area": int(pixels.sum()),
        "iscrowd": 0,
        "rows": [sum(1 << int(at) for at in np.flatnonzero(row)) for row in bits],
    }


def coco(images):
    things = [dict(one, image_id=at) for at, image in enumerate(images) for one in image]
    made = COCO()
    made.dataset = {
        "images": [{"id": at, "width": SIDE, "height": SIDE} for at in range(IMAGES)],
        "categories": [{"id": at} for at in range(CLASSES + 1)],
        "annotations": [dict(one, id=at + 1) for at, one in enumerate(things)],
    }
    made.createIndex()
    return made


def ours(one):
    x, y, width, height = one["bbox"]
    more = {"score": one["score"]} if "score" in one else {"crowd": bool(one["iscrowd"])}
    edges = [at / SIDE for at in (x, y, x + width, y + height)]
    return {"class": one["category_id"], "edges": edges, "mask": one["rows"], **more}


truth, found = [], []
for image in range(IMAGES):
    things = [thing(random.randrange(CLASSES)) for _ in range(image % 4)]
    things += [thing(one["category_id"], one) for one in things[:1]]
    if image % 3 == 0:
        things.insert(0, dict(thing(random.randrange(CLASSES), cells=[3]), iscrowd=1))
    guesses = [thing(one["category_id"], one) for one in things for _ in range(random.choice([0, 1, 1, 2, 2]))]
    # The last class has no instances.
    guesses.append(thing(random.randrange(CLASSES + 1)))
    truth.append(things)
    found.append([dict(one, score=random.randrange(1, 32) / 32) for one in guesses])

precisions = {}
for kind, name in [("bbox", "boxes"), ("segm", "masks")]:
    evaluation = COCOeval(coco(truth), coco(found), kind)
    evaluation.evaluate()
    evaluation.accumulate()
    evaluation.summarize()
    precisions[f"{name}_50"], precisions[f"{name}_75"] = evaluation.stats[1:3]

golden = {name: [[ours(one) for one in image] for image in images] for name, images in [("truth", truth), ("found", found)]}
Path(__file__).with_suffix(".json").write_text(json.dumps({**golden, "map": precisions}, separators=(",", ":")) + "\n")
