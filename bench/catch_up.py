"""Measures how fast a replica catches up, and what that costs the producers.

restart  Three brokers with default settings each have a limited volume, which needs root. Under
         a steady load, one stops for --down-seconds, and for Millrace also until the others have
         sealed past the end of its logs. The times count from the start of its new process.
distant  Partitions get a second replica, over a link with a round trip of 70 ms. Neither the
         disks nor the reassignment are throttled.
"""

import time
from contextlib import ExitStack, suppress

from harness import wait_until
from harness.metrics import metric
from services.mirror.link import Region

from .clients.round_robin import round_robin_producer
from .common import machine
from .common.options import comparison, option
from .common.run import log
from .common.tables import print_results
from .common.topics import Topics
from .common.volumes import GIB, MIB, VOLUME_OPTIONS, limited

OPTIONS = [
    *comparison(kafka_heap="1G"),
    option("--parts", ["restart", "distant"], "the parts to run"),
    option("--partitions", 2000, "the partitions of the part restart"),
    option("--record-bytes", 16384, "the size of each record"),
    option("--fill-gib", 1.0, "the records that are written first, so that sealing has begun"),
    ("--rate-mib", {"type": float, "help": "the load (default: a quarter of --volume-mib)"}),
    option("--down-seconds", 60.0, "the shortest time for which the follower is stopped"),
    option("--deadline-seconds", 600.0, "the longest wait for sealing, and for the replica"),
    option("--copy-partitions", 16, "the partitions of the part distant, at most 2,000"),
    option("--copy-gib", 2.0, "their total size"),
    *VOLUME_OPTIONS,
]
BROKERS = 3
BASELINE_S, WINDOW_S = 10, 10
# The sealed bytes also include the headers of records and batches.
MAX_RECORD_OVERHEAD_BYTES = 80
UNTHROTTLED_COPIES = {
    "millrace.reassignment.bytes.per.second": 10 * GIB,
    "millrace.catch.up.bytes.per.second": 10 * GIB,
    "millrace.balancer.enabled": "false",
}


class DistantBrokers(Region):
    """A cluster that replicates over the delayed link, while its clients connect directly."""

    one_way_delay_s = 0.035

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        if self.system.name == "kafka":
            for node in self.nodes.values():
                node.settings["inter.broker.listener.name"] = "REMOTE"
            return

        # Millrace replicates through the controller listener.
        voters = []
        for node in self.nodes.values():
            address = self._start_proxy(node.host, node.controller_port)
            node.settings["advertised.listeners"] += f",CONTROLLER://{address}"
            voters.append(f"{node.id}@{address}")
        for node in self.nodes.values():
            node.settings["controller.quorum.voters"] = ",".join(voters)


class Restart:
    """The steps of the part `restart`, during which the producer is sending."""

    def __init__(self, options, cluster, producer, acknowledged):
        self._options = options
        self._system = cluster.system.name
        self._admin = Topics(cluster).admin
        *self._leaders, self._follower = cluster.nodes.values()
        self._producer = producer
        self._acknowledged = acknowledged

    def measure_baseline(self):
        began = time.monotonic()
        time.sleep(BASELINE_S)
        self._print("before", self._producer_rates(began))

    def stop_follower(self):
        self._follower.stop()
        began = time.monotonic()
        # This exceeds the follower's logs by one record in each partition.
        record_bytes = self._options.record_bytes
        records = self._producer.acknowledged_bytes / record_bytes + self._options.partitions
        past_bytes = records * (record_bytes + MAX_RECORD_OVERHEAD_BYTES)

        def has_sealed_past():
            sealed = [metric(node, "millrace_sealed_bytes_total") for node in self._leaders]
            return min(sealed) > past_bytes

        time.sleep(self._options.down_seconds)
        deadline_s = self._options.deadline_seconds
        wait_until("the follower is in no ISR", lambda: self._count_in_sync() == 0, deadline_s, 1)
        if self._system == "millrace":
            wait_until("the leaders have sealed past the follower", has_sealed_past, deadline_s, 1)
        self._print("down", {"duration, s": time.monotonic() - began} | self._producer_rates(began))

    def start_follower(self, disk):
        before = disk.counters()
        began = time.monotonic()
        self._follower.start()
        self._print("return", {"serving after, s": time.monotonic() - began})

        def is_in_sync():
            return self._count_in_sync() == self._options.partitions

        try:
            wait_until("the follower is in sync", is_in_sync, self._options.deadline_seconds, 1)
            results = {"in sync after, s": time.monotonic() - began}
        except TimeoutError:
            results = {
                "NOT in sync after, s": time.monotonic() - began,
                "partitions in sync": self._count_in_sync() or 0,
            }

        device = disk.counters().since(before)
        results |= self._producer_rates(began) | {
            "follower's device, MiB written": device.written_bytes / MIB,
            "follower's device, writes": device.writes,
            "follower's device, flushes": device.flushes,
        }
        self._print("return", results | snapshot_transfers(self._follower))

    def _count_in_sync(self):
        """Returns the number of ISRs with the follower, or None if no broker responds."""
        with suppress(OSError):
            states = self._admin.partitions(self._producer.topics).values()
            return sum(self._follower.id in state.in_sync for state in states)

    def _producer_rates(self, began):
        ended = time.monotonic()
        worst = self._acknowledged.worst_mib_per_s(began, ended, WINDOW_S)
        return {
            "producer, mean MiB/s": self._acknowledged.mib_per_s(began, ended),
            f"producer, MiB/s in the worst {WINDOW_S} s": worst,
        }

    def _print(self, step, results):
        print_results(f"{self._system}, restart, {step}", results)


def snapshot_transfers(node):
    if node.system.name == "kafka":
        return {}
    return {"snapshot transfers, MiB": metric(node, "millrace_catch_up_received_bytes_total") / MIB}


def measure_restart(run, system):
    options = run.options
    if not (rate_mib := options.rate_mib or options.volume_mib / 4):
        raise SystemExit("--volume-mib 0 needs --rate-mib")

    with ExitStack() as cleanup:
        enter = cleanup.enter_context
        disks = [enter(run.disk(options.volume_gib, options.file_system)) for _ in range(BROKERS)]
        cluster = enter(run.cluster(system, BROKERS, serves_metrics=True, disks=disks))
        producer = enter(round_robin_producer(cluster, options.partitions, options.record_bytes))

        log("filling the topics without limits")
        producer.fill(options.fill_gib * GIB)
        Topics(cluster).restore_preferred_leaders(*producer.topics)
        for disk in disks:
            machine.wait_for_no_writes(disk.directory)

        enter(limited(disks, options.volume_mib * MIB, options.volume_iops))
        restart = Restart(options, cluster, producer, enter(producer.sending(rate_mib)))
        restart.measure_baseline()
        restart.stop_follower()
        restart.start_follower(disks[-1])


def measure_distant(run, system):
    options = run.options
    settings = {"min.insync.replicas": 1} | (UNTHROTTLED_COPIES if system == "millrace" else {})
    partitions = options.copy_partitions
    placement = {"replica_assignment": [[1]] * partitions}
    with (
        run.cluster(system, 2, settings, kind=DistantBrokers, serves_metrics=True) as cluster,
        round_robin_producer(cluster, partitions, options.record_bytes, **placement) as producer,
    ):
        producer.fill(options.copy_gib * GIB)
        machine.wait_until_idle(run.directory, [cluster.nodes[1].process.pid])
        admin = Topics(cluster).admin

        def is_copied():
            states = admin.partitions(producer.topics).values()
            return all(state.in_sync == [1, 2] for state in states)

        began = time.monotonic()
        if errors := admin.reassign({partition: [1, 2] for partition in producer.partitions}):
            raise OSError(f"the reassignment was rejected: {errors}")
        wait_until("the new replicas are in sync", is_copied, options.deadline_seconds, 0.2)
        elapsed_s = time.monotonic() - began

        rate = producer.acknowledged_bytes / MIB / elapsed_s
        results = {"in sync after, s": elapsed_s, "MiB/s": rate}
        print_results(f"{system}, distant", results | snapshot_transfers(cluster.nodes[2]))


def main(run):
    parts = {"restart": measure_restart, "distant": measure_distant}
    for part in run.options.parts:
        for system in run.options.systems:
            parts[part](run, system)
