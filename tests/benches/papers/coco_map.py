"""Prints pycocotools' mAP@50 and mAP@75 for the output of `imgcalc classify --json` on a YOLO dataset: `coco_map.py FILE CLASS...`."""

import contextlib
import json
import sys
from pathlib import Path

from pycocotools.coco import COCO
from pycocotools.cocoeval import COCOeval

answers, classes = json.loads(Path(sys.argv[1]).read_text()), sys.argv[2:]
objects, found = [], []
for image, answer in enumerate(answers):
    labels = Path("/labels/".join(answer["file"].rsplit("/images/", 1))).with_suffix(".txt")
    # As in Ultralytics, a repeated line counts once.
    for line in dict.fromkeys(labels.read_text().splitlines()) if labels.exists() else []:
        category, x, y, width, height = map(float, line.split())
        box = {"bbox": [x - width / 2, y - height / 2, width, height], "area": width * height, "iscrowd": 0}
        objects.append({"id": len(objects) + 1, "image_id": image, "category_id": int(category), **box})
    for one in answer["objects"]:
        left, top, right, bottom = one["box"]
        box = {"bbox": [left, top, right - left, bottom - top], "score": one["confidence"]}
        found.append({"image_id": image, "category_id": classes.index(one["class"]), **box})

with contextlib.redirect_stdout(sys.stderr):
    truth = COCO()
    images, categories = ([{"id": number} for number in range(len(items))] for items in (answers, classes))
    truth.dataset = {"info": {}, "images": images, "categories": categories, "annotations": objects}
    truth.createIndex()
    evaluation = COCOeval(truth, truth.loadRes(found), "bbox")
    evaluation.evaluate()
    evaluation.accumulate()
    evaluation.summarize()
print(json.dumps(evaluation.stats[1:3].tolist()))
