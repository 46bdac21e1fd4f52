# Run `make` to list the targets. Targets install missing build tools first (tools/deps.sh).

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

# The pinned Rust version may already be installed under another name, such as "stable".
ifndef RUSTUP_TOOLCHAIN
RUSTUP_TOOLCHAIN := $(shell tools/toolchain.sh)
endif
export RUSTUP_TOOLCHAIN

# Always select the whole workspace: cargo then resolves the same features for every target, so
# no dependency is compiled twice. In CI, an outdated Cargo.lock is an error.
WORKSPACE := --workspace $(if $(CI),--locked)
TARGET := $(abspath $(or $(CARGO_TARGET_DIR),target))

# The end-to-end suites run the binaries that were built for the Rust tests. Benchmarks and images
# use the link-time optimized ones. PROGRAMS=directory selects other binaries and skips the build.
programs = PROGRAMS=$(or $(PROGRAMS),$(TARGET)/$1) MILLRACE=$(or $(PROGRAMS),$(TARGET)/$1)/millrace
TEST_BUILD := $(call programs,debug)
RELEASE_BUILD := $(call programs,release)
DIST_BUILD := $(call programs,dist)

.PHONY: help
help:
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } \
		/^[a-z0-9-]+:.*## / { printf "  %-15s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

##@ Run

DATA ?= $(CURDIR)/millrace-data

.PHONY: run
run: deps console ## Run a broker on localhost:9092 and the console on localhost:8082 (DATA=...)
	$(if $(PROGRAMS),,cargo build $(WORKSPACE) --release --bin millrace --bin millrace-gateway)
	@$(RELEASE_BUILD) DATA="$(DATA)" exec tools/run.sh

# Must be outside DATA: a broker rejects a log directory that contains unknown files.
CLUSTER_DATA ?= $(CURDIR)/millrace-cluster

.PHONY: cluster
cluster: tools ## Run three brokers on localhost:19092, 19192 and 19292 (CLUSTER_DATA=...)
	@$(RELEASE_BUILD) DATA="$(CLUSTER_DATA)" exec tools/cluster.sh

##@ Build

.PHONY: build
build: deps console ## Build the broker, the tools, the operator and the services into target/release
	$(if $(PROGRAMS),,cargo build $(WORKSPACE) --release --bins)

.PHONY: tools
tools: deps ## Build only the broker and the programs behind bin/*.sh
	$(if $(PROGRAMS),,cargo build $(WORKSPACE) --release --bin millrace --bin millrace-tools \
		--bin millrace-connect)

# Cargo embeds the console in the gateway if it has been built.
.PHONY: console
console: ## Build only the web console (needs Node.js)
	$(if $(PROGRAMS),,tools/console.sh build)

.PHONY: build-dist
build-dist: deps console ## Build everything with link-time optimization into target/dist
	$(if $(PROGRAMS),,cargo build $(WORKSPACE) --profile dist --bins)

.PHONY: build-tests
build-tests: deps console ## Build the tests, and the binaries they run, into target/debug
	$(if $(PROGRAMS),,cargo test $(WORKSPACE) --tests --no-run --quiet)

# The optional images are gateway, streams, connect and connect-jvm.
IMAGES ?= broker operator

.PHONY: image
image: build-dist ## Build the images millrace/broker and millrace/operator (IMAGES=...)
	$(DIST_BUILD) tools/images.sh $(IMAGES)

# The build stage of the Dockerfile runs this target, after another stage has built the console.
# Cargo writes the profile "dev" to "debug".
PROFILE ?= dist

.PHONY: image-root
image-root: deps
	$(if $(PROGRAMS),,cargo build $(WORKSPACE) --profile $(PROFILE) --bins)
	$(call programs,$(patsubst dev,debug,$(PROFILE))) tools/image-root.sh

.PHONY: kind
kind: IMAGES += gateway
kind: image ## Start a local Kubernetes cluster with three brokers (needs Docker)
	tools/kind.sh

.PHONY: deps
deps: ## Install the compilers and libraries that a build needs
	@tools/deps.sh

# The first run of the launcher installs Flink, which must not count against a test's deadline.
.PHONY: sql-deps
sql-deps:
	@tools/deps.sh java
	@bin/millrace-sql.sh --help >/dev/null

.PHONY: clean
clean: ## Remove build output; RocksDB and installed tools stay in the cache
	cargo clean
	@echo "kept: $$(tools/cache-dir.sh)"

##@ Test

.PHONY: fmt
fmt: deps ## Format Rust, Python and shell code
	cargo fmt --all
	tools/lint-scripts.sh --fix

.PHONY: check
check: deps ## Check formatting, lints and dependency licenses
	cargo fmt --all -- --check
	tools/lint-scripts.sh
	tools/console.sh check
	tools/release.sh check
	tools/deny.sh
	cargo clippy $(WORKSPACE) --all-targets -- -D warnings

NEXTEST = "$$(tools/tool.sh cargo-nextest)" nextest run $(WORKSPACE)

.PHONY: test
test: check console sql-deps ## Run `check`, all Rust tests and the smoke tests; this is what CI runs
	$(NEXTEST)
	$(TEST_BUILD) e2e/pytest.sh

.PHONY: smoke
smoke: build-tests sql-deps ## Run only the pytest project in e2e/ (PYTEST='-k name --system kafka')
	$(TEST_BUILD) e2e/pytest.sh $(PYTEST)

.PHONY: test-all
test-all: ## Run `test`, then the image, chaos, elasticity, data safety, security, monitoring, client and Kubernetes suites
	$(MAKE) --no-print-directory -j1 test image-test chaos chaos-transactions chaos-drain \
		exactly-once e2e-sql e2e-processors e2e-connect e2e-gateway e2e-registry e2e-console \
		e2e-elasticity e2e-data-safety e2e-security authorization e2e-monitoring e2e

# CLIENTS=all selects every client; see e2e/clients/run.sh.
CLIENTS ?= java,librdkafka,kcat,kafka-python,aiokafka

.PHONY: e2e-clients
e2e-clients: build-tests ## Run five clients against Apache Kafka and Millrace (CLIENTS=...)
	e2e/clients/run.sh install --only $(CLIENTS)
	$(TEST_BUILD) e2e/clients/run.sh kafka --only $(CLIENTS)
	$(TEST_BUILD) e2e/clients/run.sh millrace --only $(CLIENTS)

.PHONY: e2e-security
e2e-security: build-tests ## Test TLS, SASL and ACLs with five clients and Keycloak (5 minutes)
	$(TEST_BUILD) e2e/pytest.sh security $(PYTEST)

.PHONY: e2e-elasticity
e2e-elasticity: build-tests ## Test balancing, draining and dedicated controllers (4 minutes)
	$(TEST_BUILD) e2e/pytest.sh elasticity $(PYTEST)

.PHONY: e2e-data-safety
e2e-data-safety: build-tests ## Test the recovery guide, retention, erasure and coordinators (8 minutes)
	$(TEST_BUILD) e2e/pytest.sh data-safety $(PYTEST)

.PHONY: e2e-sql
e2e-sql: build-tests sql-deps ## Test SQL jobs and the SQL shell, with kills (10 minutes)
	$(TEST_BUILD) e2e/pytest.sh sql $(PYTEST)

.PHONY: e2e-processors
e2e-processors: build-tests ## Run the Kafka Streams, Spark, Flink DataStream and Storm examples
	$(TEST_BUILD) e2e/pytest.sh processors $(PYTEST)

.PHONY: e2e-connect
e2e-connect: build-tests ## Test the connectors against real systems, with kills (15 minutes)
	$(TEST_BUILD) e2e/pytest.sh connect $(PYTEST)

.PHONY: e2e-gateway
e2e-gateway: build-tests ## Test the REST API, with two replicas and with generated requests
	$(TEST_BUILD) e2e/pytest.sh gateway $(PYTEST)

.PHONY: e2e-registry
e2e-registry: build-tests ## Test the schema registry with real clients, with kills
	$(TEST_BUILD) e2e/pytest.sh registry $(PYTEST)

.PHONY: e2e-console
e2e-console: build-tests ## Drive Chromium through every page of the console
	$(TEST_BUILD) e2e/pytest.sh console $(PYTEST)

.PHONY: e2e-monitoring
e2e-monitoring: build-tests ## Test the alert rules and dashboards with Prometheus (4 minutes)
	$(TEST_BUILD) e2e/pytest.sh monitoring $(PYTEST)

# Suites in e2e/kubernetes/suites. The default is "install changes".
SUITES ?=

.PHONY: kubernetes
kubernetes: build-tests ## Test the chart and the operator on kind (SUITES=install)
	$(TEST_BUILD) e2e/kubernetes/run.sh $(SUITES)

.PHONY: e2e
e2e: e2e-clients kubernetes ## Run `e2e-clients` and `kubernetes`

.PHONY: e2e-full
e2e-full: build-tests ## Run every Kubernetes suite (80 minutes)
	$(TEST_BUILD) QUIET_S=300 e2e/kubernetes/run.sh install topics changes scaling leader security listeners monitoring streams connect gateway clients many

.PHONY: clients
clients: build-tests ## Run every client against both brokers and update docs/clients.md (40 minutes)
	$(TEST_BUILD) e2e/clients/matrix.sh

.PHONY: image-test
image-test: build-tests ## Run the broker image as a non-root user with a read-only root
	$(TEST_BUILD) e2e/image/test.sh

# CHAOS takes options of e2e/chaos/run.sh, for example CHAOS='--nodes 5 --seed 7'.
CHAOS_SECONDS ?= 300
CHAOS ?= --seed 1

.PHONY: chaos
chaos: build-tests ## Inject faults into a cluster under load and check the history (5 minutes)
	$(TEST_BUILD) tools/chaos.sh --seconds $(CHAOS_SECONDS) $(CHAOS)

.PHONY: chaos-transactions
chaos-transactions: build-tests ## Run `chaos` with transactional clients (5 minutes)
	$(TEST_BUILD) tools/chaos.sh --workload transactions --seconds $(CHAOS_SECONDS) $(CHAOS)

.PHONY: chaos-drain
chaos-drain: build-tests ## Run `chaos` on four nodes, with frequent drains (5 minutes)
	$(TEST_BUILD) tools/chaos.sh --nodes 4 --faults drain=10 --seconds $(CHAOS_SECONDS) $(CHAOS)

.PHONY: exactly-once
exactly-once: build-tests ## Run Kafka's transactional programs and Kafka Streams, with kills (5 minutes)
	$(TEST_BUILD) e2e/pytest.sh exactly-once $(PYTEST)

.PHONY: authorization
authorization: build-tests ## Compare authorization decisions and SASL with Apache Kafka (5 minutes)
	$(TEST_BUILD) e2e/differential/run.sh millrace --suite authorization
	$(TEST_BUILD) e2e/differential/run.sh millrace --suite allow-everyone

.PHONY: planted
planted: build-tests ## Check that the chaos suite detects injected bugs (BUGS='AckBeforeSync ...')
	$(TEST_BUILD) tools/chaos.sh injected $(BUGS)

SOAK_SECONDS ?= 3600

.PHONY: soak
soak: tools ## Keep a broker under load and check for leaks and data loss (SOAK_SECONDS=3600)
	$(RELEASE_BUILD) e2e/soak/run.sh $(SOAK_SECONDS)

.PHONY: upgrade
upgrade: tools ## Roll a loaded cluster forward from an older version and back (UPGRADE='--from REV')
	$(RELEASE_BUILD) e2e/upgrade/run.sh $(UPGRADE)

FUZZ_SECONDS ?= 600

.PHONY: test-full
test-full: test-all tools ## Run `test-all`, more seeds, an hour of chaos, an upgrade and the fuzzers
	MILLRACE_TEST_FULL=1 $(NEXTEST) --release --profile full
	$(TEST_BUILD) tools/chaos.sh injected
	$(RELEASE_BUILD) tools/chaos.sh --seconds 3600 --nodes 5 --load 1
	$(RELEASE_BUILD) e2e/upgrade/run.sh
	FUZZ_SECONDS=$(FUZZ_SECONDS) tools/fuzz.sh

##@ Benchmarks (need Java and Maven; see docs/benchmark.md)

.PHONY: bench
bench: build-dist ## Compare one broker with Apache Kafka and update docs/performance (15 minutes)
	$(DIST_BUILD) OUT=docs/performance bench/kafka/run.sh

.PHONY: bench-quick
bench-quick: tools ## Run three cases and report regressions against docs/performance (3 minutes)
	$(RELEASE_BUILD) ROUNDS=2 CASES="produce-rust consume-rust produce-one" bench/kafka/run.sh

.PHONY: bench-groups
bench-groups: build-dist ## Compare rebalance times and the cost of 10,000 consumer groups
	$(DIST_BUILD) bench/kafka/groups.sh

.PHONY: bench-transactions
bench-transactions: build-dist ## Compare commit rate, commit latency and coordinator failover (6 minutes)
	$(DIST_BUILD) bench/transactions/run.sh

.PHONY: bench-security
bench-security: build-dist ## Compare throughput over TLS and the cost of 10,000 ACLs (9 minutes)
	$(DIST_BUILD) bench/security/run.sh

.PHONY: bench-sql
bench-sql: build-dist sql-deps ## Compare the throughput of the same SQL job (4 minutes)
	$(DIST_BUILD) bench/sql/run.sh

.PHONY: bench-connect
bench-connect: build-dist ## Compare the PostgreSQL sink with Debezium's JDBC sink (3 minutes)
	$(DIST_BUILD) bench/connect/run.sh

.PHONY: bench-gateway
bench-gateway: build-dist ## Measure the REST API, record search and the schema registry
	$(DIST_BUILD) bench/gateway/run.sh

.PHONY: bench-move
bench-move: build-dist ## Move 2 GB to an empty broker, and measure a producer's latency (3 minutes)
	$(DIST_BUILD) bench/move/run.sh

.PHONY: bench-partitions
bench-partitions: build-dist ## Measure 50,000 partitions on three brokers (3 minutes)
	$(DIST_BUILD) TOPICS=500 IDLE_S=30 FAILURES=0 bench/scale/run.sh

.PHONY: bench-engine
bench-engine: deps ## Compare the replica engine, in process, with a plain file (BENCH=--help)
	cargo bench $(WORKSPACE) --bench engine -- $(BENCH)

.PHONY: bench-cluster
bench-cluster: build-dist ## Compare three-broker clusters: throughput, failover, scale (hours)
	$(DIST_BUILD) OUT=docs/performance/cluster bench/replicated/run.sh
	$(DIST_BUILD) bench/failover/run.sh | tee docs/performance/cluster/failover.md
	python3 bench/kafka/report.py docs/performance/cluster
	$(DIST_BUILD) bench/scale/run.sh
