"""Keeps brokers under load, and checks for lost records and leaked resources.

test_soak.py puts one broker under a high, mixed load.

The run measures the broker's peak throughput, and then sustains half of it. Producers write to
topics with short retention and to a compacted topic, while group members and other topics come and
go (workload.py). The broker's resource usage is written to samples.csv in the cluster's directory,
and `-s` shows a summary.

The load lasts 45 seconds, an hour with LONG=1, or SOAK_SECONDS. A run of less than ten minutes
limits its rate, and skips the checks that need a steady state. An hour on a release build
(PROGRAMS=target/release) needs up to 4 GB of disk space, and writes well over 100 GB.

test_all_features.py ages a secured cluster with tiered storage and limited volumes (cluster.py),
which needs root. It runs the workloads of features.py at once, beside a load that turns the stores
over (aging.py). After a rolling upgrade, each round kills the object store, kills a broker, adds a
broker and drains another. The run goes on until retention has deleted three times the store's
largest size, and ends with a power cut of all brokers. The upgrade raises the feature level only in
a build with debug assertions.

There is one round, or rounds for an hour with LONG=1, or for SOAK_SECONDS. LONG=1, or ten minutes
and more, select the full size of scale.py, which needs an optimized build and up to 30 GB of disk
space. Its store takes about eight minutes to fill, so resources level off only in a run of at least
20 minutes. Each process has a table samples-NAME.csv in the cluster's directory, which pytest keeps
if it is given `--basetemp`. broker_samples.py explains a broker's columns:

    LONG=1 PROGRAMS=target/release e2e/pytest.sh broker/soak/test_all_features.py -s --basetemp=DIR
    column -s, -t DIR/cluster0/samples-broker-1.csv

SOAK_HEAP_PROFILE takes heap profiles in either test; see heap_profile.py.
"""
