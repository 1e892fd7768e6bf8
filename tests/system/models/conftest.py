"""What all tests of models share."""

import json
import multiprocessing
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import warm_python


@pytest.fixture(scope="session", autouse=True)
def _with_warm_python(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    folder = tmp_path_factory.mktemp("warm")
    with warm_python.listening(folder) as server:
        process = multiprocessing.get_context("fork").Process(target=server.serve_forever, daemon=True)
        process.start()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("IMGCALC_PYTHON", str(folder / "python"))
        yield
    process.kill()
    process.join()


@pytest.fixture
def recorded_times(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """The programs report recorded times, so a search chooses alike on every machine. Call it to change some of them."""
    times = json.loads((Path(__file__).parents[2] / "src/times.json").read_text())

    def change(**changes: float) -> None:
        monkeypatch.setenv("IMGCALC_TEST_TIMES", json.dumps(times | changes))

    change()
    return change
