"""Injects and heals faults in an order that the seed determines.

After each fault, the nemesis waits until all replicas are in sync. Acknowledged records must
survive the failure of a minority of the nodes, but only if the others have fully recovered.
"""

import random
import time

from admin import AdminError
from faults import DURATIONS_S, FAULTS, Majority, Transfer, Wipe

# Time for all replicas to be in sync after a fault. It covers Kafka's session timeout and the start
# of a JVM on a busy machine.
RECOVERY_TIMEOUT_S = 180
# A node that is still out of sync this long after a full disk is restarted, because Kafka takes the
# log directory offline until then.
RESTART_AFTER_FULL_DISK_S = 20
BETWEEN_FAULTS_S = (1, 5)
# The probabilities that a fault targets a leader or coordinator, and that leaders are transferred
# during a fault.
KEY_NODE_PROBABILITY, TRANSFER_PROBABILITY = 0.6, 0.2


class Nemesis:
    def __init__(
        self,
        cluster,
        admin,
        topics,
        replication,
        groups,
        journal,
        seed,
        weights,
        majority,
        target_count=None,
    ):
        self.cluster, self.network, self.admin, self.topics, self.replication = (
            cluster,
            cluster.network,
            admin,
            topics,
            replication,
        )
        self.groups, self.journal, self.random, self.majority, self.target_count = (
            groups,
            journal,
            random.Random(seed),
            majority,
            target_count,
        )
        self.weights = {
            name: weights.get(name, fault.weight)
            for name, fault in FAULTS.items()
            if self.is_supported(fault)
        }
        self.problems = []

    def is_supported(self, fault):
        can_drain = self.cluster.system.has_balancer and len(self.cluster.nodes) > self.replication
        return (
            (self.network.can_partition or not fault.needs_partitions)
            and (self.cluster.disks or not fault.needs_loop_devices)
            and (self.network.can_slow() or not fault.needs_traffic_control)
            and (can_drain or not fault.needs_drain)
        )

    def log(self, text):
        print("#", time.strftime("%H:%M:%S"), text, flush=True)

    def report_problem(self, description):
        """Records a misbehavior of the cluster, which fails the test."""
        self.log(description)
        self.problems.append(description)

    def accepted(self, description, errors):
        """Returns whether a request succeeded, and logs its errors otherwise.

        Errors are expected during faults and do not fail the test. An unsupported request shows up
        in the log as an error on every attempt.
        """
        if errors:
            self.log(
                f"{description} was rejected: {errors[0]}"
                + (f", and {len(errors) - 1} more" if len(errors) > 1 else "")
            )
        return not errors

    def try_admin_call(self, call):
        try:
            return call()
        except AdminError as error:
            self.log(f"an admin request failed: {error}")
            return None

    def write(self, *fields):
        self.journal.write("n", *fields)
        self.journal.flush()

    def run(self, seconds, on_tick):
        """Injects faults for `seconds`, calling `on_tick` regularly. Returns their count."""
        self.on_tick, until = on_tick, time.monotonic() + seconds
        count = 0
        while time.monotonic() < until:
            self.run_one_fault()
            count += 1
            self.wait(self.random.uniform(*BETWEEN_FAULTS_S))
        return count

    def run_without_faults(self, seconds, on_tick):
        self.on_tick = on_tick
        self.wait(seconds)
        return 0

    def wait(self, seconds):
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            self.on_tick()
            time.sleep(min(0.2, max(0.0, until - time.monotonic())))

    def run_one_fault(self):
        # The random draws do not depend on the cluster's responses, so a seed always produces the
        # same sequence of faults.
        if self.random.random() < self.majority:
            kind, size = Majority, len(self.cluster.nodes) // 2 + 1
        else:
            kind = FAULTS[self.random.choices(list(self.weights), list(self.weights.values()))[0]]
            size = self.random.randint(1, max(1, (len(self.cluster.nodes) - 1) // 2))
        if kind is Wipe:
            # A minority of the nodes can hold a majority of a partition's replicas. Wiping all of
            # those could legitimately lose records.
            size = min(size, max(1, (self.replication - 1) // 2))
        if self.target_count:
            size = min(self.target_count, len(self.cluster.nodes))
        duration, target_draw, transfer_draw = (
            self.random.uniform(*DURATIONS_S[kind.name]),
            self.random.random(),
            self.random.random(),
        )
        order = self.random.sample(sorted(self.cluster.nodes), len(self.cluster.nodes))
        target = self.pick_key_node(target_draw) or order[0]
        targets = [target, *(node for node in order if node != target)][:size]
        fault = kind(self, targets if kind.takes_targets else [])
        target_list = ",".join(map(str, sorted(fault.targets))) or "-"
        self.log(f"{kind.name} {target_list} for {duration:.0f} s")
        self.write(kind.name, "begin", f"{time.monotonic():.6f}", target_list)
        started = time.monotonic()
        try:
            self.try_admin_call(fault.inject)
            if kind.takes_targets and transfer_draw < TRANSFER_PROBABILITY:
                self.wait(duration / 3)
                self.log("transferring leaders during the fault")
                self.try_admin_call(Transfer(self, []).inject)
            self.wait(duration - (time.monotonic() - started))
        finally:
            self.check_unexpected_exits(fault)
            fault.heal()
        self.write(kind.name, "end", f"{time.monotonic():.6f}")
        self.recover(fault)
        self.write(kind.name, "healed", f"{time.monotonic():.6f}")

    def pick_key_node(self, draw):
        """Returns the active controller, a group coordinator or a partition leader.

        Returns None if the draw calls for a random node, or if the lookup fails.
        """
        if draw >= KEY_NODE_PROBABILITY:
            return None
        choice = int(draw / KEY_NODE_PROBABILITY * 3)
        try:
            if choice == 0:
                return self.admin.metadata_leader()
            if choice == 1:
                return self.admin.coordinator(self.groups[0])
            leader, _, _ = next(iter(self.admin.topics(self.topics[:1]).values()))
            return leader if leader in self.cluster.nodes else None
        except AdminError:
            return None

    def check_unexpected_exits(self, fault):
        for number, node in self.cluster.nodes.items():
            if node.process.poll() is not None and not (
                number in fault.targets
                and fault.name in ("kill", "majority", "restart", "wipe", "last-copy")
            ):
                if fault.name == "full-disk" and number in fault.targets:
                    self.log(
                        f"node {number} exited with {node.process.returncode} while its disk was "
                        "full"
                    )
                else:
                    self.report_problem(
                        f"node {number} exited unexpectedly with {node.process.returncode} during "
                        f"{fault.name} {fault.targets}"
                    )

    def recover(self, fault):
        started, restarted = time.monotonic(), False
        while True:
            for number, node in self.cluster.nodes.items():
                if not node.running():
                    if fault.name != "full-disk":
                        self.report_problem(
                            f"node {number} exited unexpectedly with {node.process.returncode} "
                            f"after {fault.name} {fault.targets}"
                        )
                    self.cluster.start(number)
            self.on_tick()
            problem = self.admin.sync_problem(self.topics)
            elapsed = time.monotonic() - started
            if not problem:
                self.log(f"in sync again after {elapsed:.1f} s")
                return
            if fault.name == "full-disk" and elapsed > RESTART_AFTER_FULL_DISK_S and not restarted:
                restarted = True
                self.log("still not in sync after freeing disk space; restarting the node")
                for number in fault.targets:
                    self.cluster.stop(number)
                    self.cluster.start(number)
            if elapsed > RECOVERY_TIMEOUT_S:
                self.report_problem(
                    f"not in sync within {RECOVERY_TIMEOUT_S} s of the end of {fault.name} "
                    f"{fault.targets}: {problem}"
                )
                return
            time.sleep(0.3)
