"""Puts one broker's share of a large company's clients on Millrace, and then on Kafka.

The broker has default settings, TLS, SASL/PLAIN and ACLs. Each part gets a new broker:

  fleet         4,000 partitions, 5,000 groups with a million committed offsets, two million
                producer states, and 30,000 connections or as many as the open file limit allows.
                It measures a bystander while they work, and then restarts the broker.
  transactions  a million transactions of one record each, a tenth of which are aborted
  consumers     500 consumers that each read all 100 partitions of one topic

The clients check that no offset is lost, no retry is appended twice, and no aborted record is read.
"""

import json
import resource
import time
from contextlib import contextmanager

from confluent_kafka.admin import AdminClient, NewTopic
from harness.installed import go_program
from harness.metrics import metrics_by_label
from harness.security import (
    PASSWORD_SUFFIX,
    SecuredCluster,
    acl,
    create_acls,
    jaas_config,
    listener_settings,
    plain_users,
)

from .clients import programs
from .common import machine
from .common.options import comparison, option
from .common.run import log
from .common.tables import print_results

OPTIONS = [
    *comparison(kafka_heap="4G"),
    option("--parts", ["fleet", "transactions", "consumers"], "the parts to run"),
    option("--principals", 1, "the number of users that the clients log in as"),
    option("--scale", 1.0, "multiplies the numbers of clients and transactions"),
    option("--seconds", 60, "how long latencies are measured, after a warm-up of the same length"),
]
TOPICS, PARTITIONS_PER_TOPIC = 40, 100
CONNECTIONS, GROUPS, PRODUCERS = 30_000, 5_000, 2_000
TRANSACTIONS, CONSUMERS = 1_000_000, 500
# One of Millrace's tenants may use 59% of the open file limit.
OPEN_FILES_PER_CONNECTION = 1.75
TIMEOUT_S = 3600


class Benchmark:
    """The measurements on one broker. Each part is a method."""

    def __init__(self, options, node, request, request_bystander):
        self._options = options
        self._node = node
        self._request = request
        # The bystander has its own process, so that the fleet's garbage collection cannot delay it.
        self._request_bystander = request_bystander

    def fleet(self):
        _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
        connections = min(self._scaled(CONNECTIONS), int(max_files / OPEN_FILES_PER_CONNECTION))
        log(f"{connections} clients connect")
        self._measure("connect", connections, self._scaled(GROUPS), self._scaled(PRODUCERS))

        self._request("work")
        self._request_bystander("bystander", self._options.seconds)
        self._measure("bystander", self._options.seconds)
        self._request("rest")

        started = time.monotonic()
        self._node.process.terminate()
        self._node.process.wait(TIMEOUT_S)
        self._print("stop", {"duration, s": time.monotonic() - started})
        self._request("disconnect")
        self._node.start(wait=False)
        self._measure("reconnect")

    def transactions(self):
        self._measure("transactions", self._scaled(TRANSACTIONS))

    def consumers(self):
        self._measure("consumers", self._scaled(CONSUMERS), 2 * self._options.seconds)

    def _scaled(self, count):
        return int(count * self._options.scale)

    def _measure(self, command, *arguments):
        """Runs a command of the client, and prints its results together with the broker's."""
        pid = self._node.process.pid
        cpu_s = machine.cpu_s(pid)
        request = self._request_bystander if command == "bystander" else self._request
        results = json.loads(" ".join(request(command, *arguments)))
        results |= {
            "broker CPU, s": machine.cpu_s(pid) - cpu_s,
            "RSS, MiB": machine.memory_mib(pid),
            "peak RSS, MiB": machine.memory_mib(pid, "VmHWM"),
        }

        if self._node.system.name == "millrace":
            started = time.monotonic()
            refusals = metrics_by_label(self._node, "millrace_limit_refusals_total", "limit")
            results["a scrape, ms"] = (time.monotonic() - started) * 1000
            results |= {f"refused by {limit}": count for limit, count in refusals.items() if count}
        self._print(command, results)

    def _print(self, step, results):
        print_results(f"{self._node.system.name}, {step}", results)


@contextmanager
def start(run, system, topics):
    principals = run.options.principals
    users = plain_users(*(f"app-{number}" for number in range(principals)))
    logins = {
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "plain.sasl.jaas.config": jaas_config("PLAIN", users),
    }
    settings = listener_settings("CLIENT", logins)
    options = {"settings": settings, "kind": SecuredCluster, "serves_metrics": True}
    with run.cluster(system, **options) as cluster:
        resources = ("TOPIC", "GROUP", "TRANSACTIONAL_ID")
        create_acls(cluster, *(acl("*", kind, "*") for kind in resources))

        admin = AdminClient(cluster.client_config())
        new_topics = [NewTopic(f"fleet-{number}", PARTITIONS_PER_TOPIC) for number in range(topics)]
        for topic in [*new_topics, NewTopic("bystander", 1)]:
            admin.create_topics([topic], operation_timeout=120)[topic.topic].result()

        node = cluster.nodes[1]
        command = [go_program(programs.BENCH / "clients" / "fleet"), "-broker", node.address]
        command += ["-topics", topics, "-principals", principals]
        command += ["-password-suffix", PASSWORD_SUFFIX]
        with (
            programs.interactive(command, cluster.directory / "fleet.log", " ", TIMEOUT_S) as fleet,
            programs.interactive(command, cluster.directory / "other.log", " ", TIMEOUT_S) as other,
        ):
            yield Benchmark(run.options, node, fleet, other)


def main(run):
    for part in run.options.parts:
        for system in run.options.systems:
            with start(run, system, TOPICS if part == "fleet" else 1) as benchmark:
                getattr(benchmark, part)()
