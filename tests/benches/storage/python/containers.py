"""Packs the same JPEG files in every form that an import reads, and times imports."""

import io
import json
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq

SHARD_IMAGES = 1024
#: What the Hugging Face Hub uses for images.
ROW_GROUP_IMAGES = 100
CLASSES = ["even", "odd"]

#: A small process in between, because a child inherits the peak memory of the one that starts it.
TIMER = """
import os, resource, subprocess, sys, time
os.sched_setaffinity(0, range(os.cpu_count()))
began = time.perf_counter()
subprocess.run(sys.argv[1:], check=True, capture_output=True, env={})
print(time.perf_counter() - began, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
"""


def pack(files: str, folder: str, images: int) -> dict[str, str]:
    """Returns the path of each form. A comment makes each file unique, so that the import finds no copies."""
    jpegs = [path.read_bytes() for path in sorted(Path(files).rglob("*.jpg"))]
    forms = {"folder": "folder", "WebDataset shards": "shards", "Parquet": "parquet", "zip": "all.zip"}
    root = Path(folder)
    for name in ("shards", "parquet", *(f"folder/{name}" for name in CLASSES)):
        (root / name).mkdir(parents=True)
    features = {"info": {"features": {"label": {"names": CLASSES, "_type": "ClassLabel"}}}}
    with zipfile.ZipFile(root / "all.zip", "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
        for shard, first in enumerate(range(0, images, SHARD_IMAGES)):
            rows = []
            with tarfile.open(root / f"shards/{shard:06}.tar", "w") as tar:
                for number in range(first, min(first + SHARD_IMAGES, images)):
                    jpeg, label, turn = jpegs[number % len(jpegs)], number % 2, number // len(jpegs)
                    jpeg = jpeg[:2] + b"\xff\xfe" + (2 + turn).to_bytes(2, "big") + bytes(turn) + jpeg[2:]
                    (root / f"folder/{CLASSES[label]}/{number}.jpg").write_bytes(jpeg)
                    archive.writestr(f"{CLASSES[label]}/{number}.jpg", jpeg)
                    rows.append({"image": {"bytes": jpeg, "path": f"{number}.jpg"}, "label": label})
                    for extension, content in (("jpg", jpeg), ("cls", b"%d" % label)):
                        member = tarfile.TarInfo(f"{number}.{extension}")
                        member.size = len(content)
                        tar.addfile(member, io.BytesIO(content))
            table = pa.Table.from_pylist(rows).replace_schema_metadata({"huggingface": json.dumps(features)})
            pq.write_table(table, root / f"parquet/train-{shard:05}.parquet", row_group_size=ROW_GROUP_IMAGES)
    return {form: str(root / name) for form, name in forms.items()}


def timed(command: list[str]) -> dict[str, float]:
    seconds, kibibytes = subprocess.run([sys.executable, "-S", "-c", TIMER, *command], check=True, capture_output=True).stdout.split()
    return {"seconds": float(seconds), "mebibytes": int(kibibytes) / 1024}
