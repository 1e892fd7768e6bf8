"""What all tests of models share."""

import multiprocessing
from collections.abc import Iterator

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
