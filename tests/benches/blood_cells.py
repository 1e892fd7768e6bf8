"""Makes the benchmarks' blood cells from the public dataset: `blood_cells.py DOWNLOAD OUT`. Needs Pillow.

DOWNLOAD is the zip file from https://data.mendeley.com/datasets/snkd93bnjr/1, a folder into which it was unpacked, or a clone of
`kylewang1999/PBC_dataset` on GitHub. OUT gets the folders `train`, `validation` and `test`, each with a folder per class.

The dataset is by Acevedo, Merino, Alférez, Molina, Boldú and Rodellar, doi:10.17632/snkd93bnjr.1, under CC BY 4.0.
"""

import hashlib
import io
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path, PurePath
from zipfile import BadZipFile, ZipFile

from PIL import Image

CLASSES = {"basophil", "eosinophil", "erythroblast", "ig", "lymphocyte", "monocyte", "neutrophil", "platelet"}
SPLITS = {"t": "train", "v": "validation", "e": "test"}
SPLIT_FILE = Path(__file__).with_name("blood_cells_split.txt")
SIZE = (224, 224)

Reader = Callable[[], bytes]


def images(path: PurePath, read: Reader) -> Iterator[tuple[str, Reader]]:
    """Yields the images that a file is or contains, each named CLASS/FILE."""
    # The dataset has a hidden `.jpg` file that is no image.
    if path.name.startswith("."):
        return
    # Mendeley Data wraps the authors' zip file in another.
    if path.suffix == ".zip":
        archive = ZipFile(io.BytesIO(read()))
        for member in archive.namelist():
            yield from images(PurePath(member), partial(archive.read, member))
    # Case matters: the clone has second copies, some of them smaller, in folders with upper-case names.
    elif path.suffix == ".jpg" and path.parent.name in CLASSES:
        yield f"{path.parent.name}/{path.name}", read


def scaled(original: bytes) -> bytes:
    image = Image.open(io.BytesIO(original)).convert("RGB").resize(SIZE, Image.Resampling.BICUBIC)
    file = io.BytesIO()
    # Pillow keeps the original's comment, which therefore counts in the benchmarks' sizes.
    image.save(file, "JPEG", quality=85, subsampling="4:2:0", optimize=True)
    return file.getvalue()


def main(download: Path, out: Path) -> None:
    if out.exists() and (not out.is_dir() or any(out.iterdir())):
        sys.exit(f"error: {out} exists and is not an empty folder; name a new one")
    if not download.exists():
        sys.exit(f"error: {download} does not exist; name the dataset's zip file or folder")
    names_checksum, files_checksum, *rows = (line for line in SPLIT_FILE.read_text().splitlines() if not line.startswith("#"))
    letters = "".join(rows)
    files = sorted(download.rglob("*")) if download.is_dir() else [download]
    readers = {name: read for file in files for name, read in images(file, file.read_bytes)}
    names = sorted(readers)
    if hashlib.sha256("\n".join(names).encode()).hexdigest() != names_checksum:
        found = f"{len(names):,} images" + (", but with other names" if len(names) == len(letters) else "")
        sys.exit(
            f"error: {download} has {found}; the split needs exactly the {len(letters):,} of the public dataset, in their class "
            "folders. Download version 1 from https://data.mendeley.com/datasets/snkd93bnjr/1"
        )
    chosen = {name: SPLITS[letter] for name, letter in zip(names, letters, strict=True) if letter != "."}
    written = hashlib.sha256()
    for name, split in chosen.items():
        try:
            data = scaled(readers[name]())
        except (OSError, BadZipFile) as error:
            sys.exit(f"error: {name} cannot be read: {error}. Download the dataset again, and delete the incomplete {out}")
        path = out / split / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
        written.update(data)
    counts = Counter(chosen.values())
    print(f"{out}: " + ", ".join(f"{counts[split]:,} images in {split}" for split in SPLITS.values()))
    if written.hexdigest() == files_checksum:
        print("They are identical to the benchmarks' files.")
    else:
        print("warning: their bytes differ from the benchmarks' files, which Pillow 13.0's wheel reproduces", file=sys.stderr)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        main(Path(sys.argv[1]), Path(sys.argv[2]))
    except BadZipFile as error:
        sys.exit(f"error: {sys.argv[1]} is or contains a damaged zip file: {error}. Download it again")
    except OSError as error:
        sys.exit(f"error: {error}")
