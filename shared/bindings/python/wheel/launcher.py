#!python
"""Starts the program in `imgcalc/bin` with the same name as this command. The wheel has one copy per program."""

import glob
import importlib.metadata
import importlib.util
import os
import sys

# The worker is linked against this version; other versions export different symbols.
TORCH = "@TORCH@"


def folder(package: str) -> str | None:
    """Finds a package without importing it."""
    found = importlib.util.find_spec(package)
    return found and next(iter(found.submodule_search_locations or []), None)


own, torch, runtime = folder("imgcalc"), folder("torch"), folder("onnxruntime")
name = os.path.basename(sys.argv[0])
if name == "imgcalc-worker":
    installed = importlib.metadata.version("torch") if torch else "none"
    if installed.split("+")[0] != TORCH:
        sys.exit(
            f"error: imgcalc-worker needs torch {TORCH}, but {installed} is installed. Give imgcalc an environment of its own, "
            f"with Python 3.10 to 3.14, and run `pip install torch=={TORCH}` there"
        )
# The worker looks for torch next to its own package, but in a venv that uses system packages, torch may be elsewhere.
if torch and os.path.dirname(torch) != os.path.dirname(own):
    folders = [os.path.join(torch, "lib"), os.environ.get("LD_LIBRARY_PATH")]
    os.environ["LD_LIBRARY_PATH"] = ":".join(filter(None, folders))
# `imgcalc host` starts the host without this launcher, so the library is passed in a variable.
if runtime:
    libraries = os.path.join(runtime, "capi")
    for file in os.listdir(libraries):
        if file.startswith("libonnxruntime.so"):
            os.environ.setdefault("ORT_DYLIB_PATH", os.path.join(libraries, file))
    # Its library for CUDA has no search path, so it would not find NVIDIA's packages.
    nvidia = folder("nvidia")
    if nvidia and os.path.exists(os.path.join(libraries, "libonnxruntime_providers_cuda.so")):
        folders = [os.environ.get("LD_LIBRARY_PATH"), *sorted(glob.glob(os.path.join(glob.escape(nvidia), "*", "lib")))]
        os.environ["LD_LIBRARY_PATH"] = ":".join(filter(None, folders))
pillow = folder("PIL")
if pillow:
    for file in glob.glob(os.path.join(glob.escape(os.path.dirname(pillow)), "pillow.libs", "libavif-*")):
        os.environ.setdefault("IMGCALC_LIBAVIF", file)
if name == "imgcalc":
    # `imgcalc` starts workers through this launcher too, so that the torch version is checked.
    worker = os.path.join(os.path.dirname(os.path.abspath(sys.argv[0])), "imgcalc-worker")
    os.environ.setdefault("IMGCALC_WORKER", worker)
# Converting and quantising nets needs the packages of this environment.
os.environ.setdefault("IMGCALC_PYTHON", sys.executable)
program = os.path.join(own, "bin", name)
os.execv(program, [program, *sys.argv[1:]])
