"""Keeps one broker under a mixed load, and checks for lost records and leaked resources.

The run measures the broker's peak throughput, and then sustains half of it. Producers write to
topics with short retention and to a compacted topic, while group members and other topics come and
go (workload.py). The broker's resource usage is written to samples.csv in the cluster's directory,
and `-s` shows a summary.

The load lasts 45 seconds, an hour with LONG=1, or SOAK_SECONDS. A run of less than ten minutes
limits its rate, and skips the checks that need a steady state. An hour on a release build
(PROGRAMS=target/release) needs up to 4 GB of disk space, and writes well over 100 GB.
"""
