"""Runs a benchmark. Results go to standard output, and progress to standard error."""

import argparse
import importlib
import shutil
import signal
import tempfile
from pathlib import Path

from harness.installed import cache_directory

from .common.options import WORK
from .common.run import Run, log

COMMANDS = (
    "standard compare groups failover sick_broker scale many_brokers move tiered write_once "
    "restore_points volume long_log backlog catch_up aged_store fleet transactions queues security "
    "sql connect mirror gateway report"
).split()


def parse_options():
    parser = argparse.ArgumentParser(prog="bench/run.sh", description=__doc__)
    commands = parser.add_subparsers(dest="name", metavar="NAME", required=True)
    for name in COMMANDS:
        module = importlib.import_module(f"bench.{name}")
        command = commands.add_parser(
            name,
            help=module.__doc__.splitlines()[0],
            description=module.__doc__,
            formatter_class=argparse.RawDescriptionHelpFormatter,
        )
        command.set_defaults(main=module.main, namespaces=False)
        for flag, details in [*module.OPTIONS, WORK]:
            command.add_argument(flag, **details)
    return parser.parse_args()


def main():
    options = parse_options()
    # These signals then stop the brokers and clients, as Ctrl-C does.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    # The system's temporary directory may be in memory, where a sync costs nothing.
    parent = options.work or cache_directory() / "bench"
    parent.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix=f"{options.name}-", dir=parent)).resolve()
    try:
        options.main(Run(options, directory))
    finally:
        if options.work:
            log(f"the logs are in {directory}")
        else:
            shutil.rmtree(directory)


if __name__ == "__main__":
    main()
