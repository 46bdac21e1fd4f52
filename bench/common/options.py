"""Command-line options, as pairs of a flag and the keyword arguments of `add_argument`."""

from pathlib import Path


def option(flag, default, description):
    """Describes an option with the type of `default`. For a list, the user selects some items."""
    if isinstance(default, list):
        details = {"type": type(default[0]), "nargs": "+", "choices": default, "metavar": "ITEM"}
        shown = " ".join(map(str, default))
    else:
        details, shown = {"type": type(default)}, default
    return flag, details | {"default": default, "help": f"{description} (default: {shown})"}


def rounds(default):
    return option("--rounds", default, "how often the measurements are repeated")


def comparison(kafka_heap):
    """Returns the options of a benchmark that runs both Apache Kafka and Millrace."""
    return [
        option("--systems", ["kafka", "millrace"], "the brokers to measure"),
        option("--kafka-heap", kafka_heap, "the heap size of each Kafka broker"),
    ]


SCALE = option("--scale", 1.0, "multiplies the numbers of records; a trial can use 0.01")
WORK = "--work", {"type": Path, "help": "run in this directory on a disk, and keep the logs"}
OUT = "--out", {"type": Path, "help": "store the results and their page in this directory"}
NAMESPACES = (
    "--namespaces",
    {"action": "store_true", "help": "give each broker a network namespace (needs root)"},
)
