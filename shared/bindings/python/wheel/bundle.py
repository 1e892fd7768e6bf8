"""The libtorch that the wheel bundles, with its licences. `bundle.py DRAFT OUT` adds it to a wheel, which it writes to that folder."""

import base64
import hashlib
import os
import re
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]
LIBTORCH_SCRIPT = ROOT / "cluster/setup/libtorch.sh"
VERSIONS = dict(re.findall(r"(?m)^(\w+)_version=([\d.]+)", LIBTORCH_SCRIPT.read_text()))
# The libraries that the trainer needs on a CPU, by package. Intel and NVIDIA allow only unmodified copies: never strip or patch them.
# With a new version of torch, read the licences again, and update NOTICE, MKL and the licence in pyproject.toml.
LIBRARIES = {
    f"torch-{VERSIONS['torch']}": ["torch/lib/libtorch_cpu.so", "torch/lib/libc10.so", "torch/lib/libgomp.so.1"],
    f"nvidia_cuda_runtime-{VERSIONS['runtime']}": ["nvidia/cu13/lib/libcudart.so.13"],
    f"nvidia_cuda_cupti-{VERSIONS['cupti']}": ["nvidia/cu13/lib/libcupti.so.13"],
}
MKL = "2024.2.0"
NUMPY = "2.4.6"


def run(*command: str | Path) -> str:
    """Returns the output of a command. Its errors and progress go to the installer's log."""
    variables = {**os.environ, "IMGCALC_PYTHON": sys.executable}
    done = subprocess.run(command, cwd=ROOT, env=variables, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"error: {Path(command[0]).name} failed; see above")
    return done.stdout


def missing_licences(folder: Path) -> dict[str, bytes]:
    """PyTorch's wheel contains MKL and libgomp, but not their licences. Intel's headers have the first, and NumPy has the second."""
    platform = ["--only-binary=:all:", "--python-version=3.11", "--platform=manylinux1_x86_64", "--platform=manylinux_2_28_x86_64"]
    options = ["--disable-pip-version-check", "--no-deps", f"--dest={folder}", *platform]
    run(sys.executable, "-m", "pip", "download", *options, f"mkl-include=={MKL}", f"numpy=={NUMPY}")

    def read(package: str, ending: str) -> bytes:
        with zipfile.ZipFile(next(folder.glob(f"{package}-*.whl"))) as wheel:
            (name,) = (name for name in wheel.namelist() if name.endswith(ending))
            return wheel.read(name)

    numpy = read("numpy", ".dist-info/licenses/LICENSE.txt")
    (gcc,) = re.findall(rb"(?s)GCC RUNTIME LIBRARY EXCEPTION.*GNU GENERAL PUBLIC LICENSE.*why-not-lgpl.html>.\n", numpy)
    return {
        "libgomp/COPYING": gcc,
        f"mkl-{MKL}/LICENSE.txt": read("mkl_include", ".dist-info/LICENSE.txt"),
        f"mkl-{MKL}/third-party-programs.txt": read("mkl_include", "/third-party-programs.txt"),
    }


def packages() -> Path | None:
    """The folder with the packages of LIBRARIES. None if the build uses another libtorch, whose licences are unknown."""
    library = ROOT / os.environ.get("LIBTORCH", ".deps/libtorch") / "lib/libtorch_cpu.so"
    if "LIBTORCH" not in os.environ and not library.exists():
        run(LIBTORCH_SCRIPT)
    folder = library.resolve().parent.parent.parent
    return folder if all((folder / f"{package}.dist-info/licenses").is_dir() for package in LIBRARIES) else None


def files(staging: Path) -> dict[str, str]:
    """Each file with its place in the wheel."""
    folder = packages()
    if not folder:
        print("warning: this libtorch is not PyPI's, so it is not bundled, and workers will need torch", file=sys.stderr)
        return {}
    places = {Path(__file__).with_name("NOTICE"): "NOTICE"}
    for package, libraries in LIBRARIES.items():
        places |= {folder / path: Path(path).name for path in libraries}
        places |= {file: f"licenses/{package}/{file.name}" for file in folder.glob(f"{package}.dist-info/licenses/*")}
    for name, text in missing_licences(staging).items():
        file = staging / name
        file.parent.mkdir(exist_ok=True)
        file.write_bytes(text)
        places[file] = f"licenses/{name}"
    return {str(file): f"imgcalc/bin/libtorch/{place}" for file, place in places.items()}


def pack(draft: Path, out: Path) -> None:
    level = int(os.environ.get("AUDITWHEEL_ZIP_COMPRESSION_LEVEL", "6"))
    method = zipfile.ZIP_DEFLATED if level else zipfile.ZIP_STORED
    with tempfile.TemporaryDirectory() as staging:
        added = files(Path(staging))
        with zipfile.ZipFile(draft) as source, zipfile.ZipFile(out / draft.name, "w") as wheel:
            (record,) = (entry for entry in source.infolist() if entry.filename.endswith(".dist-info/RECORD"))
            rows = ""
            for file, place in added.items():
                content = Path(file).read_bytes()
                wheel.writestr(zipfile.ZipInfo.from_file(file, place, strict_timestamps=False), content, method, level)
                digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
                rows += f"{place},sha256={digest},{len(content)}\n"
            for entry in source.infolist():
                content = source.read(entry)
                wheel.writestr(entry, rows.encode() + content if entry is record else content, method, level)


if __name__ == "__main__":
    pack(Path(sys.argv[1]), Path(sys.argv[2]))
