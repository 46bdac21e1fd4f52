# `make` alone lists the targets. Every target installs first what is missing (tools/deps.sh).

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

# A fresh machine may have the version of rust-toolchain.toml under another name.
ifndef RUSTUP_TOOLCHAIN
RUSTUP_TOOLCHAIN := $(shell tools/toolchain.sh)
endif
export RUSTUP_TOOLCHAIN

# CI must not pass with a Cargo.lock that is not committed; while developing, cargo may update it.
LOCKED := $(if $(CI),--locked)

FUZZ_SECONDS ?= 600

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-10s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

# Where `make run` keeps its data.
DATA ?= $(CURDIR)/millrace-data

.PHONY: run
run: deps ## Run one broker on localhost:9092, its data in ./millrace-data (DATA=...)
	@echo "data: $(DATA)"
	cargo run --release -p millrace-broker --bin millrace -- server config/kraft/server.properties \
		--override listeners=PLAINTEXT://localhost:9092 --override advertised.listeners=PLAINTEXT://localhost:9092 \
		--override millrace.metrics.listener=localhost:9644 --override log.dirs=$(DATA)

# Where `make cluster` keeps its data: not inside that of `make run`, whose broker takes no directory with other files.
CLUSTER_DATA ?= $(CURDIR)/millrace-cluster

.PHONY: cluster
cluster: build ## Run three brokers on localhost:19092, 19192 and 19292, their data in ./millrace-cluster (CLUSTER_DATA=...)
	@DATA="$(CLUSTER_DATA)" exec tools/cluster.sh

.PHONY: demo
demo: deps ## Run the engine's demonstration
	cargo run --release -p millrace-broker --bin millrace -- demo

# What `make test` has built by then: real clients try that. `make e2e`, `make chaos` and `make image-test` try what users get.
DEBUG := $(abspath $(or $(CARGO_TARGET_DIR),target))/debug

.PHONY: test
test: deps ## Check format, lints and dependencies, then run the tests
	cargo fmt --all -- --check
	tools/deny.sh
	cargo clippy $(LOCKED) --workspace --all-targets -- -D warnings
	cargo test $(LOCKED) --workspace
	$(MAKE) --no-print-directory image-test chaos e2e MILLRACE=$(DEBUG)/millrace PROGRAMS=$(DEBUG)

# What real clients are run, and Apache Kafka beside; every one of them: make e2e CLIENTS=all (see e2e/clients/run.sh)
CLIENTS ?= java,librdkafka,kcat,kafka-python,aiokafka

.PHONY: e2e
e2e: build ## Run real clients against a broker and against Apache Kafka, then the operator on a real Kubernetes (needs java, mvn, python3 with venv; go; Docker)
	tools/e2e.sh $(CLIENTS)
	e2e/kubernetes/run.sh

.PHONY: e2e-full
e2e-full: build ## Run all suites on Kubernetes, those with real clients, examples and 1,000 topics included (45 minutes); `make clients` has all clients
	QUIET_S=300 KUBERNETES=required e2e/kubernetes/run.sh install topics changes leader clients many

.PHONY: clients
clients: build ## Run every client against a broker and against Apache Kafka, and write the table of docs/clients.md (40 minutes)
	e2e/clients/matrix.sh

# How long the load lasts; the peak before it and the end come on top.
SOAK_SECONDS ?= 3600

.PHONY: soak
soak: build ## Load a broker with real clients for SOAK_SECONDS (3600): is memory flat, nothing lost, every warning explained?
	e2e/soak/run.sh $(SOAK_SECONDS)

# What is hurt, and for how long; options of e2e/chaos/run.sh come in place of these: make chaos CHAOS='--nodes 5 --seed 7'
CHAOS_SECONDS ?= 300
CHAOS ?= --seed 1

.PHONY: chaos
chaos: build ## Kill, cut off and fill the nodes of a cluster for CHAOS_SECONDS (300) while real clients work: is anything lost, doubled, reordered?
	tools/chaos.sh --seconds $(CHAOS_SECONDS) $(CHAOS)

# Which bugs: all that there are, or those of PLANTED='AckBeforeSync ...'.
.PHONY: planted
planted: build ## Plant bugs in brokers that lose their power instead of being killed: does the chaos find each of them?
	tools/chaos.sh planted $(PLANTED)

# The earlier release is the newest tag before HEAD, or what e2e/upgrade/run.sh names; another one: make upgrade UPGRADE='--from REVISION'
.PHONY: upgrade
upgrade: build ## Upgrade a cluster of the earlier release broker by broker under load, and put it back: is anything lost, does it go on?
	e2e/upgrade/run.sh $(UPGRADE)

.PHONY: image
image: build ## Build the images millrace/broker and millrace/operator (needs Docker)
	tools/images.sh

.PHONY: image-test
image-test: build ## Run the image as a cluster would, with Docker or, for root, without
	e2e/image/test.sh

# Which suites of e2e/kubernetes/suites; where none is named, those that `make test` has.
SUITES ?=

.PHONY: kubernetes
kubernetes: build ## Install the operator on a real Kubernetes in Docker, and use and hurt what it runs (SUITES=install)
	e2e/kubernetes/run.sh $(SUITES)

.PHONY: test-full
test-full: test build ## The same, then the long ones: many more seeds, planted bugs, an hour of chaos, an upgrade and back, and every fuzz target for FUZZ_SECONDS (600)
	MILLRACE_TEST_FULL=1 cargo test $(LOCKED) --release --workspace
	tools/chaos.sh planted
	tools/chaos.sh --seconds 3600 --nodes 5 --load 1
	e2e/upgrade/run.sh
	FUZZ_SECONDS=$(FUZZ_SECONDS) tools/fuzz.sh

.PHONY: build
build: deps ## Build the programs, optimised, into target/release (not where PROGRAMS names a folder that has them)
	$(if $(PROGRAMS),,cargo build $(LOCKED) --release --bins)

.PHONY: bench
bench: build ## Measure a broker beside Apache Kafka (20 minutes) and write docs/performance; needs java and mvn
	OUT=docs/performance bench/kafka/run.sh

.PHONY: bench-latency
bench-latency: build ## The same of latency (15 minutes): at parts of the peak, for long, and beside a consumer that reads from the disk
	PAGE=latency OUT=docs/performance/latency bench/kafka/run.sh

.PHONY: bench-more
bench-more: build ## The same of more cases (an hour): acks, codecs, many clients, half a minute at full speed, idle cost, full brokers
	CASES=rebalance PROTOCOLS="range consumer" TIMES=5 bench/kafka/groups.sh 1 | tee docs/performance/more/groups.md
	PAGE=more OUT=docs/performance/more bench/kafka/run.sh

.PHONY: bench-quick
bench-quick: build ## A few of its cases (3 minutes): what has become worse beside Apache Kafka than docs/performance says?
	ROUNDS=2 CASES="produce-1KiB-1 produce-1KiB-100 produce-100B-1" bench/kafka/run.sh

.PHONY: bench-engine
bench-engine: deps ## Measure the engine alone, in process, beside a plain file
	cargo bench $(LOCKED) -p millrace-broker

.PHONY: bench-cluster
bench-cluster: build ## Clusters of three beside Apache Kafka: producing, failover; then 10,000 partitions (hours; see bench/{replicated,failover,scale}/run.sh)
	OUT=docs/performance/cluster bench/replicated/run.sh
	bench/failover/run.sh | tee docs/performance/cluster/failover.md
	python3 bench/kafka/report.py docs/performance/cluster
	bench/scale/run.sh

.PHONY: deps
deps: ## Install what a build needs and this machine lacks
	@tools/deps.sh

.PHONY: clean
clean: ## Remove what was built; RocksDB and the tools stay in the cache
	cargo clean
	@echo "kept: $$(tools/cache-dir.sh)"
