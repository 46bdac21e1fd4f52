"""Runs the clients and the checker against an existing cluster. The caller injects the faults.

The clients run until the file `enough` exists in the results directory. CLASSPATH must have Apache
Kafka's jars and the classes of clients/java. The exit code is 0 if all checks pass.
"""

import argparse
import sys
import time
from pathlib import Path

from harness import wait_until
from harness.client_pool import ClientPool
from harness.systems import FAST_STARTUP

from .report import Report
from .scenario import START_TIMEOUT_S
from .workloads import RATE, Records


def java(main_class):
    return ["java", *FAST_STARTUP, main_class]


def main():
    parser = argparse.ArgumentParser(prog="python -m broker.chaos.external", description=__doc__)
    parser.add_argument("bootstrap")
    parser.add_argument("--results", type=Path, required=True)
    parser.add_argument("--seconds", type=float, default=600, help="the longest time to run")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rate", type=float, default=RATE, help="records per second per producer")
    options = parser.parse_args()
    with ClientPool(options.results.resolve()) as pool:
        workload = Records(pool, options.bootstrap, java, options.seed, options.rate)
        workload.create_topics()
        workload.start_clients()
        wait_until("all clients are at work", workload.has_started, START_TIMEOUT_S)
        # The Kubernetes tests wait for this line.
        print("clients work", flush=True)
        deadline = time.monotonic() + options.seconds
        while not (options.results / "enough").exists() and time.monotonic() < deadline:
            workload.poll()
            time.sleep(0.1)
        report = Report(workload.finish(), workload)
    print(report.summary())
    if problems := report.problems():
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    main()
