"""The Python side of `make bench-loader`. It imports every loader once, and forks for each measurement."""

import gc
import os
import subprocess
import sys
import tempfile
import warnings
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

import stored
from loaders import LOADERS, Job
from measure import Figures, forked, measured

#: The numbers of worker processes to try, by whether the data is in a store. On one core, they help only to hide its delays.
WORKERS = {False: [0], True: [0, 2]}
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
        self.answers: dict[str, dict] = {}
        # Otherwise the garbage collector of every forked process would copy the pages of the imported modules.
        gc.freeze()
        return {}

    def store(self, dataset: str, answer: dict, images: int, program: str) -> Figures:
        self.answers[dataset] = answer

        def work() -> Figures:
            stored.store(answer, self.folder / "data" / dataset, images, Path(program))
            # Writing to the disk must not go on during the measurements.
            os.sync()
            return {}

        # Freeing large buffers changes how the allocator behaves, and the measurements must not inherit that.
        return forked(work)

    def measure(self, loader: str, dataset: str, kind: str, augment: bool, floats: bool, store: bool, seconds: float) -> Figures:
        answer = self.answers[dataset]
        if loader != "ours" and kind not in answer["kinds"]:
            return {"wall": 0, "memory": 0}
        key = f"data/{dataset}/{kind}"
        place = f"s3://{key}" if store else str(self.folder / key)
        choices = [1] if loader in ("ours", "DALI") else WORKERS[store]
        jobs = [Job(place, answer["format"] if loader == "ours" else kind, augment, floats, workers, answer["side"]) for workers in choices]
        # Ours reads thousands of images ahead, so a short measurement would miss that work.
        return max((self.run(loader, job, seconds * (3 if loader == "ours" else 1)) for job in jobs), key=lambda figures: figures["wall"])

    def run(self, loader: str, job: Job, seconds: float) -> Figures:
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:

            def work() -> Figures:
                tempfile.tempdir = scratch
                return measured(LOADERS[loader](job, Path(scratch)), seconds)

            return forked(work, 2 * seconds + PATIENCE)


if __name__ == "__main__":
    warnings.filterwarnings("ignore", "This DataLoader will create")
    benchmark = Benchmark()
    peer.serve(start=benchmark.start, store=benchmark.store, measure=benchmark.measure)
