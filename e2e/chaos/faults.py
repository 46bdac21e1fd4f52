"""The faults that the nemesis can inject. `inject` starts a fault and `heal` reverts it."""

import random
import time

# Range of each fault's duration. Most span Kafka's broker session timeout of 9 seconds.
DURATIONS_S = {
    "kill": (1, 15),
    "pause": (2, 20),
    "cut": (4, 25),
    "isolate": (4, 25),
    "deaf": (4, 25),
    "mute": (4, 25),
    "pair": (4, 25),
    "slow": (5, 20),
    "restart": (0, 2),
    "full-disk": (5, 15),
    "hang": (2, 20),
    "wipe": (0, 12),
    "majority": (1, 10),
    "last-copy": (12, 16),
    "transfer": (0, 2),
    "reassign": (0, 2),
    "drain": (0, 8),
}
# A reassignment that takes longer than this is canceled.
REASSIGNMENT_TIMEOUT_S = 40
MOVED_PARTITIONS = 4
# How long LastCopy keeps one replica from receiving writes.
REPLICA_LAG_S = 4
# How long each step of Drain may take, and the probability that a node is killed during a drain.
DRAIN_STEP_TIMEOUT_S, DRAIN_KILL_PROBABILITY = 60, 0.5


class Fault:
    # The relative frequency of the fault, and what it needs from the environment.
    weight, needs_partitions, needs_loop_devices, needs_traffic_control = 1.0, False, False, False
    # True if the nemesis chooses the target nodes, false if the fault chooses them itself.
    takes_targets = True
    # True if the fault needs Millrace's balancer, and more nodes than the replication factor.
    needs_drain = False

    def __init__(self, nemesis, targets):
        self.cluster, self.network, self.admin, self.nemesis, self.targets = (
            nemesis.cluster,
            nemesis.network,
            nemesis.admin,
            nemesis,
            targets,
        )
        # A separate generator, so that this fault's random draws do not affect later faults.
        self.random = random.Random(nemesis.random.getrandbits(64))

    def inject(self):
        raise NotImplementedError

    def heal(self):
        pass

    @property
    def others(self):
        return [node for node in self.cluster.nodes if node not in self.targets]


class Kill(Fault):
    """Kills the targets with SIGKILL and later restarts them."""

    name = "kill"
    weight = 3.0

    def inject(self):
        for node in self.targets:
            self.cluster.kill(node)

    def heal(self):
        for node in self.targets:
            self.cluster.start(node)


class Majority(Kill):
    name = "majority"
    weight = 0.0  # Selected with --majority.


class Pause(Fault):
    """Suspends the targets with SIGSTOP and later resumes them with SIGCONT."""

    name = "pause"
    weight = 2.0

    def inject(self):
        for node in self.targets:
            self.cluster.pause(node)

    def heal(self):
        for node in self.targets:
            self.cluster.resume(node)


class Cut(Fault):
    """Takes the targets' network links down, disconnecting them from brokers and clients."""

    name = "cut"
    weight, needs_partitions = 1.5, True

    def inject(self):
        for node in self.targets:
            self.network.unplug(node)

    def heal(self):
        for node in self.targets:
            self.network.plug(node)


class Isolate(Fault):
    """Partitions the targets from the other nodes. Clients can still reach the targets."""

    name = "isolate"
    weight, needs_partitions = 1.5, True

    def inject(self):
        for node in self.targets:
            for other in self.others:
                self.network.cut(node, other)
                self.network.cut(other, node)

    def heal(self):
        self.network.heal()


class Deaf(Isolate):
    """Drops packets from the other nodes to the targets, but not in the opposite direction."""

    name = "deaf"
    weight = 0.75

    def inject(self):
        for node in self.targets:
            for other in self.others:
                self.network.cut(other, node)


class Mute(Isolate):
    """Drops packets from the targets to the other nodes, but not in the opposite direction."""

    name = "mute"
    weight = 0.75

    def inject(self):
        for node in self.targets:
            for other in self.others:
                self.network.cut(node, other)


class Pair(Isolate):
    """Partitions two nodes from each other. All other nodes still reach both."""

    name = "pair"

    def inject(self):
        node, other = self.targets[0], self.random.choice(self.others)
        self.network.cut(node, other)
        self.network.cut(other, node)


class Slow(Fault):
    name = "slow"
    weight, needs_traffic_control = 1.0, True

    def inject(self):
        for node in self.targets:
            self.network.slow(node)

    def heal(self):
        for node in self.targets:
            self.network.remove_slowdown(node)


class Restart(Fault):
    """Shuts the targets down gracefully with SIGTERM and later restarts them."""

    name = "restart"
    weight = 1.5

    def inject(self):
        for node in self.targets:
            if not self.cluster.stop(node):
                self.nemesis.report_problem(
                    f"node {node} did not exit after SIGTERM and was killed"
                )

    def heal(self):
        for node in self.targets:
            self.cluster.start(node)


class FullDisk(Fault):
    name = "full-disk"
    weight, needs_loop_devices = 1.0, True

    def inject(self):
        for node in self.targets:
            self.cluster.fill(node)

    def heal(self):
        for node in self.targets:
            self.cluster.free(node)


class Hang(Fault):
    """Freezes the targets' file systems, so that writes and syncs block without an error."""

    name = "hang"
    weight, needs_loop_devices = 1.0, True

    def inject(self):
        for node in self.targets:
            if reason := self.cluster.freeze(node):
                self.nemesis.log(f"the disk of node {node} cannot be frozen: {reason}")

    def heal(self):
        for node in self.targets:
            self.cluster.thaw(node)


class Wipe(Fault):
    """Kills the targets and restarts them with the same node IDs and empty volumes."""

    name = "wipe"
    weight = 1.0

    def inject(self):
        for node in self.targets:
            self.cluster.kill(node)

    def heal(self):
        for node in self.targets:
            self.cluster.wipe(node)
            self.cluster.start(node)


class LastCopy(Fault):
    """Leaves the latest acknowledged records of a partition on a single replica, which is down.

    One of the three replicas is partitioned so that it lags. The other two are then killed, and one
    of them restarts with an empty volume. The empty and the lagging replica form a majority, but
    neither has the latest records. The replica that has them restarts when the fault heals.
    """

    name = "last-copy"
    # Selected with --only. Needs five nodes, so that three remain for the metadata quorum.
    weight, needs_partitions, takes_targets = 0.0, True, False

    def inject(self):
        _, replicas, _ = self.random.choice(sorted(self.admin.topics(self.nemesis.topics).items()))[
            1
        ]
        lagging, wiped, self.last = self.random.sample(replicas, 3)
        self.targets = [lagging, wiped, self.last]
        for other in self.cluster.nodes:
            if other != lagging:
                self.network.cut(lagging, other)
                self.network.cut(other, lagging)
        self.nemesis.wait(REPLICA_LAG_S)
        self.nemesis.log(
            f"node {lagging} lags, {wiped} loses its volume, and {self.last} has the last copy"
        )
        for node in (wiped, self.last):
            self.cluster.kill(node)
        self.network.heal()
        self.cluster.wipe(wiped)
        self.cluster.start(wiped)

    def heal(self):
        self.network.heal()
        if self.targets:
            self.cluster.start(self.last)


class Transfer(Fault):
    """Changes the preferred leader of some partitions and elects it. No node fails."""

    name = "transfer"
    weight, takes_targets = 1.0, False

    def inject(self):
        state = self.admin.topics(self.nemesis.topics)
        # A partition that the balancer is moving lists both its old and its new replicas.
        # Reassigning it to that list would raise its replication factor.
        settled = sorted(p for p in state if len(state[p][1]) <= self.nemesis.replication)
        moves = {}
        for partition in self.random.sample(settled, min(MOVED_PARTITIONS, len(settled))):
            _, replicas, _ = state[partition]
            rotation = self.random.randrange(1, len(replicas)) if len(replicas) > 1 else 0
            moves[partition] = replicas[rotation:] + replicas[:rotation]
        if self.nemesis.accepted("a reassignment", self.admin.reassign(moves)):
            self.nemesis.accepted("an election", self.admin.elect_preferred())


class Reassign(Fault):
    """Moves replicas to other nodes. Without spare nodes, removes a replica and adds it back."""

    name = "reassign"
    weight, takes_targets = 1.0, False

    def inject(self):
        self.chosen, self.factor = [], self.nemesis.replication
        state = self.admin.topics(self.nemesis.topics)
        chosen = self.random.sample(sorted(state), min(MOVED_PARTITIONS, len(state)))
        self.chosen, nodes = chosen, sorted(self.cluster.nodes)
        self.move(
            {
                partition: self.random.sample(nodes, self.factor - (len(nodes) == self.factor))
                for partition in chosen
            }
        )

    def move(self, moves):
        if not self.nemesis.accepted("a reassignment", self.admin.reassign(moves)):
            return
        # Only adding or removing replicas does not pin a topic, so the balancer may move the
        # partition again before the next poll.
        compared = len if len(self.cluster.nodes) == self.factor else sorted
        deadline = time.monotonic() + REASSIGNMENT_TIMEOUT_S
        while time.monotonic() < deadline:
            state = self.nemesis.try_admin_call(lambda: self.admin.topics(self.nemesis.topics))
            if state and all(
                compared(state[partition][1]) == compared(replicas)
                for partition, replicas in moves.items()
            ):
                return
            time.sleep(0.5)
        self.nemesis.log(
            f"a reassignment did not finish within {REASSIGNMENT_TIMEOUT_S} s; canceling it"
        )
        self.nemesis.accepted("canceling a reassignment", self.admin.reassign(dict.fromkeys(moves)))

    def heal(self):
        nodes = sorted(self.cluster.nodes)
        if self.chosen and len(nodes) == self.factor:
            self.move(
                {partition: self.random.sample(nodes, self.factor) for partition in self.chosen}
            )


class Drain(Fault):
    """Drains the targets and later uncordons them, so that the balancer moves replicas back.

    A short fault cancels the drain midway. Half of the time, a node is also killed and restarted.
    """

    name = "drain"
    weight, needs_drain = 2.0, True

    def __init__(self, nemesis, targets):
        super().__init__(nemesis, targets[: len(nemesis.cluster.nodes) - nemesis.replication])
        self.brokers = ",".join(map(str, self.targets))

    def inject(self):
        self.balancer("drain", "--brokers", self.brokers, "--no-wait")
        if self.random.random() < DRAIN_KILL_PROBABILITY:
            self.nemesis.wait(self.random.random())
            node = self.random.choice([self.targets[0], self.random.choice(self.others)])
            if self.cluster.nodes[node].running():
                self.nemesis.log(f"killing node {node} during the drain")
                self.cluster.kill(node)
                self.nemesis.wait(self.random.random())
                self.cluster.start(node)

    def heal(self):
        self.balancer("uncordon", "--brokers", self.brokers)
        # Transfer and Reassign pin the topics that they change.
        for topic in self.nemesis.topics:
            self.balancer("unpin", "--topic", topic)
        self.require(f"nodes {self.brokers} have replicas again", self.targets_have_replicas)

    def targets_have_replicas(self):
        state = self.admin.topics(self.nemesis.topics)
        return {node for _, _, in_sync in state.values() for node in in_sync} >= set(self.targets)

    def balancer(self, *arguments):
        self.require(
            f"millrace-balancer {' '.join(arguments)} succeeds",
            lambda: self.admin.tool("millrace-balancer", *arguments),
        )

    def require(self, description, attempt):
        """Repeats `attempt` until its result is truthy. A timeout fails the test."""
        deadline = time.monotonic() + DRAIN_STEP_TIMEOUT_S
        while not self.nemesis.try_admin_call(attempt):
            if time.monotonic() > deadline:
                self.nemesis.report_problem(
                    f"timed out after {DRAIN_STEP_TIMEOUT_S} s waiting until {description}"
                )
                return
            self.nemesis.wait(0.5)


FAULTS = {
    fault.name: fault
    for fault in (
        Kill,
        Pause,
        Cut,
        Isolate,
        Deaf,
        Mute,
        Pair,
        Slow,
        Restart,
        FullDisk,
        Hang,
        Wipe,
        LastCopy,
        Transfer,
        Reassign,
        Drain,
        Majority,
    )
}
