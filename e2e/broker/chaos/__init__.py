"""Injects faults into a cluster under load, and checks the clients' history as Jepsen does.

Each node has its own network namespace and file system, which requires root. A nemesis (nemesis.py)
injects faults (faults.py) while the clients of a workload (workloads.py, clients/) journal what
they send and read (history.py). After the last fault, new consumers read everything, and checker.py
searches the history for violations. Pass `-s` to see the faults and the outages that they cause.

One topic has no clients, so its partitions are quiesced. Before the nemesis heals a fault, it
checks that at most one broker keeps answering as the leader of each partition.

By default, a run injects a fixed list of short faults. With LONG=1, it injects longer, random
faults for five minutes, at least two of which last over 30 seconds, and a further run takes an hour
on five nodes. These variables change the runs of test_chaos.py, of which `-k` selects one:

    CHAOS_SEED      determines the order and length of the faults; targets also depend on leadership
    CHAOS_SECONDS   how long to inject random faults
    CHAOS_FAULTS    the only faults to inject, with optional weights, such as kill=3,majority
    CHAOS_NODES     the number of nodes, at least 3
    CHAOS_TARGETS   the number of nodes that each fault affects (default: a minority)
    CHAOS_RATE      the records per second of each producer
    CHAOS_LOAD      background writes in MB/s, which cause sealing, snapshot transfers and deletion
    CHAOS_SETTINGS  broker settings, as NAME=VALUE separated by spaces
    MEMBERS_DEBUG   librdkafka's debug contexts for the group members, such as cgrp

The checker is calibrated against Apache Kafka (`--system kafka`), which passes under each fault.
After a Kafka leader recovers from `isolate` or `deaf`, the Java producer occasionally receives
OUT_OF_ORDER_SEQUENCE_NUMBER until its delivery timeout, but no acknowledged record is lost.
"""
