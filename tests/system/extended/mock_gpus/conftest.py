"""What the tests on mock GPUs share."""

import os
import subprocess

import pytest
from node import Node, write_images, write_model


class Machine(Node):
    def command(self, *arguments):
        return [os.environ["IMGCALC"], "--data-dir", self.folder / "data", *arguments]

    def run(self, *arguments, fails=False):
        command = self.command(*arguments)
        ended = subprocess.run(command, env=self.environment, cwd=self.folder, capture_output=True, text=True, timeout=600, check=False)
        assert (ended.returncode != 0) == fails and "panicked" not in ended.stderr, ended.stdout + ended.stderr
        return ended


@pytest.fixture(scope="session")
def machine(tmp_path_factory):
    """Makes a machine. The arguments are those of a `Node`."""
    return lambda *arguments, **settings: Machine(tmp_path_factory.getbasetemp(), *arguments, **settings)


@pytest.fixture(scope="session")
def inputs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("inputs")
    write_images(folder / "images", 600, 16)
    write_model(folder / "small.onnx", 16)
    write_model(folder / "224.onnx", 224)
    return folder
