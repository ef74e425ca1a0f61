# Each target runs a script or program of the project. `make help` lists them.

.DEFAULT_GOAL := help
.PHONY: help build dist demo test fuzz soak bench
target := $(or $(CARGO_TARGET_DIR),target)

help: ## list all targets
	@sed -n 's/^\([a-z]*\):.*## /\1\t/p' Makefile | expand -t 10

build: ## build the release binary, target/release/seedbed
	build/release.sh

dist: $(if $(SEEDBED_PROGRAM),,build) ## pack a release into target/dist; IMAGE=REPOSITORY is what its chart pulls
	build/package.sh "$(or $(SEEDBED_PROGRAM),$(target)/release/seedbed)" "$(or $(DIST),$(target)/dist)" "$(IMAGE)"

demo: ## run a three-node control plane on this machine; ARGS=--upgrade lets you upgrade it, ARGS=--once ends by itself
	@tests/testbed/prerequisites.sh
	@# --examples turns on the features of dev-dependencies, so that the demo and the tests share compiled dependencies.
	cargo build --locked --workspace --bins --examples
	$${CARGO_TARGET_DIR:-target}/debug/testbed --name demo demo $(ARGS)

test: ## run all checks and tests, the cheapest first; GROUP="unit offline" runs only these
	@tests/run.sh $(GROUP)

fuzz: ## fuzz each target for ten minutes, two and a half hours in all; SECONDS=60 TARGETS="requests keys" for less
	@FUZZ_SECONDS=$(or $(SECONDS),600) tests/fuzz.sh $(TARGETS)

soak: ## run the tests that take too long for every run: some hours
	@tests/testbed/prerequisites.sh
	SEEDBED_SOAK=1 tests/run.sh search kubeadm hostile etcd e2e release
	tests/semver.sh

bench: ## run the benchmarks of docs/benchmarks.md; ARGS=latency runs only that one
	@tests/bench.sh $(ARGS)
