"""Usage: chaos.py kafka|millrace --results DIR [OPTION...]. See --help for the options.

Starts a cluster, runs clients against it while a nemesis injects faults, and then checks the
history that the clients recorded. run.sh starts this script in separate Linux namespaces.

Exit code: 0 if all checks pass, 1 if a check fails, 2 if the test could not run.
"""

import argparse
import json
import os
import random
import signal
import sys
import time
from collections import Counter

import availability
from admin import Admin
from checker import MAX_EXAMPLES, check
from client_pool import HERE, ClientPool, java_client, python_client
from cluster import Cluster
from faults import FAULTS
from history import History
from nemesis import Nemesis
from network import Loopback, Namespaces
from systems import SYSTEMS
from transaction_workload import TRANSACTIONAL_CLIENTS, TransactionClients

sys.path.append(os.path.join(HERE, "clients"))
from worker import Journal

TOPICS = {"ledger": 8, "other": 4}
# The records of this topic are not checked. It fills the brokers' logs, which forces them to move
# the records of the other topics out of the log. Retention keeps its size bounded.
LOAD, LOAD_PARTITIONS, LOAD_RETENTION_BYTES = "load", 3, 32 << 20
REPLICATION, MIN_INSYNC = 3, 2
GROUPS = {
    "chaos-range": "range",
    "chaos-cooperative": "cooperative-sticky",
    "chaos-newer": "consumer",
}
MEMBERS = 2
# Range of the interval at which a consumer group member is killed, stopped or started.
MEMBERS_CHANGE_S = (4, 12)
# Records per second per producer: enough to reveal an outage of one partition, and few enough for a
# machine with two cores.
RATE = 50
# How long the clients run without faults before the first fault and after the last one.
FAULT_FREE_S = 8
SYNC_TIMEOUT_S = 120
FINAL_READ_TIMEOUT_S = 120


def parse_arguments():
    parser = argparse.ArgumentParser()
    parser.add_argument("system", choices=sorted(SYSTEMS))
    parser.add_argument("--results", required=True)
    parser.add_argument("--workload", choices=("records", "transactions"), default="records")
    parser.add_argument("--seconds", type=float, default=300)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--seed", type=int, default=None)
    parser.add_argument(
        "--faults",
        default="",
        help="relative frequency of each fault, as NAME=WEIGHT,...; the faults are: "
        + ", ".join(FAULTS),
    )
    parser.add_argument("--only", default="", help="inject only these faults, as NAME,...")
    parser.add_argument(
        "--majority",
        type=float,
        default=0.0,
        help="the fraction of faults that kill a majority of the nodes",
    )
    parser.add_argument(
        "--target-count",
        type=int,
        default=None,
        help="how many nodes each fault affects (default: at most a minority)",
    )
    parser.add_argument(
        "--override",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="a setting to apply to every node",
    )
    parser.add_argument("--rate", type=float, default=RATE, help="records per second per producer")
    parser.add_argument(
        "--load",
        type=float,
        default=0.0,
        help="background writes in MB/s, to cause more sealing, snapshot transfer and deletion",
    )
    options = parser.parse_args()
    if options.seed is None:
        options.seed = random.SystemRandom().randrange(1 << 32)
    options.weights = {name: 0.0 for name in FAULTS} if options.only else {}
    options.weights |= {
        name: FAULTS[name].weight or 1.0 for name in options.only.split(",") if name
    }
    options.weights |= {
        name: float(weight)
        for name, weight in (part.split("=") for part in options.faults.split(",") if part)
    }
    if unknown := options.weights.keys() - FAULTS.keys():
        parser.error(
            f"unknown fault: {', '.join(sorted(unknown))}; the faults are {', '.join(FAULTS)}"
        )
    can_drain = SYSTEMS[options.system].has_balancer and options.nodes > REPLICATION
    if options.weights.get("drain") and not can_drain:
        parser.error(f"the fault drain requires millrace and --nodes {REPLICATION + 1} or more")
    if options.load and options.workload != "records":
        parser.error(f"--load requires --workload records, not {options.workload}")
    if options.nodes < REPLICATION:
        parser.error(
            f"--nodes is {options.nodes}, but the replication factor requires at least "
            f"{REPLICATION}"
        )
    return options


def log(text):
    print("#", time.strftime("%H:%M:%S"), text, flush=True)


class Clients:
    """The producers, consumers and group members that run throughout the test."""

    TOPICS, INTERNAL_TOPICS, GROUPS = TOPICS, [], GROUPS

    def __init__(self, pool, cluster, seed, rate, load=0.0):
        self.pool, self.cluster, self.rate, self.load = pool, cluster, rate, load
        # A separate generator keeps the nemesis's random sequence independent of timing.
        self.random = random.Random(seed + 1)
        self.topics = ",".join(f"{topic}:{count}" for topic, count in TOPICS.items())
        self.members, self.started, self.change_at = {group: [] for group in GROUPS}, 0, None

    def program(self, library, name):
        return python_client(library, name, self.cluster.bootstrap)

    def start(self):
        for library in ("LIBRDKAFKA", "KAFKA_PYTHON", "AIOKAFKA"):
            name = library.lower().replace("_", "-")
            self.pool.start(
                f"producer-{name}",
                self.program(library, f"produce_{library.lower()}.py"),
                self.topics,
                self.rate,
            )
        java = java_client("Produce", self.cluster.bootstrap)
        self.pool.start("producer-java", java, self.topics, self.rate)
        if self.load:
            self.pool.start(
                "load",
                self.program("LIBRDKAFKA", "load.py"),
                LOAD,
                LOAD_PARTITIONS,
                self.load,
                named=False,
            )
        for name, isolation, rack in (
            ("reader", "uncommitted", "-"),
            ("reader-committed", "committed", "-"),
            ("reader-rack", "committed", "rack-2"),
        ):
            self.pool.start(
                name, self.program("LIBRDKAFKA", "read.py"), self.topics, isolation, rack
            )
        for group in GROUPS:
            for _ in range(MEMBERS):
                self.join(group)
        self.pool.start(
            "watcher", self.program("LIBRDKAFKA", "watch_commits.py"), self.topics, ",".join(GROUPS)
        )
        self.change_at = time.monotonic() + self.random.uniform(*MEMBERS_CHANGE_S)

    def join(self, group):
        self.started += 1
        name = f"member-{self.started}"
        self.members[group].append(name)
        self.pool.start(
            name, self.program("LIBRDKAFKA", "member.py"), self.topics, group, GROUPS[group]
        )

    def poll(self):
        """Reports clients that exited unexpectedly, and periodically changes group membership."""
        for name in self.pool.poll():
            log(f"{name} exited unexpectedly")
            for members in self.members.values():
                if name in members:
                    members.remove(name)
        if time.monotonic() < self.change_at:
            return
        self.change_at = time.monotonic() + self.random.uniform(*MEMBERS_CHANGE_S)
        group = self.random.choice(list(GROUPS))
        members = self.members[group]
        if len(members) < MEMBERS:
            self.join(group)
        elif members:
            name = members.pop(0)
            if self.random.random() < 0.5:
                self.pool.kill(name)
            else:
                self.pool.request_stop(name)

    def stop_and_wait(self, *prefixes):
        self.pool.stop_and_wait([name for name in self.pool.workers if name.startswith(prefixes)])

    def read_to_the_end(self):
        """Reads all partitions with a new consumer for each isolation level. Both must agree."""
        for isolation in ("uncommitted", "committed"):
            self.pool.start(
                f"last-{isolation}",
                self.program("LIBRDKAFKA", "read_final.py"),
                self.topics,
                isolation,
                FINAL_READ_TIMEOUT_S,
            )
        self.stop_and_wait("last-")

    def finish(self):
        self.stop_and_wait("producer", "load")
        self.read_to_the_end()
        self.stop_and_wait("reader", "member", "watcher")


def run_workload(options, cluster, pool, journal):
    """Runs the test through the final reads. Returns the problems that the nemesis observed."""
    admin = Admin(cluster)
    if options.workload == "transactions":
        clients = TransactionClients(pool, cluster, options.seed, options.rate)
    else:
        clients = Clients(pool, cluster, options.seed, options.rate, options.load)
    cluster.start_all()
    log(f"{options.nodes} {options.system} nodes are serving at {cluster.bootstrap}")
    for topics in ({}, clients.TOPICS):
        if topics:
            admin.create(topics, REPLICATION, MIN_INSYNC)
        if problem := admin.await_in_sync(list(topics), SYNC_TIMEOUT_S):
            raise OSError(f"the cluster did not come up: {problem}")
    topics = [*clients.TOPICS, *clients.INTERNAL_TOPICS]
    if options.load:
        topics.append(LOAD)
        admin.create({LOAD: LOAD_PARTITIONS}, REPLICATION, MIN_INSYNC, LOAD_RETENTION_BYTES)
    clients.start()
    if problem := admin.await_in_sync(topics, SYNC_TIMEOUT_S):
        raise OSError(f"the internal topics were not created: {problem}")
    nemesis = Nemesis(
        cluster,
        admin,
        topics,
        REPLICATION,
        list(clients.GROUPS),
        journal,
        options.seed,
        options.weights,
        options.majority,
        options.target_count,
    )
    log(
        "faults: "
        + ", ".join(f"{name} {weight:g}" for name, weight in nemesis.weights.items() if weight)
    )
    nemesis.run_without_faults(FAULT_FREE_S, clients.poll)
    count = (
        nemesis.run(options.seconds, clients.poll)
        if any(nemesis.weights.values()) or options.majority
        else nemesis.run_without_faults(options.seconds, clients.poll)
    )
    log(f"injected {count} faults; healing the cluster and stopping the clients")
    cluster.network.heal()
    if problem := admin.await_in_sync(topics, SYNC_TIMEOUT_S):
        nemesis.report_problem(
            f"not in sync within {SYNC_TIMEOUT_S} s of the last fault: {problem}"
        )
    nemesis.run_without_faults(FAULT_FREE_S, clients.poll)
    clients.finish()
    return nemesis.problems


def load_history(directory):
    history = History()
    for name in sorted(os.listdir(directory)):
        with open(os.path.join(directory, name), encoding="utf-8") as lines:
            history.read(lines)
    return history


def verify(options, history, problems, transactional_clients=()):
    findings = check(history)
    rows = availability.gaps(history)
    reads = sum(len(r.offsets) for s in history.sessions.values() for r in s.partitions.values())
    acknowledged = sum(len(p.acknowledged) + len(p.written) for p in history.partitions.values())
    if not acknowledged or not reads:
        problems = [
            *problems,
            "the test is inconclusive: no record was acknowledged, or none was read",
        ]
    transactions = {
        client: Counter(t.outcome for t in history.transactions.values() if t.client == client)
        for client in transactional_clients
    }
    problems = problems + [
        f"the test is inconclusive: {client} did not both commit and abort a transaction"
        for client, outcomes in transactions.items()
        if not outcomes["committed"] or not outcomes["aborted"]
    ]
    stale_requests = {}
    for (request, error), count in sorted(history.stale_requests.items()):
        stale_requests.setdefault(request, {})[error] = count
    passed = not findings.found() and not problems
    report = {
        "system": options.system,
        "nodes": options.nodes,
        "seed": options.seed,
        "seconds": options.seconds,
        "passed": passed,
        "acknowledged": acknowledged,
        "unknown": sum(p.unknown for p in history.partitions.values()),
        "failed": sum(len(p.failed) for p in history.partitions.values()),
        "failures": history.failures,
        "producers": len(history.producers) - len(history.transactions),
        "reads": reads,
        "sessions": len(history.sessions),
        "commits": sum(map(len, history.commits.values())),
        "offset_fetches": sum(map(len, history.offset_fetches.values())),
        "late_commits": findings.late_commits,
        "tolerated_after_delivery_failure": findings.excused_after_delivery_failure,
        "transactions": transactions,
        "stale_requests": stale_requests,
        "findings": findings.counts,
        "examples": {kind: found for kind, found in findings.examples.items() if found},
        "problems": problems,
        "faults": rows,
    }
    with open(os.path.join(options.results, "report.json"), "w") as out:
        json.dump(report, out, indent=1)
    print_report(report, rows)
    return passed


def print_report(report, rows):
    print(
        f"{report['acknowledged']} records from {report['producers']} producers acknowledged, "
        f"{report['unknown']} with unknown outcome, "
        f"{report['failed']} failed; {report['reads']} read in {report['sessions']} sessions; "
        f"{report['commits']} commits, "
        f"fetched {report['offset_fetches']} times"
    )
    for description, times in sorted(report["failures"].items()):
        print(f"    {description}: {times}")
    for client, outcomes in report["transactions"].items():
        print(f"    transactions of {client}: {dict(sorted(outcomes.items()))}")
    for request, errors in report["stale_requests"].items():
        print(f"    error codes of {request}: {errors}")
    if excused := report["tolerated_after_delivery_failure"]:
        print(
            "    tolerated duplicates or reorderings from producers with a delivery failure: "
            f"{excused}"
        )
    if late := report["late_commits"]:
        print(f"    tolerated commits that a network partition delayed: {late}")
    for line in availability.table(rows) if rows else ():
        print(line)
    for kind, count in report["findings"].items():
        if count:
            print(f"FAIL {kind}: {count}")
            for description in report["examples"][kind][:MAX_EXAMPLES]:
                print("    ", description)
    for error in report["problems"]:
        print("FAIL", error)
    print(
        f"{'ok' if report['passed'] else 'FAIL'}: {report['system']}, {report['nodes']} nodes, "
        f"{len(rows)} faults, seed {report['seed']}",
        flush=True,
    )


def main():
    options = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    os.makedirs(options.results, exist_ok=True)
    log(f"seed {options.seed}, results in {options.results}")
    nodes = range(1, options.nodes + 1)
    try:
        network = Namespaces(nodes) if "CHAOS_NAMESPACES" in os.environ else Loopback(nodes)
        system = SYSTEMS[options.system](fast_startup=True)
        overrides = system.chaos_overrides | dict(
            setting.split("=", 1) for setting in options.override
        )
        cluster = Cluster(
            system, network, options.nodes, os.path.join(options.results, "nodes"), overrides
        )
    except OSError as error:
        print(f"chaos: {error}", file=sys.stderr)
        return 2
    pool = ClientPool(options.results)
    journal = Journal(os.path.join(pool.journals, "driver"))
    try:
        problems = run_workload(options, cluster, pool, journal)
    except OSError as error:
        print(f"chaos: {error}", file=sys.stderr)
        return 2
    finally:
        pool.close()
        cluster.close()
        journal.flush()
    clients = TRANSACTIONAL_CLIENTS if options.workload == "transactions" else ()
    history = load_history(pool.journals)
    return 0 if verify(options, history, problems + pool.problems, clients) else 1


if __name__ == "__main__":
    sys.exit(main())
