"""The Python side of `make bench-loader`. It imports every loader once, and forks for each measurement."""

import gc
import http.client
import os
import subprocess
import sys
import tempfile
import warnings
from dataclasses import replace
from pathlib import Path

# Libraries read these when they are imported. No client may use the user's settings, or reach beyond this machine.
for variable in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
    del os.environ[variable]
os.environ.update(
    AWS_ACCESS_KEY_ID="test-key",
    AWS_SECRET_ACCESS_KEY="test-secret",
    AWS_REGION="us-east-1",
    AWS_DEFAULT_REGION="us-east-1",
    AWS_ALLOW_HTTP="true",
    AWS_CONFIG_FILE=os.devnull,
    AWS_SHARED_CREDENTIALS_FILE=os.devnull,
    AWS_EC2_METADATA_DISABLED="true",
    LITDATA_DISABLE_VERSION_CHECK="1",
    # The loaders' own workers use the cores. Further pools of threads would only get in their way.
    OMP_NUM_THREADS="1",
    OPENBLAS_NUM_THREADS="1",
    OPENCV_FOR_THREADS_NUM="1",
)
# Compiling torch's modules again would take most of the time to start.
sys.dont_write_bytecode, sys.pycache_prefix = False, str(Path(__file__).resolve().parents[4] / "target/bench/bytecode")

import peer  # noqa: I001

import imgcalc
import stored
from loaders import LOADERS, Job
from measure import Figures, forked, measured

#: The numbers of worker processes to try, by whether the data is in a store, and by cores. The authors advise one per core, and
#: more to hide delays. On one core, a worker that reads a folder only adds work.
WORKERS = {(False, 1): [0], (False, 2): [2, 3], (True, 1): [0, 2], (True, 2): [2, 4]}
#: A measurement fails if it takes this many seconds longer than planned.
PATIENCE = 60


class Benchmark:
    def start(self, folder: str, delay: float) -> dict[str, str]:
        """Starts the S3 server. It serves the same files that are read from the folder."""
        self.folder = Path(folder)
        command = [sys.executable, Path(__file__).with_name("store.py"), folder, str(delay)]
        self.server = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.address = f"127.0.0.1:{int(self.server.stdout.readline())}"
        os.environ["AWS_ENDPOINT_URL"] = f"http://{self.address}"
        self.workers: dict[tuple[object, ...], int] = {}
        # Otherwise the garbage collector of every forked process would copy the pages of the imported modules.
        gc.freeze()
        return {str(size): format for size, format in stored.FORMATS.items()}

    def store(self, source: str, dataset: str, images: int, program: str) -> Figures:
        def work() -> Figures:
            out = self.folder / "data" / dataset
            sizes = stored.store(Path(source), out, images, Path(program))
            for size, format in stored.FORMATS.items():
                found = len(imgcalc.Dataset(out / str(size) / "base", stored.NAME, format=format))
                if found != images:
                    raise ValueError(f"{found} of {images} images were imported for training")
            # Writing to the disk must not go on during the measurements.
            os.sync()
            return sizes

        # Freeing large buffers changes how the allocator behaves, and the measurements must not inherit that.
        return forked(work)

    def measure(
        self, loader: str, dataset: str, size: int, augment: bool, pictures: bool, store: bool, cores: int, seconds: float
    ) -> Figures:
        """The first measurement of a kind tries several numbers of workers. Later ones use the best."""
        key = f"data/{dataset}/{size}"
        place = f"s3://{key}" if store else str(self.folder / key)
        job = Job(place, str(self.folder / key / "files.txt"), size, augment, pictures, cores)
        if store and loader == "DALI":
            # It waits for each file in turn, so a whole batch would take ten seconds.
            job = replace(job, batch=2)
        kind = (loader, store, cores, pictures)
        choices = [cores] if loader in ("ours", "DALI") else WORKERS[store, cores]
        choices = [self.workers[kind]] if kind in self.workers else choices
        tried = {workers: self.run(loader, replace(job, workers=workers), cores, seconds) for workers in choices}
        self.workers[kind] = max(tried, key=lambda workers: tried[workers]["wall"])
        return {**tried[self.workers[kind]], "workers": self.workers[kind]}

    def run(self, loader: str, job: Job, cores: int, seconds: float) -> Figures:
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:

            def work() -> Figures:
                tempfile.tempdir = scratch
                return measured(LOADERS[loader](job, Path(scratch)), cores, seconds)

            before = self.sent()
            figures = forked(work, 2 * seconds + PATIENCE)
            return {**figures, "fetched": (self.sent() - before) / figures["images"]}

    def sent(self) -> int:
        connection = http.client.HTTPConnection(self.address)
        connection.request("GET", "/", headers={"Connection": "close"})
        return int(connection.getresponse().read())


if __name__ == "__main__":
    warnings.filterwarnings("ignore", "This DataLoader will create")
    benchmark = Benchmark()
    peer.serve(start=benchmark.start, store=benchmark.store, measure=benchmark.measure)
