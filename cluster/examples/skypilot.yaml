# A task for skypilot.py, which adds `run`. See docs/guide/skypilot.md.

resources:
  # The wheel is for x86-64, and the extra `gpu` needs NVIDIA's driver 580, which excludes V100 and P100.
  infra: aws
  instance_type: g6.xlarge
  use_spot: true

file_mounts:
  # The output of `make wheel`, relative to the folder in which the scaler runs. A bucket's URL works too, and saves the uploads.
  ~/imgcalc-wheel: target/wheel

envs:
  # Without this, a worker whose packages cannot use the GPU would compute on the CPU.
  IMGCALC_DEVICE: cuda

# SkyPilot installs uv. The extra `gpu` needs Python 3.11, which the image may lack; without a GPU, use `onnx` or `nets`.
# `run` gets a new shell, so the worker is linked into its PATH.
setup: |
  set -e
  ~/.local/bin/uv venv --python 3.12 ~/imgcalc-env
  ~/.local/bin/uv pip install --python ~/imgcalc-env "$(ls ~/imgcalc-wheel/imgcalc-*.whl)[gpu]"
  sudo ln -sf ~/imgcalc-env/bin/imgcalc-worker /usr/local/bin/
  imgcalc-worker --version
