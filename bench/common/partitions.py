"""The steps that the benchmarks `scale` and `many_brokers` run on all partitions of a cluster.

A step, such as the recovery from a failure, must end before a deadline. Its clients are processes
of clients/every_partition.py, so the deadline holds even if librdkafka hangs.
"""

import itertools
import json
import resource
import sys
import time
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress

from confluent_kafka.admin import AdminClient, NewTopic
from harness import wait_until
from harness.metrics import metric
from harness.program import Program

from ..clients.every_partition import topic_names
from .machine import wait_at_most
from .options import option
from .run import all_nodes, log
from .tables import print_result

STEP_OPTIONS = [
    option("--deadline-seconds", 600.0, "the benchmark fails if a step takes longer"),
    option("--settle-seconds", 20.0, "the pause without elections in which raft groups quiesce"),
    option("--seconds", 60.0, "the duration of each idle measurement"),
]
REPLICAS = 3
# Kafka rejects a request that writes over 10,000 metadata records, including those of the topics.
MAX_PARTITIONS_PER_REQUEST = 4000
POLL_INTERVAL_S, PROGRESS_INTERVAL_S = 0.1, 10
MAX_SETTLE_PAUSES = 10
# The state of a partition once a task of the client is done with it.
OUTCOMES = {"write": "written", "in-sync": "in sync", "read": "read"}


class StepFailed(SystemExit):
    """Ends the benchmark with a message instead of a traceback."""


class PartitionClient(Program):
    """A process of clients/every_partition.py, and the number of partitions that it has done."""

    def __init__(self, task, arguments, path):
        module = "bench.clients.every_partition"
        super().__init__([sys.executable, "-m", module, task, *map(str, arguments)], path)
        self.task, self.done, self._position = task, 0, 0

    def update(self):
        if self.process.poll():
            raise StepFailed(f"the {self.task} client failed:\n{self.log_path.read_text()[-2000:]}")
        with self.output_path.open("rb") as file:
            file.seek(self._position)
            self.done += file.read().count(b"\n")
            self._position = file.tell()

    def records(self):
        """Yields `TOPIC PARTITION OFFSET=VALUE` for each record that was written or read."""
        for line in self.output_path.read_text().splitlines():
            topic, number, *records = line.split()
            yield from (f"{topic} {number} {record}" for record in records)


class Partitions:
    """Topics with three replicas, and the records that their partitions have acknowledged."""

    def __init__(self, cluster, options, topics, partitions_per_topic):
        self._cluster, self._options = cluster, options
        self._topics, self._partitions_per_topic = topics, partitions_per_topic
        self.total = topics * partitions_per_topic
        self._writers, self._client_numbers = [], itertools.count(1)
        # The latest election count of each process, because a restart resets the metric.
        self._elections = {}
        # Clients do not bootstrap from these nodes, and their metrics are not read.
        self.suspended = []
        self._step, self._started = None, None

    def start_clock(self, name):
        """Begins a step. The methods below count their times and their deadline from here."""
        log(name)
        self._step, self._started = name, time.monotonic()

    @contextmanager
    def step(self, name):
        """Starts the clock, and prints the log lines and the elections of the block."""
        positions = {node: node.log_path.stat().st_size for node in all_nodes(self._cluster)}
        elections = self.count_elections()
        self.start_clock(name)
        try:
            yield
        except Exception, StepFailed:
            for message, count in _log_messages(positions).most_common(10):
                log(f"logged {count} times: {message}")
            raise
        finally:
            print_result(f"{name}: log lines", _log_messages(positions).total())
        if self._cluster.system.name == "millrace":
            print_result(f"{name}: elections won", self.count_elections() - elections)

    def print_elapsed(self, event):
        print_result(f"{self._step}: {event}, s", f"{time.monotonic() - self._started:.2f}")

    def wait(self, condition, progress):
        """Waits until `condition()` holds. `progress()` describes how far the step has come."""
        logged_at = time.monotonic()
        while not condition():
            for node in all_nodes(self._cluster):
                # The benchmark waits for each process that it kills, which sets the return code.
                if node.process.returncode is None and node.process.poll() is not None:
                    raise StepFailed(f"node {node.id} exited:\n{node.log_tail()}")
            now = time.monotonic()
            if now - self._started > self._options.deadline_seconds:
                raise StepFailed(f"FAILED at the deadline: {self._describe(progress)}")
            if now - logged_at > PROGRESS_INTERVAL_S:
                log(self._describe(progress))
                logged_at = now
            time.sleep(POLL_INTERVAL_S)

    def create(self, names=None, partitions=None):
        """Creates topics, by default those on which the other methods work."""
        names = names or topic_names(self._topics)
        partitions = partitions or self._partitions_per_topic
        timeout_s = self._options.deadline_seconds
        client = AdminClient({"bootstrap.servers": self._bootstrap(), "log_level": 0})
        wait_until(
            "all brokers are registered",
            lambda: len(client.describe_cluster().result().nodes) == len(self._cluster.nodes),
        )
        step = max(1, MAX_PARTITIONS_PER_REQUEST // partitions)
        for first in range(0, len(names), step):
            topics = [NewTopic(name, partitions, REPLICAS) for name in names[first : first + step]]
            futures = client.create_topics(
                topics, operation_timeout=timeout_s, request_timeout=timeout_s
            )
            for future in futures.values():
                if error := future.exception():
                    raise StepFailed(f"FAILED after {first * partitions} partitions: {error}")
        self.print_elapsed("created")

    def restart(self, nodes):
        """Starts killed nodes, and waits until the brokers among them serve clients."""

        def are_serving():
            # With many partitions, a broker can need longer than the harness waits.
            with suppress(TimeoutError):
                while starting:
                    starting[-1].wait_until_serving()
                    starting.pop()
            return not starting

        for node in nodes:
            node.start(wait=False)
        starting = [node for node in nodes if node.id in self._cluster.nodes]
        self.wait(are_serving, lambda: f"broker {starting[-1].id} does not serve clients")
        self.print_elapsed("serving")

    def run(self, *tasks):
        """Runs tasks of the client at the same time, until each has done every partition."""

        def are_done():
            for client in list(running):
                client.update()
                if client.done == self.total:
                    self.print_elapsed(f"all {OUTCOMES[client.task]}")
                    running.remove(client)
            return not running

        def progress():
            counts = [f"{client.done} {OUTCOMES[client.task]}" for client in running]
            return f"of {self.total} partitions, {' and '.join(counts)}"

        before_s = _children_cpu_s()
        with ExitStack() as cleanup:
            clients = [self._start_client(task, cleanup) for task in tasks]
            running = list(clients)
            self.wait(are_done, progress)
        names = " and ".join(tasks)
        print_result(
            f"{self._step}: client CPU ({names}), s", f"{_children_cpu_s() - before_s:.1f}"
        )
        self._writers += [client for client in clients if client.task == "write"]
        return clients

    def verify(self):
        """Checks that every acknowledged record is at the offset that was acknowledged."""
        with self.step("read back"):
            (reader,) = self.run("read")
        acknowledged = {record for writer in self._writers for record in writer.records()}
        if lost := acknowledged.difference(reader.records()):
            examples = ", ".join(sorted(lost)[:10])
            raise StepFailed(f"FAILED: {len(lost)} acknowledged records are lost: {examples}")
        print_result("acknowledged records, all read back", len(acknowledged))

    def settle(self):
        """Waits for a pause without elections, such as those that restore preferred leaders."""

        def is_settled():
            before = self.count_elections()
            time.sleep(self._options.settle_seconds)
            return self.count_elections() == before

        timeout_s = MAX_SETTLE_PAUSES * self._options.settle_seconds
        wait_at_most(timeout_s, "the elections have ended", is_settled)

    def count_elections(self):
        """Returns how often a replica has become the leader, or 0 for Apache Kafka."""
        if self._cluster.system.name == "millrace":
            for node in self._responsive_brokers():
                self._elections[node.process] = metric(node, "millrace_leader_elections_total")
        return int(sum(self._elections.values()))

    def _start_client(self, task, cleanup):
        # The number is also the value that is written, so each write is different from the others.
        number = next(self._client_numbers)
        arguments = [self._bootstrap(), self._topics, self._partitions_per_topic, number]
        client = PartitionClient(task, arguments, self._cluster.directory / f"{number}-{task}")
        cleanup.callback(client.kill)
        return client

    def _responsive_brokers(self):
        running = [node for node in self._cluster.nodes.values() if node.process.returncode is None]
        return [node for node in running if node not in self.suspended]

    def _bootstrap(self):
        return ",".join(node.address for node in self._responsive_brokers())

    def _describe(self, progress):
        return f"{self._step}, after {time.monotonic() - self._started:.0f} s: {progress()}"


def _children_cpu_s():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def _log_messages(positions):
    """Counts the lines that each node has logged after a position, by message."""
    messages = Counter()
    for node, position in positions.items():
        with node.log_path.open("rb") as file:
            file.seek(position)
            for line in file:
                try:
                    messages[json.loads(line)["message"]] += 1
                except ValueError, KeyError, TypeError:
                    messages["a line that is not JSON"] += 1
    return messages
