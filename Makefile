# All of the project's commands. Each one sets up what it needs.

DEMO := target/demo

.PHONY: help setup setup-test build wheel wasm demo test release-fixture faults fuzz lint bench-accuracy bench-segments clean-demo simulate simulate-days

help:
	@echo "make demo            set up, build, and find formats for Fashion-MNIST in $(DEMO)"
	@echo "make wheel           build a Python package that contains the programs, in target/wheel"
	@echo "make wasm            build an npm package that encodes images in the browser, in target/wasm"
	@echo "make test            set up and run every test; JOBS=n runs n in parallel"
	@echo "make release-fixture record what this commit stores and offers, in tests/releases; make test then checks it for good"
	@echo "make faults          kill, freeze and disconnect real processes; ROUNDS=n (about a minute each), IMGCALC_TEST_SEED=s replays a run"
	@echo "make fuzz            search for bytes that break the readers; MINUTES=n for each target, TARGET=name JOBS=n MERGE=1"
	@echo "make lint            check formatting and run clippy, ruff and hadolint"
	@echo "make simulate        run a group on simulated disks, networks and clocks; FROM=seed SEEDS=n"
	@echo "make simulate-days   simulate days of network stalls; FROM=seed DAYS=n"
	@echo "make clean-demo      delete $(DEMO)"
	@echo "make bench-NAME      run a benchmark: cluster, codec, engine, ledger, log, papers, plan, pretrained, search, serve, storage or web; SECTIONS='…' runs only these"
	@echo "                     sections, QUICK=1 gives rough figures sooner. The top of its main file lists further settings"

setup:
	@cluster/setup/libtorch.sh
	@cluster/setup/onnxruntime.sh

setup-test: setup
	@cluster/setup/python.sh python
	@cluster/setup/python.sh trackers
	@cluster/setup/python-package.sh
	@cluster/setup/fashion-mnist.sh
	@cluster/setup/slurm.sh
	@cluster/setup/etcd.sh
	@cluster/setup/conda.sh kubernetes
	@cluster/setup/conda.sh nextest
	@cluster/setup/conda.sh pytorch-cpu
	@cluster/setup/chromium.sh
	@cluster/setup/axe.sh
	@cluster/setup/wasm.sh

build: setup
	cargo build --release -p imgcalc -p imgcalc-worker -p imgcalc-host --bins

wheel: build
	@shared/bindings/python/wheel/wheel.sh target/release target/wheel

wasm:
	@shared/bindings/wasm/build.sh target/wasm

demo: build
	@cluster/setup/fashion-mnist.sh
	target/release/imgcalc data import .deps/fashion-mnist --base file://$(CURDIR)/$(DEMO)/base --name fashion-mnist --size 32 \
		--classes t-shirt,trouser,pullover,dress,coat,sandal,shirt,sneaker,bag,ankle-boot
	target/release/imgcalc --data-dir $(DEMO) build docs/examples/fashion-mnist.toml --report $(DEMO)/report.html

# The seed is fixed, so that a test that passed once also passes the next time. CI, `make faults` and `make simulate` try others.
test: export IMGCALC_TEST_SEED := $(or $(IMGCALC_TEST_SEED),2)
test: export PROPTEST_RNG_SEED := $(IMGCALC_TEST_SEED)
# Lets Python cache its bytecode. Otherwise, servers and scripts take twice as long to start.
test: export PYTHONDONTWRITEBYTECODE :=
test: setup-test
# Many tests spend most of their time waiting, so run more of them in parallel than there are cores.
	.deps/nextest/cargo-nextest nextest run --workspace --no-fail-fast --test-threads $(or $(JOBS),$$((2 * $$(nproc))))

release-fixture: build
	python3 -B tests/releases/scripts/record.py target/release

faults: setup-test
	cargo build --bins
	IMGCALC_FAULT_ROUNDS=$(or $(ROUNDS),10) cargo test -p imgcalc-tests --test faults -- --nocapture

fuzz:
	@MINUTES="$(or $(MINUTES),10)" TARGET="$(TARGET)" JOBS="$(or $(JOBS),1)" MERGE="$(MERGE)" shared/codec/fuzz/fuzz.sh

lint: setup
	@cluster/setup/python.sh lint
	.deps/lint/bin/hadolint cluster/image/Dockerfile
	.deps/lint/bin/ruff check --no-cache tests/releases
	cargo fmt --all --check
	cargo clippy --workspace --all-targets -- -D warnings
	cargo fmt --manifest-path shared/codec/fuzz/Cargo.toml --check
	cargo fmt --manifest-path worker/host/fuzz/Cargo.toml --check

# Each benchmark writes its tables to docs/benchmarks/NAME.md.
BENCHES := cluster codec engine ledger log papers plan pretrained search serve storage web
.PHONY: $(BENCHES:%=bench-%)
$(BENCHES:%=bench-%): bench-%:
	$(KEEP_MEMORY) cargo bench --workspace --bench $* -- $(SECTIONS)

bench-cluster: setup
bench-codec bench-engine bench-log bench-plan: setup
bench-ledger bench-papers bench-pretrained bench-serve bench-storage bench-web: build
bench-ledger bench-serve: set-up-fashion-mnist
bench-papers: set-up-fashion-mnist
bench-ledger: set-up-etcd
# The section `hyper` trains nothing, unless it records its grid.
bench-search: setup set-up-optuna $(if $(filter-out hyper,$(or $(SECTIONS),all))$(RECORD),build set-up-fashion-mnist)
bench-serve: set-up-servers
bench-storage: set-up-python set-up-peers
bench-web: set-up-dashboards set-up-chromium
bench-engine: set-up-pytorch
bench-pretrained: set-up-pytorch set-up-pretrained set-up-python-package
bench-engine bench-storage: $(if $(PHOTOS),,set-up-photos)
# Makes the allocator reuse freed memory, in our programs and the baselines, so that page faults do not dominate the times.
bench-storage: KEEP_MEMORY := MALLOC_MMAP_MAX_=0 MALLOC_TRIM_THRESHOLD_=68719476736

bench-accuracy:
	@$(MAKE) bench-search SECTIONS=formats

bench-segments:
	@$(MAKE) bench-search SECTIONS=segments

set-up-chromium set-up-etcd set-up-fashion-mnist set-up-photos set-up-python-package: set-up-%:
	@cluster/setup/$*.sh

set-up-dashboards set-up-optuna set-up-peers set-up-pretrained set-up-python set-up-pytorch set-up-servers: set-up-%:
	@cluster/setup/python.sh $*

clean-demo:
	rm -rf $(DEMO)

simulate: setup
	IMGCALC_SIMULATE_FROM=$(or $(FROM),1) IMGCALC_SIMULATE_SEEDS=$(or $(SEEDS),500) \
		cargo test -p imgcalc-coordinator --lib simulation::tests::whatever_goes_wrong -- --nocapture

simulate-days: setup
	IMGCALC_SIMULATE_FROM=$(or $(FROM),1) IMGCALC_SIMULATE_DAYS=$(or $(DAYS),10) \
		cargo test -p imgcalc-coordinator --lib simulation::tests::day -- --nocapture
