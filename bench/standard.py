"""Compares Millrace with Apache Kafka, on three brokers with TLS and then on one broker.

The main figure is the machine's CPU time for each record at the highest rate, without the client's.
--long adds the remaining cases, Kafka with flush.messages=1, and Millrace with a tiered topic.
docs/performance/benchmark.md explains the cases and the measurements.
"""

from . import broker, production
from .common.options import OUT, SCALE, comparison, option, rounds
from .common.topics import SYNCED_KAFKA
from .pages.results import publish

# The case peak-short only serves to compare builds.
CASES = [case for case in [*production.CASES, *broker.CASES] if case != "peak-short"]
DEFAULT_CASES = (
    "peak single light memory-cluster produce-java consume-java consume-rust consume-old memory-peak"
).split()
OPTIONS = [
    *comparison(kafka_heap="1G"),
    rounds(3),
    ("--long", {"action": "store_true", "help": "run all cases, and two more systems"}),
    ("--cases", {"nargs": "+", "choices": CASES, "metavar": "CASE", "help": "any of %(choices)s"}),
    option("--max-warm-up-seconds", 300.0, "the longest wait for three Kafka brokers' compilers"),
    SCALE,
    OUT,
]


def main(run):
    options = run.options
    cases = options.cases or (CASES if options.long else DEFAULT_CASES)
    added_to = options.systems if options.long else []
    synced = [SYNCED_KAFKA] if "kafka" in added_to else []
    tiered = [production.TIERED_MILLRACE] if "millrace" in added_to else []

    # In this order, Kafka and Millrace always run one after the other.
    production.measure(run, synced + options.systems + tiered, cases)
    broker.measure(run, synced + options.systems, cases)
    publish(run)
