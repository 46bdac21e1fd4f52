"""Keeps brokers under load, and checks for lost records and leaked resources.

test_soak.py puts one broker under a high, mixed load.

The run measures the broker's peak throughput, and then sustains half of it. Producers write to
topics with short retention and to a compacted topic, while group members and other topics come and
go (workload.py). The broker's resource usage is written to samples.csv in the cluster's directory,
and `-s` shows a summary.

The load lasts 45 seconds, an hour with LONG=1, or SOAK_SECONDS. A run of less than ten minutes
limits its rate, and skips the checks that need a steady state. An hour on a release build
(PROGRAMS=target/release) needs up to 4 GB of disk space, and writes well over 100 GB.

test_all_features.py runs the workloads of features.py at once, on a secured cluster with tiered
storage (cluster.py). After a rolling upgrade, each round kills the store, kills a broker, adds a
broker and drains another. There is one round, or rounds for 30 minutes with LONG=1, or for
SOAK_SECONDS. The upgrade raises the feature level only in a build with debug assertions.

SOAK_HEAP_PROFILE takes heap profiles in either test; see heap_profile.py.
"""
