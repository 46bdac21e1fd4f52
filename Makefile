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

flag = $(if $(filter-out 0,$($1)),$2)

# Images and packages link MIT Kerberos. A cross-build lacks that library for its target.
KERBEROS ?= $(if $(CARGO_BUILD_TARGET),0,1)
DIST_FEATURES := $(call flag,KERBEROS,--features millrace-gssapi/kerberos)

# Connect gets its Iceberg sink in a command of its own. In a build of the workspace, Parquet would
# switch the broker's gzip decoder to zlib-rs.
ICEBERG := --package millrace-connect --features iceberg $(if $(CI),--locked)
build_dist = cargo build $(WORKSPACE) $(DIST_FEATURES) --profile $1 --bins && \
	cargo build $(ICEBERG) --profile $1

# PROGRAMS=directory selects existing programs and skips their build.
programs_in = PROGRAMS="$(abspath $(or $(PROGRAMS),$(TARGET)/$1))"
LOCAL_PROGRAMS := $(call programs_in,$(or $(call flag,RELEASE,release),debug))
DIST_PROGRAMS := $(call programs_in,dist)

# The quick build has no optimization and, where possible, a prebuilt RocksDB. With --examples, the
# dependencies get the features that they have in the tests, so `make test` can reuse them.
WITH_ROCKSDB := PREBUILT_ROCKSDB="$$(tools/rocksdb.sh)"
BUILD_QUICK := $(WITH_ROCKSDB) cargo build $(WORKSPACE) --examples
BUILD_RELEASE := cargo build $(WORKSPACE) --release
BUILD_LOCAL = $(or $(call flag,RELEASE,$(BUILD_RELEASE)),$(BUILD_QUICK))

# Each core has six slots, of which a test takes two or three; see .config/nextest.toml.
export NEXTEST_TEST_THREADS ?= $(shell echo $$((6 * $$(nproc 2>/dev/null || echo 2))))
NEXTEST := $(WITH_ROCKSDB) "$$(tools/tool.sh cargo-nextest)" nextest run
MAVEN := services/mvnw --batch-mode --no-transfer-progress

.PHONY: help
help:
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } \
		/^[a-z0-9-]+:.*## / { printf "  %-15s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

##@ Run (RELEASE=1 selects the optimized programs)

DATA ?= $(CURDIR)/millrace-data

# The script builds each program just before it starts it, with the command in BUILD.
RUN := $(LOCAL_PROGRAMS) BUILD='$(if $(PROGRAMS),,$(BUILD_LOCAL))' exec tools/run.sh

.PHONY: run
run: deps ## Run a broker on localhost:9092 and the console on localhost:8082 (DATA=...)
	@DATA="$(DATA)" $(RUN)

DEMO_DATA ?= $(CURDIR)/millrace-demo

.PHONY: demo
demo: deps ## Run the same with Connect and a live example shop (DEMO_DATA=...)
	@DATA="$(DEMO_DATA)" $(RUN) demo

# Must be outside DATA: a broker rejects a log directory that contains unknown files.
CLUSTER_DATA ?= $(CURDIR)/millrace-cluster

.PHONY: cluster
cluster: tools ## Run three brokers on localhost:19092, 19192 and 19292 (CLUSTER_DATA=...)
	@$(LOCAL_PROGRAMS) DATA="$(CLUSTER_DATA)" exec tools/cluster.sh

##@ Build

.PHONY: programs
programs: deps console ## Build all programs quickly into target/debug, as `run` and `test` do
	$(if $(PROGRAMS),,$(BUILD_QUICK) --bins)

.PHONY: tools
tools: deps ## Build only the broker, millracectl and the program behind bin/kafka-*.sh
	$(if $(PROGRAMS),,$(BUILD_LOCAL) --bin millrace --bin millrace-tools --bin millracectl)

.PHONY: build
build: deps console ## Build all programs with optimization into target/release
	$(if $(PROGRAMS),,$(BUILD_RELEASE) --bins)

# The separate directory keeps this program from replacing that of the other builds.
.PHONY: connect-iceberg
connect-iceberg: deps ## Build Connect with the Iceberg sink into target/iceberg/debug
	cargo build $(ICEBERG) --target-dir $(TARGET)/iceberg

# Cargo embeds the console in the gateway if it has been built.
.PHONY: console
console: ## Build only the web console (needs Node.js)
	$(if $(PROGRAMS),,tools/console.sh build)

.PHONY: build-dist
build-dist: dist-deps console ## Build everything with link-time optimization, Kerberos and Iceberg into target/dist
	$(if $(PROGRAMS),,$(call build_dist,dist))

# A file that is generated from Rust code has a test that compares it, and rewrites it on request.
.PHONY: generate
generate: deps console ## Rewrite the CRDs, the installer, the reference pages and the other generated files
	UPDATE_EXPECT=1 $(NEXTEST) $(WORKSPACE) -E 'test(/generated_\w+_up_to_date$$/)'
	tools/manifests.sh
	tools/docs.sh generate
	bench/run.sh report docs/performance

.PHONY: docs
docs: ## Build the documentation site into target/docs
	tools/docs.sh build

# The optional images are dev, gateway, streams, connect and connect-jvm.
IMAGES ?= broker operator

.PHONY: image
image: build-dist ## Build the images millrace.invalid/{broker,operator} (IMAGES=...)
	$(DIST_PROGRAMS) tools/images.sh $(IMAGES)

# The build stage of the Dockerfile runs this target, after another stage has built the console.
# Cargo writes the profile "dev" to "debug".
PROFILE ?= dist

.PHONY: image-root
image-root: dist-deps
	$(if $(PROGRAMS),,$(call build_dist,$(PROFILE)))
	$(call programs_in,$(patsubst dev,debug,$(PROFILE))) tools/image-root.sh

.PHONY: packages
packages: build-dist ## Build the tarballs and the .deb into target/artifacts (FORMATS=...)
	$(DIST_PROGRAMS) tools/packages.sh $(FORMATS)

.PHONY: kind
kind: IMAGES += gateway
kind: image ## Start a local Kubernetes cluster with three brokers (needs Docker)
	tools/kind.sh

.PHONY: deps
deps: ## Install the compilers and libraries that a build needs
	@tools/deps.sh

.PHONY: dist-deps
dist-deps: deps
	@$(if $(PROGRAMS),,$(call flag,KERBEROS,tools/deps.sh kerberos))

.PHONY: java-deps
java-deps:
	@tools/deps.sh java

# The first run of the launcher installs Flink, which must not count against a test's deadline.
.PHONY: sql-deps
sql-deps: java-deps
	@bin/millrace-sql.sh --help >/dev/null

.PHONY: clean
clean: ## Remove build output; RocksDB and installed tools stay in the cache
	cargo clean
	rm -rf services/target services/*/target
	@echo "kept: $$(tools/cache-dir.sh)"

##@ Test

.PHONY: fmt
fmt: deps java-deps ## Format Rust, Java, Python and shell code
	cargo fmt --all
	$(MAVEN) --quiet spotless:apply
	tools/lint-scripts.sh --fix

.PHONY: check
check: dist-deps java-deps ## Check formatting, lints, links and dependency licenses
	cargo fmt --all -- --check
	$(MAVEN) --quiet spotless:check
	tools/lint-scripts.sh
	"$$(tools/python.sh)" tools/check-paths.py
	tools/docs.sh check
	tools/console.sh check
	tools/release.sh check
	tools/deny.sh
	$(WITH_ROCKSDB) cargo clippy $(WORKSPACE) $(DIST_FEATURES) --all-targets \
		--features millrace-broker-simulation/program -- -D warnings

.PHONY: check-iceberg
check-iceberg: deps ## Run Clippy and Connect's unit tests with the Iceberg sink
	cargo clippy $(ICEBERG) --target-dir $(TARGET)/iceberg --all-targets -- -D warnings
	cargo test $(ICEBERG) --target-dir $(TARGET)/iceberg --lib

.PHONY: test
test: test-console test-rust programs ## Run the unit tests and the quick end-to-end tests
	e2e/pytest.sh -m quick -n 4 --dist loadscope

.PHONY: test-console
test-console: ## Run only the web console's unit tests
	tools/console.sh test

.PHONY: test-rust
test-rust: deps console ## Run only the Rust tests, except the slow ones (NEXTEST_OPTIONS=...)
	MILLRACE_TEST_QUICK=1 $(NEXTEST) $(WORKSPACE) $(NEXTEST_OPTIONS)

.PHONY: test-simulation
test-simulation: deps ## Run the simulation of replicas in an optimized build (MILLRACE_SEEDS=1000)
	$(NEXTEST) --package millrace-simulation --cargo-profile optimized --profile full \
		--ignore-default-filter

# The variables are explained in CONTRIBUTING.md.
SEEDS ?= 1-50
SIMULATE_OPTIONS = $(FAULTS:%=--faults=%) $(BUG:%=--bug=%) $(JOBS:%=--jobs=%) $(call flag,TWICE,--twice)

.PHONY: simulate
simulate: deps ## Run whole brokers under seeded faults (SEEDS=1-1000), or replay one run (SEED=42)
	@$(WITH_ROCKSDB) cargo run --package millrace-broker-simulation --features runnable \
		--profile optimized $(if $(CI),--locked) -- $(or $(SEED),$(SEEDS)) $(SIMULATE_OPTIONS)

.PHONY: test-java
test-java: sql-deps programs ## Run the unit tests of the Java services, and one SQL job
	$(MAVEN) test
	e2e/pytest.sh delivery/smoke/test_sql.py

# The suites are in e2e/suites.toml, and e2e/README.md explains these variables.
VERIFY_OPTIONS = $(call flag,LONG,--long) $(call flag,FORCE,--force) $(call flag,STATUS,--status) \
	$(CORES:%=--cores=%) $(SHARD:%=--shard=%)

.PHONY: verify
verify: ## Run every suite that has not passed on these sources (SUITES='gateway registry', LONG=1)
	@cd e2e && exec "$$(../tools/python-env.sh)/bin/python" -m verify $(VERIFY_OPTIONS) $(SUITES)

##@ Benchmarks (need Java and Maven; see docs/performance/benchmark.md)

# `bench/run.sh --help` lists the benchmarks.
BENCH ?= standard

.PHONY: bench
bench: build-dist ## Compare with Apache Kafka (LONG=1), or run another benchmark (BENCH=..., ARGS=...)
	$(DIST_PROGRAMS) bench/run.sh $(BENCH) $(call flag,LONG,--long) $(ARGS)

.PHONY: bench-engine
bench-engine: deps ## Compare the replica engine, in process, with a plain file (ARGS=--help)
	cargo bench $(WORKSPACE) --bench engine -- $(ARGS)
