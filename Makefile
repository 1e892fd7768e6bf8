# All of the project's commands. Each one sets up what it needs.

DEMO := target/demo
# Whether to install the libraries for a GPU. By default, only if this machine has NVIDIA's driver.
GPU ?= $(if $(wildcard /dev/nvidiactl),1,0)

.PHONY: help setup setup-test setup-test-all setup-lint build build-tests build-tests-all wheel wasm demo test test-all docs site faults fuzz \
	lint python-release pack-gpu-check bench-accuracy clean-demo simulate simulate-days dataset-sequences

help:
	@echo "make demo            set up, build, and find a format and a net for Fashion-MNIST on a local cluster, in $(DEMO);"
	@echo "                     BUDGET=15min gives the search more worker time"
	@echo "make build           set up and build the programs, in target/release; GPU=1 or GPU=0 says whether for a GPU"
	@echo "make wheel           build a Python package that contains the programs, for glibc 2.28 and later, in target/wheel"
	@echo "make wasm            build an npm package that encodes images in the browser, in target/wasm"
	@echo "make test            set up and run the quick tests: unit tests, a short simulation, and the main job on a group with kills"
	@echo "make test-all        set up and run all tests; with either, ONLY='words' runs those whose names contain one of the words,"
	@echo "                     and JOBS=n runs n in parallel"
	@echo "make docs            write the page of commands from the help, and the tables of benchmarks from their data"
	@echo "make site            render the manual, with search and the Python reference, in target/site"
	@echo "make faults          kill, freeze and disconnect real processes; ROUNDS=n (a few minutes each), IMGCALC_TEST_SEED=s replays a run"
	@echo "make fuzz            search for bytes that break the readers; MINUTES=n for each target, TARGET=name JOBS=n MERGE=1"
	@echo "make lint            check formatting, lints, types, links in doc comments, and the licences of dependencies"
	@echo "make simulate        run a group on simulated disks, networks and clocks; FROM=seed SEEDS=n"
	@echo "make simulate-days   simulate days of network stalls; FROM=seed DAYS=n"
	@echo "make dataset-sequences  change datasets at random, with races and kills; FROM=seed SEEDS=n"
	@echo "make pack-gpu-check  pack the check of a real GPU for a machine without a network; PHOTOS=folder PART_MIB=n"
	@echo "make clean-demo      delete $(DEMO)"
	@echo "make bench-NAME      run a benchmark: $(BENCHES);"
	@echo "                     SECTIONS='…' runs only these sections, QUICK=1 gives rough figures sooner. The top of its main file"
	@echo "                     lists further settings"

export ORT_DISABLE_TELEMETRY ?= 1
export PATH := $(PATH):$(CURDIR)/.deps/nasm/usr/bin
setup: set-up-libtorch set-up-onnxruntime set-up-avif
	@cluster/setup/nasm.sh || echo "continuing without NASM; JPEG files for a model will be read more slowly"
setup-test: setup set-up-nextest
# CI gets SKIP_SETUP and SKIP_TESTS from .ci/rotation.py.
setup-test-all: setup-test $(addprefix set-up-,$(filter-out $(SKIP_SETUP),python python-package trackers fashion-mnist pytorch-cpu pretrained \
	pyarrow daft slurm etcd kubernetes chromium axe wasm gpu-null gpu-sim gpu-stand-in azurite seaweedfs qemu))
setup-lint: set-up-libtorch set-up-lint set-up-lint-programs set-up-lint-js

build: setup $(if $(filter 1,$(GPU)),set-up-cuda)
	cargo build --release -p imgcalc -p imgcalc-worker -p imgcalc-host --bins

wheel:
	@shared/bindings/python/wheel/wheel.sh target/wheel

wasm:
	@shared/bindings/wasm/build.sh target/wasm

# The specs in docs/examples use the dataset that the demo imports.
demo: build set-up-fashion-mnist
	@python3 -B cluster/demo.py target/release/imgcalc .deps/fashion-mnist $(DEMO) --time '0.5x jpeg' --budget $(or $(BUDGET),5min) \
		--net '{"name": "small_resnet", "width": 16, "blocks": [1, 1, 1]}'

# Whichever tests are run, the whole workspace is selected, so that nothing is compiled again with other features.
build-tests: setup-test
	cargo build --workspace --lib --bins --tests

build-tests-all: build-tests setup-test-all
	@cluster/setup/python-package.sh debug python-package
	@cp -p .ci/sitecustomize.py .deps/pytorch-cpu/lib/python3.11/site-packages

# The seed is fixed, so that a test that passed once also passes the next time. CI, `make faults` and `make simulate` try others.
test test-all: export IMGCALC_TEST_SEED := $(or $(IMGCALC_TEST_SEED),2)
test test-all: export PROPTEST_RNG_SEED := $(or $(IMGCALC_TEST_SEED),2)
# Tests compare results bit for bit, so they hide any real GPU.
test test-all faults: export CUDA_VISIBLE_DEVICES :=
# Lets Python cache its bytecode. Otherwise, servers and scripts take twice as long to start.
test test-all: export PYTHONDONTWRITEBYTECODE :=
# The tests' wheel is unpacked right away.
test test-all: export AUDITWHEEL_ZIP_COMPRESSION_LEVEL := 0
NEXTEST := .deps/nextest/cargo-nextest nextest run --workspace
# Many tests spend most of their time waiting, so run more of them in parallel than there are cores.
TESTS = $(NEXTEST) --no-fail-fast --test-threads $(or $(JOBS),$$((2 * $$(nproc)))) $(ONLY)
# With test-all, both tiers run in one call, so that tests that wait overlap with tests that compute.
ALL := $(filter test-all,$(MAKECMDGOALS))
TIMES := target/test-times.txt
TIMED := --config 'target."cfg(unix)".runner = ["$(CURDIR)/target/cpu-time", "$(CURDIR)/$(TIMES)"]'
test: $(if $(ALL),build-tests-all,build-tests) target/cpu-time
	@: >$(TIMES)
	$(TESTS) $(TIMED) $(if $(ALL),--profile all) $(if $(SKIP_TESTS),-E 'not ($(SKIP_TESTS))')

# Nextest does not know the examples in comments.
test-all: test
	$(if $(ONLY),,cargo test --workspace --doc --quiet)
	@python3 -B .ci/slowest.py $(TIMES)

target/cpu-time: .ci/cpu-time.c
	@mkdir -p target
	$(CC) -Wall -o $@ $<

docs: build-tests
	IMGCALC_WRITE_DOCS=1 $(NEXTEST) --profile all help::reference:: figures::the_tables

# Sphinx would not repeat the warnings of pages that it has cached, so it starts afresh.
site: set-up-site
	rm -rf target/site target/site-work
	mkdir -p target/site-work/pages
	PYTHONPATH="$(CURDIR)/.deps/site" python3 -m sphinx -q -W -c docs/site -d target/site-work/cache target/site-work/pages target/site

faults: build-tests set-up-python set-up-fashion-mnist
	IMGCALC_FAULT_ROUNDS=$(or $(ROUNDS),10) $(NEXTEST) --profile long --no-capture extended::faults::

fuzz:
	@MINUTES="$(or $(MINUTES),10)" TARGET="$(TARGET)" JOBS="$(or $(JOBS),1)" MERGE="$(MERGE)" shared/codec/fuzz/fuzz.sh

lint: setup-lint
	python3 -B .ci/lint.py
	.deps/lint/bin/hadolint cluster/image/Dockerfile
	cargo fmt --all --check
	cargo fmt --manifest-path shared/codec/fuzz/Cargo.toml --check
	cargo fmt --manifest-path shared/data/fuzz/Cargo.toml --check
	cargo fmt --manifest-path worker/host/fuzz/Cargo.toml --check
# The check of advisories needs their database from GitHub: .deps/lint-programs/cargo-deny check advisories
	.deps/lint-programs/cargo-deny --locked check --hide-inclusion-graph bans licenses sources
	cargo clippy --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS='-D warnings -A rustdoc::private_intra_doc_links' cargo doc --workspace --no-deps --document-private-items

# A benchmark writes its tables to docs/benchmarks/NAME.md; docs/benchmarks/README.md says when.
BENCHES := cluster convert engine gpus jpeg ledger loader papers search serve storage web
.PHONY: $(BENCHES:%=bench-%)
$(BENCHES:%=bench-%): bench-%:
	$(KEEP_MEMORY) cargo bench --workspace --bench $* -- $(SECTIONS)

bench-cluster bench-engine bench-gpus: setup
bench-ledger bench-papers bench-serve bench-storage bench-web: build
bench-ledger bench-serve: set-up-fashion-mnist
bench-papers: python-release set-up-fashion-mnist set-up-coco set-up-pretrained set-up-pytorch-cpu
bench-ledger: set-up-etcd
# The section `hyper` trains nothing, unless it records its grid.
bench-search: setup set-up-optuna $(if $(filter-out hyper,$(or $(SECTIONS),all))$(RECORD),build set-up-fashion-mnist set-up-pretrained set-up-pytorch-cpu)
bench-serve: set-up-servers
bench-convert: build set-up-seaweedfs set-up-pretrained set-up-pytorch-cpu
bench-jpeg: set-up-turbo
bench-storage: set-up-python set-up-peers
bench-web: set-up-dashboards set-up-chromium
bench-engine: set-up-pytorch
bench-loader: python-release set-up-loaders set-up-pytorch
bench-engine bench-storage: $(if $(PHOTOS),,set-up-photos)
# Makes the allocator reuse freed memory, in our programs and the baselines, so that page faults do not dominate the times.
bench-storage: KEEP_MEMORY := MALLOC_MMAP_MAX_=0 MALLOC_TRIM_THRESHOLD_=68719476736

python-release: setup
	cargo build --release -p imgcalc -p imgcalc-worker -p imgcalc-host -p imgcalc-python
	@cluster/setup/python-package.sh release python-release

# PACK takes further options of pack.py, such as --capability 80 for an A100.
pack-gpu-check: build set-up-pytorch-cpu set-up-pretrained set-up-zstandard
	PYTHONPATH="$(CURDIR)/.deps/pretrained:$(CURDIR)/.deps/zstandard" .deps/pytorch-cpu/bin/python3 -B tests/benches/gpu_check/pack.py \
		target/release "$(or $(PHOTOS),$(error PHOTOS must name a folder of JPEG photographs, with a folder for each class))" \
		target/gpu-check --part-mib $(or $(PART_MIB),1024) $(PACK)

bench-accuracy:
	@$(MAKE) bench-search SECTIONS=formats

$(addprefix set-up-,avif axe chromium cuda etcd fashion-mnist gpu-null gpu-sim gpu-stand-in libtorch onnxruntime photos qemu slurm wasm): set-up-%:
	@cluster/setup/$*.sh

$(addprefix set-up-,coco daft dashboards lint loaders optuna peers pretrained pyarrow python python-package pytorch servers site trackers turbo zstandard): set-up-%:
	@cluster/setup/python.sh $*

$(addprefix set-up-,kubernetes lint-programs nextest pytorch-cpu seaweedfs): set-up-%:
	@cluster/setup/conda.sh $*

$(addprefix set-up-,azurite lint-js): set-up-%:
	@cluster/setup/npm.sh $*

set-up-cuda set-up-gpu-stand-in: set-up-libtorch
set-up-gpu-sim: set-up-onnxruntime

# conda.sh would install it too, but not safely in parallel.
$(addprefix set-up-,kubernetes lint-programs nextest pytorch-cpu seaweedfs wasm): set-up-zstandard

clean-demo:
	rm -rf $(DEMO)

simulate: setup set-up-nextest
	IMGCALC_SIMULATE_FROM=$(or $(FROM),1) IMGCALC_SIMULATE_SEEDS=$(or $(SEEDS),500) \
		$(NEXTEST) --profile long --no-capture simulation::tests::whatever_goes_wrong simulation::tournament::

simulate-days: setup set-up-nextest
	IMGCALC_SIMULATE_FROM=$(or $(FROM),1) IMGCALC_SIMULATE_DAYS=$(or $(DAYS),10) \
		$(NEXTEST) --profile long --no-capture simulation::tests::day

dataset-sequences: setup set-up-nextest
	IMGCALC_TEST_SEED=$(or $(FROM),1) IMGCALC_SIMULATE_SEEDS=$(or $(SEEDS),5000) $(NEXTEST) --profile long --no-capture sequences::
