"""Serves a net with Triton: triton_server.py NET PORT BATCH. Writes Triton's files to the current folder."""

import os
import shutil
import sys
from importlib.util import find_spec
from pathlib import Path

# Triton batches the waiting requests. With queue limits set, this version sometimes pauses for 500 ms.
CONFIG = f"""
backend: "python"
max_batch_size: {sys.argv[3]}
input {{ name: "image" data_type: TYPE_UINT8 dims: -1 }}
output {{ name: "probabilities" data_type: TYPE_FP32 dims: -1 }}
instance_group {{ kind: KIND_CPU count: 1 }}
dynamic_batching {{}}
"""

file, port, _ = sys.argv[1:]
# The package is not imported, because that would need its other dependencies.
package = Path(find_spec("pytriton").submodule_search_locations[0])
model = Path("models/net")
(model / "1").mkdir(parents=True)
(model / "config.pbtxt").write_text(CONFIG)
shutil.copy(Path(__file__).with_name("triton_model.py"), model / "1/model.py")
shutil.copytree(package / "tritonserver/backends", "backends")
stub = f"tritonserver/python_backend_stubs/3.{sys.version_info.minor}/triton_python_backend_stub"
shutil.copy(package / stub, "backends/python")
os.environ |= {"NET": file, "LD_LIBRARY_PATH": str(package.with_name("nvidia_pytriton.libs"))}
program = package / "tritonserver/bin/tritonserver"
options = [f"--http-port={port}", "--http-address=127.0.0.1", "--allow-grpc=false", "--allow-metrics=false", "--log-info=false"]
os.execv(program, [program, "--model-repository=models", f"--backend-directory={Path.cwd()}/backends", *options])
