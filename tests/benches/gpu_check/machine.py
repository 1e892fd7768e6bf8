"""The unpacked check on the GPU machine: its folders, its environment, and how busy the GPU is."""

import importlib.util
import io
import json
import os
import shutil
import subprocess
import tarfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

HERE = Path(__file__).resolve().parent


class Machine:
    def __init__(self, work: Path, out: Path) -> None:
        self.work, self.out = work.resolve(), out.resolve()
        self.out.mkdir(parents=True, exist_ok=True)
        self.photos, self.base = self.work / "photos", self.work / "base"
        self.cores = len(os.sched_getaffinity(0))
        if not (self.work / "bin").exists():
            self.unpack()
        torch = Path(importlib.util.find_spec("torch").origin).parent
        folders = [torch / "lib", *torch.parent.glob("nvidia/*/lib")] if (torch / "lib/libtorch_cuda.so").exists() else []
        folders += [self.work / "runtime", self.work / "site/nvidia/cu13/lib"]
        self.environment = {
            "ORT_DYLIB_PATH": str(next(self.work.glob("runtime/libonnxruntime.so*"), "")),
            **os.environ,
            "PATH": f"{self.work / 'bin'}:{os.environ['PATH']}",
            # A rehearsal puts the stand-ins first.
            "LD_LIBRARY_PATH": ":".join(filter(None, [os.environ.get("LD_LIBRARY_PATH"), *map(str, folders)])),
            "PYTHONPATH": ":".join(filter(None, [os.environ.get("PYTHONPATH"), str(self.work / "site")])),
            "HF_HUB_CACHE": str(self.work / "hub"),
            "HF_HUB_OFFLINE": "1",
            "IMGCALC_DATA_DIR": str(self.work / "data"),
            "IMGCALC_LOG_FORMAT": "json",
            "ORT_DISABLE_TELEMETRY": "1",
        }

    def unpack(self) -> None:
        parts = sorted(HERE.glob("part-*-of-*"))
        if not parts or len(parts) != int(parts[0].name.split("-")[-1]):
            raise SystemExit(f"{HERE} has {len(parts)} parts of the pack; copy all that pack.py has written")
        with tarfile.open(fileobj=io.BytesIO(b"".join(part.read_bytes() for part in parts))) as outer:
            # The programs come last, because they mark the work as done.
            for member in reversed(outer.getmembers()):
                with tarfile.open(fileobj=outer.extractfile(member)) as archive:
                    archive.extractall(self.work, filter="data")

    def start(self, *command: object, **options: object) -> subprocess.Popen:
        return subprocess.Popen(list(map(str, command)), env=self.environment, cwd=self.work, text=True, **options)

    def log(self) -> io.TextIOWrapper:
        return open(self.out / "commands.log", "a")

    def run(self, *command: object) -> str:
        """Returns its output. That goes to the log too, with its messages."""
        with self.log() as log:
            print("$", *command, file=log, flush=True)
            start = time.perf_counter()
            process = self.start(*command, stdout=subprocess.PIPE, stderr=log)
            output = process.communicate()[0]
            print(output[:20_000], f"took {time.perf_counter() - start:.1f} s", file=log)
        # With 3, `deploy` has said that its package is slower than the limit.
        if process.returncode not in (0, 3):
            raise RuntimeError(f"{' '.join(map(str, command))} has failed; see {log.name}")
        return output

    def imgcalc(self, *arguments: object) -> dict:
        return json.loads(self.run("imgcalc", *arguments, "--json"))

    def gpu(self) -> str:
        if not shutil.which("nvidia-smi"):
            return "no real GPU"
        return self.run("nvidia-smi", "--query-gpu=name,driver_version", "--format=csv,noheader").strip()

    @contextmanager
    def measured(self, figures: dict) -> Iterator[None]:
        """Adds the seconds, and the share of them in which any kernel ran."""
        query = ["nvidia-smi", "--id=0", "--query-gpu=utilization.gpu", "--format=csv,noheader,nounits", "--loop-ms=200"]
        sampler = self.start(*query, stdout=subprocess.PIPE) if shutil.which("nvidia-smi") else None
        start = time.perf_counter()
        try:
            yield
        finally:
            figures["seconds"] = round(time.perf_counter() - start, 2)
            if sampler:
                sampler.terminate()
                samples = [int(word) for word in sampler.communicate()[0].split() if word.isdigit()]
                figures["gpu_busy"] = round(sum(samples) / max(len(samples), 1) / 100, 2)
