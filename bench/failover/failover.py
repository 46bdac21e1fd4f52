"""Measures failover on one cluster, performing runs FIRST to LAST of each case.

Usage: failover.py kafka|millrace FOLDER RESULTS FIRST LAST LOAD_MB CASE...

Appends one line per run to RESULTS: system, case, run, the longest produce gap after the signal,
the longest produce gap while the node rejoined, the longest gap between a group's commits, the
longest stall of the probe itself (all in ms), and the load average.
"""

import os
import signal
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
CHAOS = os.path.join(HERE, "..", "..", "e2e", "chaos")
sys.path.append(CHAOS)

from admin import Admin
from availability import longest
from client_pool import ClientPool
from cluster import Cluster
from network import Loopback, Namespaces
from systems import SYSTEMS

NODES, REPLICATION, MIN_INSYNC = 3, 3, 2
PROBE_TOPIC, PROBE_PARTITIONS, INTERVAL_MS = "failover", 30, 20
LOAD_TOPIC, LOAD_PARTITIONS = "load", 6
# One group per partition of __consumer_offsets (see e2e/chaos/systems.py).
GROUPS = 4
# The pause before the signal, once all preferred leaders are elected and the clients have found
# them.
SETTLE_S = 2
# A gap starts at the last acknowledgment before the signal, which is at most this old.
BEFORE_S = 0.5
# Measurement continues until AFTER_S after every partition has recovered, or until the timeout.
AFTER_S, RECOVERY_TIMEOUT_S = 5, 90
IN_SYNC_TIMEOUT_S = 300


class Probe:
    """Incrementally reads the journal of a probe that covers `count` partitions or groups."""

    def __init__(self, file, count):
        self.file, self.position, self.partial_line = file, 0, ""
        self.times, self.late, self.failures = {number: [] for number in range(count)}, [], 0

    def read(self):
        try:
            with open(self.file, encoding="utf-8") as file:
                file.seek(self.position)
                new = file.read()
        except FileNotFoundError:
            return
        self.position += len(new)
        *lines, self.partial_line = (self.partial_line + new).split("\n")
        for line in lines:
            kind, *fields = line.split()
            if kind == "late":
                self.late.append((float(fields[1]), float(fields[0])))
            elif kind == "refused":
                self.failures += 1
            else:
                self.times[int(kind)].append(float(fields[0]))

    def gap(self, begin, end):
        """Returns the longest gap between acknowledgments, and its partition or group."""
        return max(
            (longest(times, begin, end), partition) for partition, times in self.times.items()
        )

    def all_acked_since(self, since):
        return all(times and times[-1] > since for times in self.times.values())

    def lateness(self, begin, end):
        return max((late for at, late in self.late if begin <= at <= end), default=0.0)


def log(text):
    print(time.strftime("%H:%M:%S"), text, flush=True)


def wait(probes, seconds):
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        for probe in probes:
            probe.read()
        time.sleep(0.1)


def wait_until_balanced(admin, probes):
    """Waits until all replicas are in sync and every partition is led by its preferred leader."""
    deadline = time.monotonic() + IN_SYNC_TIMEOUT_S
    while True:
        problem = admin.sync_problem([PROBE_TOPIC, LOAD_TOPIC])
        if not problem:
            election_errors = admin.elect_preferred()
            state = admin.topics([PROBE_TOPIC, LOAD_TOPIC])
            if not election_errors and all(
                leader == replicas[0] for leader, replicas, _ in state.values()
            ):
                return
            problem = str(election_errors)
        if time.monotonic() > deadline:
            raise OSError(f"not balanced within {IN_SYNC_TIMEOUT_S} s: {problem}")
        wait(probes, 1)


def pick_victim(case, run, cluster, admin):
    leader = admin.metadata_leader()
    if leader is None:
        raise OSError("no broker reports an active controller")
    nodes = sorted(cluster.nodes)
    if case == "metadata":
        return leader
    if case == "partitions":
        others = [node for node in nodes if node != leader]
        return others[run % len(others)]
    return nodes[run % len(nodes)]


def wait_for_acks(probes, since):
    """Waits for an acknowledgment on every probe. Reconnecting to a restarted node can take 10 s."""
    deadline = time.monotonic() + RECOVERY_TIMEOUT_S
    while not all(probe.all_acked_since(since) for probe in probes) and time.monotonic() < deadline:
        wait(probes, 0.5)


def run_once(case, run, cluster, admin, probes):
    wait_until_balanced(admin, probes)
    wait_for_acks(probes, time.monotonic())
    wait(probes, SETTLE_S)
    node = pick_victim(case, run, cluster, admin)
    started = time.monotonic()
    if case == "planned":
        if not cluster.stop(node):
            raise OSError(f"node {node} did not exit after SIGTERM")
    else:
        cluster.kill(node)
    # Allow half a second, so that acknowledgments already in flight do not count as recovery.
    wait_for_acks(probes, time.monotonic() + 0.5)
    wait(probes, AFTER_S)
    ended = time.monotonic()
    probe, commits = probes
    gap, partition = probe.gap(started - BEFORE_S, ended)
    commit_gap, _ = commits.gap(started - BEFORE_S, ended)
    cluster.start(node)
    restarted = time.monotonic()
    if problem := admin.await_in_sync([PROBE_TOPIC, LOAD_TOPIC], IN_SYNC_TIMEOUT_S):
        raise OSError(
            f"node {node} is not in sync {time.monotonic() - restarted:.0f} s after restarting: {problem}"
        )
    wait(probes, 1)
    rejoin_gap, _ = probe.gap(ended, time.monotonic())
    late = probe.lateness(started, ended)
    log(
        f"{cluster.system.name}, {case}, run {run}: node {node}, partition {partition} had no acknowledgment for {gap * 1000:.0f} ms, "
        f"{rejoin_gap * 1000:.0f} ms while the node rejoined, and no commit for {commit_gap * 1000:.0f} ms; the probe stalled for at most {late * 1000:.0f} ms"
    )
    return gap, rejoin_gap, commit_gap, late


def main():
    system, folder, results = sys.argv[1:4]
    first, last, load_mb = int(sys.argv[4]), int(sys.argv[5]), float(sys.argv[6])
    cases = sys.argv[7:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    nodes = range(1, NODES + 1)
    network = Namespaces(nodes) if "CHAOS_NAMESPACES" in os.environ else Loopback(nodes)
    cluster = Cluster(SYSTEMS[system](), network, NODES, os.path.join(folder, "nodes"), disks=False)
    pool = ClientPool(folder)
    try:
        cluster.start_all()
        admin = Admin(cluster)
        if problem := admin.await_in_sync([], IN_SYNC_TIMEOUT_S):
            raise OSError(f"the cluster did not come up: {problem}")
        admin.create(
            {PROBE_TOPIC: PROBE_PARTITIONS, LOAD_TOPIC: LOAD_PARTITIONS},
            REPLICATION,
            MIN_INSYNC,
            retention_bytes=64 << 20,
        )
        os.environ["PYTHONPATH"] = os.path.join(CHAOS, "clients")
        programs = {
            "probe": (HERE, PROBE_TOPIC, PROBE_PARTITIONS, INTERVAL_MS),
            "commits": (HERE, PROBE_TOPIC, GROUPS, INTERVAL_MS),
            "load": (os.path.join(CHAOS, "clients"), LOAD_TOPIC, LOAD_PARTITIONS, load_mb),
        }
        for name, (directory, *arguments) in programs.items():
            pool.start(
                name,
                [sys.executable, os.path.join(directory, f"{name}.py"), cluster.bootstrap],
                *arguments,
                named=False,
            )
        probes = (
            Probe(os.path.join(pool.journals, "probe-1"), PROBE_PARTITIONS),
            Probe(os.path.join(pool.journals, "commits-2"), GROUPS),
        )
        for run in range(first, last + 1):
            for case in cases:
                durations = run_once(case, run, cluster, admin, probes)
                if ended := list(pool.poll()):
                    raise OSError(f"{ended} exited unexpectedly, see clients.log")
                with open(results, "a", encoding="utf-8") as out:
                    print(
                        system,
                        case,
                        run,
                        *(f"{value * 1000:.0f}" for value in durations),
                        f"{os.getloadavg()[0]:.1f}",
                        sep="\t",
                        file=out,
                    )
    except OSError as error:
        print(f"failover: {error}", file=sys.stderr)
        return 2
    finally:
        pool.close()
        cluster.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
