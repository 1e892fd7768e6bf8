"""Packs the check of a real GPU for a machine without a network: the programs, ONNX Runtime, the shelf's weights, photographs, and the rivals.

    make pack-gpu-check PHOTOS=folder PART_MIB=45

That machine needs only Python with PyTorch 2.11. Copy all files of the pack to one folder there, and run `python3 check.py`.
"""

import argparse
import io
import re
import shutil
import struct
import subprocess
import tarfile
import tempfile
import zipfile
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
PROGRAMS = ["imgcalc", "imgcalc-worker", "imgcalc-trainer", "imgcalc-host"]
SHELF = re.findall(r'Some\("(timm/[^"]+)"\)', (ROOT / "shared/src/training/truncated.rs").read_text())
RUNTIME = "onnxruntime-gpu==" + re.findall(r"version=(.*)", (ROOT / "cluster/setup/onnxruntime.sh").read_text())[0]
DECODERS = ["nvidia-nvimgcodec-cu13", "nvidia-nvjpeg"]
# What the rivals import besides PyTorch, whose own dependencies are there too.
PACKAGES = ["numpy", "opencv-python-headless", "pillow", "safetensors", "pyyaml", "timm", "torchvision==0.26.0"]
FATBIN = re.compile(rb"\x50\xed\x55\xba\x01\x00\x10\x00")
# Kernels for language models are nine tenths of ONNX Runtime's code for a GPU.
ATTENTION_BYTES_MIN = 100_000
ATTENTION_WORDS = (b"flash", b"cutlass", b"3llm", b"xqa")


def wheels(names: list[str], python: str, folder: Path) -> list[zipfile.ZipFile]:
    platforms = [f"--platform=manylinux{tag}_x86_64" for tag in ("_2_28", "_2_27", "2014")]
    options = ["--quiet", "--no-deps", "--only-binary=:all:", f"--python-version={python}", *platforms, f"--dest={folder}"]
    subprocess.run(["python3", "-m", "pip", "download", "--disable-pip-version-check", *options, *names], check=True)
    return [zipfile.ZipFile(file) for file in sorted(folder.glob("*.whl"))]


def pruned(library: bytes, capability: int) -> bytes:
    """The library with zeros in place of the kernels that the check cannot need. They are marked as being for no existing GPU."""
    import zstandard

    result = bytearray(library)
    for found in FATBIN.finditer(library):
        at = found.start() + 16
        end = at + struct.unpack_from("<Q", library, at - 8)[0]
        while at < end:
            header, size, packed, own = struct.unpack_from("<4xIQI8xI", library, at)
            is_needed = own // 10 == capability // 10 and own <= capability
            if is_needed and packed >= ATTENTION_BYTES_MIN:
                code = zstandard.ZstdDecompressor().decompressobj().decompress(library[at + header : at + header + packed])
                is_needed = not any(word in code for word in ATTENTION_WORDS)
            if not is_needed:
                struct.pack_into("<I", result, at + 28, 10)
                result[at + header : at + header + size] = bytes(size)
            at += header + size
    return bytes(result)


def add(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.size, entry.mode = len(content), 0o755
    archive.addfile(entry, io.BytesIO(content))


def programs(archive: tarfile.TarFile, given: argparse.Namespace, scratch: Path) -> None:
    for name in PROGRAMS:
        subprocess.run(["strip", "-o", scratch / name, given.programs / name], check=True)
        add(archive, f"bin/{name}", (scratch / name).read_bytes())


def runtime(archive: tarfile.TarFile, given: argparse.Namespace, scratch: Path) -> None:
    (wheel,) = wheels([RUNTIME], given.python, scratch)
    for name in wheel.namelist():
        if re.search(r"/libonnxruntime(\.so|_providers_(cuda|shared))", name):
            content = wheel.read(name)
            add(archive, f"runtime/{Path(name).name}", pruned(content, given.capability) if "cuda" in name else content)


def rivals(archive: tarfile.TarFile, given: argparse.Namespace, scratch: Path) -> None:
    # nvImageCodec's wheel has a module for each version of Python, and decoders for other kinds of files.
    own = f"cpython-{given.python.replace('.', '')}-"
    unused = re.compile(rf"nvimgcodec_impl\.(?!{own})|nvimgcodec/extensions/lib(?!nvjpeg_|jpeg_turbo)")
    for wheel in wheels(DECODERS + ([] if given.has_packages else PACKAGES), given.python, scratch):
        for name in wheel.namelist():
            if not name.endswith("/") and not unused.search(name):
                add(archive, f"site/{name}", wheel.read(name))


def weights(archive: tarfile.TarFile, given: argparse.Namespace, scratch: Path) -> None:
    """In the layout of the Hub's cache. Matrices are rounded to 16 bits, which halves them."""
    from huggingface_hub import hf_hub_download
    from safetensors.numpy import load_file, save

    for model in (model for model in SHELF if not any(name in model for name in given.without)):
        file = Path(hf_hub_download(model, "model.safetensors"))
        arrays = {name: array.astype("float16") if array.ndim > 1 else array for name, array in load_file(file).items()}
        folder = f"hub/models--{model.replace('/', '--')}"
        add(archive, f"{folder}/refs/main", file.parent.name.encode())
        add(archive, f"{folder}/snapshots/{file.parent.name}/model.safetensors", save(arrays))
        add(archive, f"{folder}/snapshots/{file.parent.name}/config.json", Path(hf_hub_download(model, "config.json")).read_bytes())


def photos(archive: tarfile.TarFile, given: argparse.Namespace, scratch: Path) -> None:
    for file in sorted(given.photos.rglob("*.jp*g")):
        add(archive, f"photos/{file.relative_to(given.photos)}", file.read_bytes())


def archive_of(content: Callable, given: argparse.Namespace) -> Path:
    """All but the programs are kept for the next pack with the same options."""
    options = re.sub(r"\W+", "-", str([given.python, given.capability, given.has_packages, given.without, given.photos.name]))
    file = given.out / "kept" / f"{content.__name__}{options}.tar"
    if content is programs or not file.exists():
        compression = {} if content in (photos, weights) else {"preset": 3}
        with tempfile.TemporaryDirectory() as scratch, tarfile.open(f"{file}.part", "w:xz" if compression else "w", **compression) as archive:
            content(archive, given, Path(scratch))
        Path(f"{file}.part").rename(file)
    print(f"{content.__name__}: {file.stat().st_size >> 20} MiB")
    return file


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=Path, help="the folder of `imgcalc`")
    parser.add_argument("photos", type=Path, help="JPEG photographs, in a folder for each class")
    parser.add_argument("out", type=Path)
    parser.add_argument("--part-mib", type=int, default=1024, help="the size of the largest file")
    parser.add_argument("--capability", type=int, default=90, help="of that machine's GPU: 80 for an A100, 90 for an H100 or H200")
    parser.add_argument("--python", default="3.12", help="that machine's version")
    parser.add_argument("--has-packages", action="store_true", help=f"that machine has {', '.join(PACKAGES)}")
    parser.add_argument("--without", nargs="*", default=[], metavar="NET", help="nets of the shelf to leave out, such as resnet50")
    given = parser.parse_args()
    (given.out / "kept").mkdir(parents=True, exist_ok=True)
    pack = given.out / "pack"
    shutil.rmtree(pack, ignore_errors=True)
    pack.mkdir()
    for script in HERE.glob("*.py"):
        shutil.copy(script, pack)
    with tempfile.TemporaryFile() as whole:
        with tarfile.open(fileobj=whole, mode="w") as outer:
            for content in programs, runtime, rivals, weights, photos:
                outer.add(archive_of(content, given), content.__name__)
        size = given.part_mib << 20
        count = -(-whole.tell() // size)
        whole.seek(0)
        for number in range(count):
            (pack / f"part-{number + 1:03}-of-{count:03}").write_bytes(whole.read(size))
    print(f"copy the {count} parts and the scripts in {pack} to the GPU machine, and run `python3 check.py` there")


if __name__ == "__main__":
    main()
