# Each target runs a script or program of the project. `make help` lists them.

.DEFAULT_GOAL := help
.PHONY: help build dist demo test fuzz soak bench
target := $(or $(CARGO_TARGET_DIR),target)

help: ## list all targets
	@sed -n 's/^\([a-z]*\):.*## /\1\t/p' Makefile | expand -t 10

build: ## build the static binary, target/release/seedbed
	@build/optimized.sh seedbed seedbed

dist: ## pack a release into target/dist; IMAGE=REPOSITORY is what its chart pulls
	$(if $(SEEDBED_PROGRAM),,build/release.sh)
	build/package.sh "$(or $(SEEDBED_PROGRAM),$(target)/release/seedbed)" "$(or $(DIST),$(target)/dist)" "$(IMAGE)"

demo: ## run a three-node control plane on this machine; ARGS=--upgrade lets you upgrade it, ARGS=--once ends by itself
	@tests/testbed/prerequisites.sh
	@# --examples turns on the features of dev-dependencies, so that the demo and the tests share compiled dependencies.
	cargo build --locked --workspace --bins --examples
	$${CARGO_TARGET_DIR:-target}/debug/testbed --name demo demo $(ARGS)

test: ## run the everyday tests, and list the other suites; GROUP="lint seed" runs those instead, GROUP=all each of them, RESUME=1 only what has not passed
	@tests/run.sh $(GROUP)

fuzz: ## fuzz each target for ten minutes, two and a half hours in all; SECONDS=60 TARGETS="requests keys" for less
	@FUZZ_SECONDS=$(or $(SECONDS),600) tests/fuzz.sh $(TARGETS)

soak: ## run every suite and the release group at full length, for hours; GROUP=release runs only that group, RESUME=1 what has not passed
	@SEEDBED_SOAK=1 tests/run.sh $(or $(GROUP),all release)

bench: ## run the benchmarks of docs/benchmarks.md; ARGS=latency runs only that one
	@tests/bench.sh $(ARGS)
