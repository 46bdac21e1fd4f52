"""Injects and heals faults, one at a time, in an order that the seed determines.

After each fault, the nemesis waits until all replicas are in sync. Acknowledged records must
survive the failure of a minority of the nodes, but only if the others have fully recovered.
"""

import subprocess
import time
from collections import Counter
from contextlib import suppress
from random import Random

from harness import wait_until
from harness.wire_admin import WireAdmin
from harness.wire_client import WireClient

from .clients.journal import now
from .cluster import REPLICATION_FACTOR
from .faults import FAULTS, transfer_leaders

# This covers Kafka's session timeout and the start of a JVM on a busy machine.
RECOVERY_TIMEOUT_S = 180
# A node that is still out of sync this long after a full disk is restarted, because Kafka takes the
# log directory offline until then.
RESTART_AFTER_FULL_DISK_S = 20
BETWEEN_FAULTS_S = (1, 5)
# The limit for a short fault. It is enough for Millrace to detect a failure and to elect leaders.
SHORT_FAULT_S = 4
# The probability that a fault targets the active controller, a coordinator or a partition leader.
KEY_NODE_PROBABILITY = 0.6
# The probability that leaders are transferred during another fault.
TRANSFER_PROBABILITY = 0.2
POLL_INTERVAL_S = 0.2
# No client uses this topic, so only the brokers' own events wake its replicas.
IDLE_TOPIC, IDLE_PARTITIONS = "idle", 6
# A replaced leader must stop answering in this time, which allows for a busy machine.
STEP_DOWN_TIMEOUT_S = 15
# A node that takes longer to respond is taken to be paused or cut off from the clients.
RESPONSE_TIMEOUT_S = 0.5


class Nemesis:
    def __init__(self, scenario, cluster, workload, journal):
        self.cluster, self.network, self.admin = cluster, cluster.network, WireAdmin(cluster)
        self.topics = [*workload.topics, *workload.INTERNAL_TOPICS]
        self._checked_topics = [*self.topics, IDLE_TOPIC]
        # Descriptions of the nodes that exited, ignored SIGTERM, kept leading or did not recover.
        self.problems = []
        self._scenario, self._workload, self._journal = scenario, workload, journal
        self._random = Random(scenario.seed)

    def schedule(self):
        """Yields the names of the faults to inject."""
        scenario = self._scenario
        deadline = time.monotonic() + scenario.seconds
        yield from self._random.sample(scenario.faults, len(scenario.faults))
        weights = {name: fault.weight for name, fault in FAULTS.items()}
        if self.cluster.system.name != "millrace" or scenario.nodes <= REPLICATION_FACTOR:
            del weights["drain"]
        weights |= scenario.weights
        while time.monotonic() < deadline:
            yield from self._random.choices(list(weights), list(weights.values()))

    def run_fault(self, name):
        """Injects a fault and heals it. Raises TimeoutError if the cluster does not recover."""
        # The draws that depend on the cluster's responses must not affect later faults.
        fault, random = FAULTS[name], Random(self._random.getrandbits(64))
        duration_s, rest_s = random.uniform(*fault.duration_s), random.uniform(*BETWEEN_FAULTS_S)
        if not self._scenario.seconds:
            duration_s = max(min(duration_s, SHORT_FAULT_S), min(fault.duration_s))
            rest_s = min(BETWEEN_FAULTS_S)
        transfers_leaders = fault.has_targets and random.random() < TRANSFER_PROBABILITY
        targets = self._choose_targets(name, random) if fault.has_targets else []
        target_ids = ",".join(str(node.id) for node in targets) or "-"
        partitions = list(self.partitions(self._checked_topics))

        self.log(f"{name} {target_ids} for {duration_s:.0f} s")
        self._journal.write("n", name, "begin", now(), target_ids)
        with fault.inject(self, targets, random):
            heal_at = time.monotonic() + duration_s
            if transfers_leaders:
                self.sleep(duration_s / 3)
                self.log("transferring leaders during the fault")
                transfer_leaders(self, random)
            self.sleep(heal_at - time.monotonic())
            # In Apache Kafka, a leader that is cut off from the controller does not step down.
            if self.cluster.system.name == "millrace":
                self._check_single_leaders(name, partitions)
        self._journal.write("n", name, "end", now())
        self.await_recovery(had_full_disk=targets if name == "full-disk" else ())
        self._journal.write("n", name, "healed", now())
        self.sleep(rest_s)

    def await_recovery(self, had_full_disk=()):
        def is_recovered():
            for node in self.cluster.nodes.values():
                if node.process.poll() is not None:
                    if node not in had_full_disk:
                        self._check_running(node)
                    node.start(wait=False)
            return not self.sync_problem()

        description = "all replicas are in sync"
        if had_full_disk:
            try:
                self.wait_until(description, is_recovered, RESTART_AFTER_FULL_DISK_S)
            except TimeoutError:
                for node in had_full_disk:
                    self.log(f"restarting node {node.id}, which is not in sync after a full disk")
                    self.stop(node)
        self.wait_until(description, is_recovered, RECOVERY_TIMEOUT_S)

    def sync_problem(self):
        return self.admin.sync_problem(self._checked_topics)

    def log(self, text):
        print(time.strftime("%T"), text, flush=True)

    def wait_until(self, description, condition, timeout_s=60):
        """Waits while the workload goes on starting and stopping its clients."""

        def poll():
            self._workload.poll()
            return condition()

        return wait_until(description, poll, timeout_s, POLL_INTERVAL_S)

    def sleep(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self._workload.poll()
            time.sleep(POLL_INTERVAL_S)

    def others(self, targets):
        return [node for node in self.cluster.nodes.values() if node not in targets]

    def kill(self, node):
        self._check_running(node)
        node.kill()

    def stop(self, node):
        self._check_running(node)
        try:
            node.stop()
        except subprocess.TimeoutExpired:
            self.problems.append(f"node {node.id} did not exit after SIGTERM")
            node.kill()

    def partitions(self, topics=None):
        def describe():
            with suppress(OSError):
                return self.admin.partitions(topics or self.topics)

        return self.wait_until("a broker describes the topics", describe)

    def try_request(self, request, *arguments):
        """Returns whether an admin request succeeded. Errors are normal during a fault."""
        try:
            errors = request(*arguments)
        except OSError as error:
            errors = [error]
        if errors:
            self.log(f"{request.__name__} had {len(errors)} errors, such as {errors[0]}")
        return not errors

    def _check_single_leaders(self, fault_name, partitions):
        """Reports the partitions for which several nodes keep answering as the leader."""
        client = WireClient(self.cluster.bootstrap, RESPONSE_TIMEOUT_S)

        def have_single_leaders():
            nonlocal partitions
            leaders = Counter()
            for node in self.cluster.nodes.values():
                with suppress(OSError):
                    leaders.update(client.led_partitions(node.address, partitions))
            partitions = [partition for partition, count in leaders.items() if count > 1]
            return not partitions

        try:
            self.wait_until("former leaders step down", have_single_leaders, STEP_DOWN_TIMEOUT_S)
        except TimeoutError:
            self.problems.append(f"several nodes kept leading {partitions} during {fault_name}")

    def _check_running(self, node):
        if (code := node.process.poll()) is not None:
            self.problems.append(f"node {node.id} exited with {code}:\n{node.log_tail(5)}")

    def _choose_targets(self, name, random):
        nodes = random.sample(list(self.cluster.nodes.values()), len(self.cluster.nodes))
        if name == "majority":
            count = len(nodes) // 2 + 1
        elif name == "wipe":
            # A minority of the nodes can hold a majority of a partition's replicas. Wiping all of
            # those could legitimately lose records.
            count = (REPLICATION_FACTOR - 1) // 2
        else:
            count = random.randint(1, (len(nodes) - 1) // 2)
        lookups = (
            self.admin.active_controller,
            lambda: self.admin.coordinator(next(iter(self._workload.GROUPS))),
            lambda: self.partitions()[self.topics[0], 0].leader,
        )
        if random.random() < KEY_NODE_PROBABILITY:
            with suppress(OSError):
                key_node_id = random.choice(lookups)()
                nodes.sort(key=lambda node: node.id != key_node_id)
        return nodes[: self._scenario.targets or count]
