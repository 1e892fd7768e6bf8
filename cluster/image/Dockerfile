# An image with all programs: `docker build --file cluster/image/Dockerfile --tag imgcalc:0.7.0 .` in the root of the repository.
# Podman and buildah also need `--ignorefile cluster/image/Dockerfile.dockerignore`.
# With `--build-context build=DIR` it takes the programs from DIR/source/target/release instead of compiling them.
# With `--build-arg INDEX=https://download.pytorch.org/whl/cpu` it leaves out the libraries for GPUs, which take 5 GB.
# With `--build-arg INDEX=https://download.pytorch.org/whl/cu126` it runs on drivers before 580, and on a V100 or P100.
# Models and hosts use a GPU only with the default INDEX. With another, `--build-arg RUNTIME=onnxruntime` saves space.
# With `--build-arg IMGCALC_COMMIT=$(git rev-parse --short=8 HEAD)` the programs name their commit; the build sees no .git.

FROM python:3.11-slim-bookworm AS torch
ARG INDEX=https://pypi.org/simple
ARG RUNTIME=onnxruntime-gpu
RUN pip install --no-cache-dir --index-url "$INDEX" --extra-index-url https://pypi.org/simple torch==2.11.0 "$RUNTIME==1.32.0" \
    onnx==1.24.0 safetensors==0.8.0

FROM torch AS build
COPY --from=rust:1.100-slim-bookworm /usr/local/cargo /usr/local/cargo
COPY --from=rust:1.100-slim-bookworm /usr/local/rustup /usr/local/rustup
ENV PATH=/usr/local/cargo/bin:$PATH CARGO_HOME=/usr/local/cargo RUSTUP_HOME=/usr/local/rustup
# hadolint ignore=DL3008
RUN apt-get update && apt-get install --yes --no-install-recommends g++ make nasm
# The trainer looks for libtorch in the folder where it was linked with it. The last stage has it in the same place.
ENV IMGCALC_TORCH=/usr/local/lib/python3.11/site-packages/torch
WORKDIR /source
COPY . .
ARG IMGCALC_COMMIT=""
RUN make build

FROM torch
# `imgcalc scale` starts workers on Kubernetes through it.
COPY --from=registry.k8s.io/kubectl:v1.34.3 /bin/kubectl /usr/local/bin/
COPY --from=build /source/target/release/imgcalc /source/target/release/imgcalc-worker /source/target/release/imgcalc-host \
    /source/target/release/imgcalc-trainer /usr/local/bin/
COPY --from=build /source/.deps/avif /usr/local/lib/avif
ENV IMGCALC_LIBAVIF=/usr/local/lib/avif/libavif.so.16
ENV ORT_DYLIB_PATH=/usr/local/lib/python3.11/site-packages/onnxruntime/capi/libonnxruntime.so.1.32.0
ENV ORT_DISABLE_TELEMETRY=1
# GKE mounts the driver in the first folder. ONNX Runtime does not find the others on its own.
ARG NVIDIA=/usr/local/lib/python3.11/site-packages/nvidia
ENV LD_LIBRARY_PATH=/usr/local/nvidia/lib64:$NVIDIA/cu13/lib:$NVIDIA/cudnn/lib
# The volumes of compose.yaml take their owner and mode from these folders.
RUN install -d -o 1000 -g 1000 -m 700 /base /var/lib/imgcalc \
    /etc/imgcalc/ca /etc/imgcalc/peer /etc/imgcalc/worker /etc/imgcalc/client
USER 1000:1000
CMD ["imgcalc", "--help"]
