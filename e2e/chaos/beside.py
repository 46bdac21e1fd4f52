"""beside.py BOOTSTRAP --results FOLDER [--seconds N] [--seed S] [--rate R]

The clients and the judge of chaos.py, on a cluster that somebody else runs, and hurts. They work until the file FOLDER/enough is there, for N
seconds (600) at most; then all is read once more, and judged. The environment is that of chaos.py. Exit code: 0 when all holds, 1 when something does not.
"""

import argparse
import os
import sys
import time

from admin import Admin
from chaos import MIN_INSYNC, RATE, REPLICATION, TOPICS, Clients, histories, judge, say
from crew import Crew


class Given:
    """All that is known of it is where it is."""

    def __init__(self, bootstrap):
        self.bootstrap = bootstrap


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("bootstrap")
    parser.add_argument("--results", required=True)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--rate", type=float, default=RATE, help="records a second of each producer"
    )
    options = parser.parse_args()
    os.makedirs(options.results, exist_ok=True)
    cluster = Given(options.bootstrap)
    admin = Admin(cluster)
    admin.create(TOPICS, REPLICATION, MIN_INSYNC)
    options.system, options.nodes = options.bootstrap, len(admin.brokers())
    crew = Crew(options.results)
    clients = Clients(crew, cluster, options.seed, options.rate)
    try:
        clients.start()
        say("clients work")
        enough, deadline = (
            os.path.join(options.results, "enough"),
            time.monotonic() + options.seconds,
        )
        while not os.path.exists(enough) and time.monotonic() < deadline:
            clients.look()
            time.sleep(0.1)
        say("clients come to their end")
        clients.finish()
    finally:
        crew.end()
    return 0 if judge(options, histories(crew.journals), crew.troubles) else 1


if __name__ == "__main__":
    sys.exit(main())
