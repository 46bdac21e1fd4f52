"""The faults that the nemesis can inject.

A fault is a generator that takes the nemesis, the target nodes and a random number generator. It
injects the fault, yields for the fault's duration, and then heals it.
"""

import itertools
import signal
from collections.abc import Callable
from contextlib import contextmanager
from typing import NamedTuple

from harness.admin import BALANCER, Admin
from harness.tools import run

from . import expected_warnings as warnings
from .cluster import REPLICATION_FACTOR

# A reassignment that takes longer than this is canceled.
REASSIGNMENT_TIMEOUT_S = 40
MOVED_PARTITIONS = 4
# How long `last_copy` keeps one replica from receiving writes.
REPLICA_LAG_S = 4
# How long a broker is silent until the others count it as down, with a margin.
DETECTION_S = 3
PEER_TIMEOUT = "no ping was answered for"


class Fault(NamedTuple):
    inject: Callable
    # The relative frequency. A fault of weight 0 is injected only on request.
    weight: float
    # The range of the duration. Most span Kafka's broker session timeout of 9 seconds.
    duration_s: tuple[int, int]
    warnings: tuple[str, ...] = warnings.NODE_FAILED
    # A message in Millrace's log that proves that the fault had an effect.
    symptom: str | None = None
    # False if the fault ignores the targets, because it chooses partitions instead.
    has_targets: bool = True


FAULTS = {}


def fault(**properties):
    def register(generator):
        inject = contextmanager(generator)
        FAULTS[generator.__name__.replace("_", "-")] = Fault(inject, **properties)
        return inject

    return register


@fault(weight=3, duration_s=(1, 15))
def kill(nemesis, targets, _random):
    for node in targets:
        nemesis.kill(node)
    yield
    for node in targets:
        node.start(wait=False)


# The nemesis chooses more than half of the nodes as the targets of this fault.
FAULTS["majority"] = FAULTS["kill"]._replace(weight=0, duration_s=(1, 10))


@fault(weight=1.5, duration_s=(0, 2))
def restart(nemesis, targets, _random):
    for node in targets:
        nemesis.stop(node)
    yield
    for node in targets:
        node.start(wait=False)


# A pause during a write looks like a stalled disk.
@fault(weight=2, duration_s=(2, 20), warnings=warnings.DISK_STALLED)
def pause(_nemesis, targets, _random):
    for node in targets:
        node.process.send_signal(signal.SIGSTOP)
    yield
    for node in targets:
        node.process.send_signal(signal.SIGCONT)


@fault(weight=1.5, duration_s=(4, 25), symptom=PEER_TIMEOUT)
def cut(nemesis, targets, _random):
    """Takes the targets' links down, which disconnects them from brokers and clients."""
    for node in targets:
        nemesis.network.unplug(node.id)
    yield
    for node in targets:
        nemesis.network.plug(node.id)


@fault(weight=1.5, duration_s=(4, 25), symptom=PEER_TIMEOUT)
def isolate(nemesis, targets, random):
    """Partitions the targets from the other nodes. Clients can still reach the targets."""
    with deaf(nemesis, targets, random), mute(nemesis, targets, random):
        yield


@fault(weight=0.75, duration_s=(4, 25), symptom=PEER_TIMEOUT)
def deaf(nemesis, targets, _random):
    """Drops packets from the other nodes to the targets, but not in the opposite direction."""
    yield from _drop_packets(nemesis, itertools.product(nemesis.others(targets), targets))


@fault(weight=0.75, duration_s=(4, 25), symptom=PEER_TIMEOUT)
def mute(nemesis, targets, _random):
    """Drops packets from the targets to the other nodes, but not in the opposite direction."""
    yield from _drop_packets(nemesis, itertools.product(targets, nemesis.others(targets)))


@fault(weight=1.5, duration_s=(4, 25), symptom=PEER_TIMEOUT)
def pair(nemesis, targets, random):
    """Partitions two nodes from each other. All other nodes still reach both."""
    nodes = targets[0], random.choice(nemesis.others(targets))
    yield from _drop_packets(nemesis, itertools.permutations(nodes))


@fault(weight=1, duration_s=(1, 15), warnings=warnings.DISK_STALLED, symptom=PEER_TIMEOUT)
def pair_pause(nemesis, targets, random):
    """Like `pair`, and pauses one of the two, so that it loses leaderships to the other."""
    with pair(nemesis, targets, random):
        nemesis.sleep(DETECTION_S)
        with targets[0].hanging():
            nemesis.sleep(DETECTION_S)
        yield


# These faults outlast the 30 seconds for which a live broker excuses the silence of its replicas.
LONG_FAULTS = {
    f"long-{name}": FAULTS[name]._replace(weight=0.25, duration_s=(35, 45))
    for name in ("pair-pause", "mute")
}
FAULTS |= LONG_FAULTS


@fault(weight=1, duration_s=(5, 20))
def slow(nemesis, targets, _random):
    for node in targets:
        nemesis.network.slow(node.id)
    yield
    for node in targets:
        nemesis.network.remove_slowdown(node.id)


@fault(weight=1, duration_s=(5, 15), warnings=warnings.DISK_FULL, symptom="disk is nearly full")
def full_disk(nemesis, targets, _random):
    for node in targets:
        nemesis.cluster.disks[node.id].fill()
    yield
    for node in targets:
        nemesis.cluster.disks[node.id].free()


@fault(weight=1, duration_s=(2, 20), warnings=warnings.DISK_STALLED, symptom="directory stalled")
def hang(nemesis, targets, _random):
    """Freezes the targets' file systems, so that writes and syncs block without an error."""
    for node in targets:
        nemesis.cluster.disks[node.id].freeze()
    yield
    for node in targets:
        nemesis.cluster.disks[node.id].thaw()


@fault(weight=1, duration_s=(0, 12), warnings=warnings.DISK_WIPED, symptom="replicas were lost")
def wipe(nemesis, targets, random):
    """Kills the targets, and restarts them with empty disks."""
    with kill(nemesis, targets, random):
        yield
        for node in targets:
            nemesis.cluster.wipe(node)


@fault(weight=0, duration_s=(12, 16), warnings=warnings.DISK_WIPED, has_targets=False)
def last_copy(nemesis, _targets, random):
    """Leaves the latest acknowledged records of a partition on a single replica, which is down.

    One of the three replicas is partitioned so that it lags. The other two are then killed, and one
    of them restarts with an empty disk. The empty and the lagging replica form a majority, but
    neither has the latest records. The metadata quorum survives this only with five nodes.
    """
    _, state = random.choice(sorted(nemesis.partitions().items()))
    lagging, wiped, last = (nemesis.cluster.nodes[n] for n in random.sample(state.replicas, 3))
    nemesis.log(f"node {lagging.id} lags, {wiped.id} is wiped, and {last.id} has the last copy")
    with isolate(nemesis, [lagging], random):
        nemesis.sleep(REPLICA_LAG_S)
        nemesis.kill(wiped)
        nemesis.kill(last)
    nemesis.cluster.wipe(wiped)
    wiped.start(wait=False)
    yield
    last.start(wait=False)


@fault(weight=1, duration_s=(0, 2), warnings=warnings.REPLICAS_MOVED, has_targets=False)
def transfer(nemesis, _targets, random):
    transfer_leaders(nemesis, random)
    yield


@fault(weight=1, duration_s=(0, 2), warnings=warnings.REPLICAS_MOVED, has_targets=False)
def reassign(nemesis, _targets, random):
    """Moves replicas to other nodes. Without spare nodes, removes a replica and adds it back."""
    chosen = random.sample(sorted(nemesis.partitions()), MOVED_PARTITIONS)
    nodes = list(nemesis.cluster.nodes)
    has_spare_nodes = len(nodes) > REPLICATION_FACTOR
    # Only adding or removing replicas does not pin a topic, so the balancer may move the partition
    # again before the next poll.
    compared = sorted if has_spare_nodes else len

    def move(replica_count):
        moves = {partition: random.sample(nodes, replica_count) for partition in chosen}

        def is_finished():
            states = nemesis.partitions()
            return all(compared(states[key].replicas) == compared(moves[key]) for key in moves)

        if nemesis.try_request(nemesis.admin.reassign, moves):
            try:
                nemesis.wait_until("the reassignment ends", is_finished, REASSIGNMENT_TIMEOUT_S)
            except TimeoutError as error:
                nemesis.log(f"{error}; canceling it")
                nemesis.try_request(nemesis.admin.reassign, dict.fromkeys(moves))

    move(REPLICATION_FACTOR if has_spare_nodes else REPLICATION_FACTOR - 1)
    yield
    if not has_spare_nodes:
        move(REPLICATION_FACTOR)


@fault(weight=2, duration_s=(0, 8), warnings=(*warnings.NODE_FAILED, *warnings.REPLICAS_MOVED))
def drain(nemesis, targets, random):
    """Drains the targets and later uncordons them, so that the balancer moves replicas back.

    A short fault cancels the drain midway. Half of the time, a node is also killed and restarted.
    """
    drained = {node.id for node in targets[: len(nemesis.cluster.nodes) - REPLICATION_FACTOR]}
    assert drained, f"a drain requires more than {REPLICATION_FACTOR} nodes"
    brokers = ",".join(map(str, drained))

    def balancer(*arguments):
        command = Admin(nemesis.cluster).command(BALANCER, *arguments)
        description = f"`{BALANCER} {' '.join(arguments)}` succeeds"
        nemesis.wait_until(description, lambda: run(command, check=False).returncode == 0)

    def have_replicas():
        return drained <= {n for state in nemesis.partitions().values() for n in state.in_sync}

    balancer("drain", "--brokers", brokers, "--no-wait")
    if random.random() < 0.5:
        nemesis.sleep(random.random())
        node = random.choice([targets[0], random.choice(nemesis.others(targets))])
        nemesis.log(f"killing node {node.id} during the drain")
        with kill(nemesis, [node], random):
            nemesis.sleep(random.random())
    yield
    balancer("uncordon", "--brokers", brokers)
    # `transfer` and `reassign` pin the topics that they change.
    for topic in nemesis.topics:
        balancer("unpin", "--topic", topic)
    nemesis.wait_until(f"the nodes {brokers} have replicas again", have_replicas)


@fault(weight=0, duration_s=(3, 40))
def store_hang(nemesis, targets, random):
    """Suspends the store for tiered storage, and kills the targets while their uploads hang."""
    with nemesis.cluster.store.hanging():
        nemesis.sleep(1)
        with kill(nemesis, targets, random):
            yield


@fault(weight=0, duration_s=(3, 20), has_targets=False, symptom="the bucket is not usable")
def store_down(nemesis, _targets, _random):
    """Kills the store for tiered storage, and starts it again."""
    nemesis.cluster.store.kill()
    yield
    nemesis.cluster.store.start()


def transfer_leaders(nemesis, random):
    """Changes the preferred leader of some partitions, and elects it."""

    def rotate_replicas():
        states = nemesis.admin.partitions(nemesis.topics)
        # A partition that the balancer is moving lists both its old and its new replicas.
        # Reassigning it to that list would raise its replication factor.
        settled = sorted(key for key in states if len(states[key].replicas) <= REPLICATION_FACTOR)
        moves = {}
        for partition in random.sample(settled, min(MOVED_PARTITIONS, len(settled))):
            replicas = states[partition].replicas
            rotation = random.randrange(1, len(replicas))
            moves[partition] = replicas[rotation:] + replicas[:rotation]
        return nemesis.admin.reassign(moves)

    if nemesis.try_request(rotate_replicas):
        nemesis.try_request(nemesis.admin.elect_preferred)


def _drop_packets(nemesis, paths):
    for sender, receiver in paths:
        nemesis.network.cut(sender.id, receiver.id)
    yield
    nemesis.network.heal()
