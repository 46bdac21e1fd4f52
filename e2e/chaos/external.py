"""Usage: external.py BOOTSTRAP --results DIR [--seconds N] [--seed S] [--rate R]

Runs the clients and the checker of chaos.py against an existing cluster. The caller injects the
faults. The clients run until the file DIR/enough exists, or for at most N seconds (default 600).
All partitions are then read once more and the history is checked.

Needs the same environment variables as chaos.py. Exits with 0 if all checks pass, otherwise 1.
"""

import argparse
import os
import sys
import time

from admin import Admin
from chaos import MIN_INSYNC, RATE, REPLICATION, TOPICS, Clients, load_history, log, verify
from client_pool import ClientPool


class ExternalCluster:
    """A cluster that this script does not manage. Only its bootstrap address is known."""

    def __init__(self, bootstrap):
        self.bootstrap = bootstrap


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("bootstrap")
    parser.add_argument("--results", required=True)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rate", type=float, default=RATE, help="records per second per producer")
    options = parser.parse_args()
    os.makedirs(options.results, exist_ok=True)
    cluster = ExternalCluster(options.bootstrap)
    admin = Admin(cluster)
    admin.create(TOPICS, REPLICATION, MIN_INSYNC)
    options.system, options.nodes = options.bootstrap, len(admin.brokers())
    pool = ClientPool(options.results)
    clients = Clients(pool, cluster, options.seed, options.rate)
    try:
        clients.start()
        log("clients work")  # The Kubernetes "clients" suite waits for this line.
        stop_file, deadline = (
            os.path.join(options.results, "enough"),
            time.monotonic() + options.seconds,
        )
        while not os.path.exists(stop_file) and time.monotonic() < deadline:
            clients.poll()
            time.sleep(0.1)
        log("stopping the clients")
        clients.finish()
    finally:
        pool.close()
    return 0 if verify(options, load_history(pool.journals), pool.problems) else 1


if __name__ == "__main__":
    sys.exit(main())
