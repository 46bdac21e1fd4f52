"""Compares the throughput over TLS and the cost of ACLs, on one broker.

Every round starts each system twice, one broker at a time and with an empty directory:

  - Without an authorizer. The client sends one 100-byte record per request over SASL_PLAINTEXT,
    and then produces and consumes 1 KiB records over TLS.
  - With ACLs. The client repeats the small requests, alternately as an ordinary user and as a
    super user. Both use the same broker process, so this comparison has less noise.

One Java client process serves all rounds. A broker stores at most about 3 GiB.
"""

import os
from collections import defaultdict
from contextlib import closing, contextmanager
from itertools import product

from harness.certificates import CertificateAuthority
from harness.ports import PortPool
from harness.security import jaas_config, plain_users, sasl_login
from harness.tools import java_properties

from .clients.programs import JAVA_OPTIONS, TIMEOUT_S, interactive, java_program
from .common.machine import wait_for_fast_syncs
from .common.options import comparison, option, rounds
from .common.run import alternate, pids
from .common.tables import KAFKA, ratios, spread, table

OPTIONS = [
    *comparison(kafka_heap="1G"),
    rounds(3),
    option("--warm-up-seconds", 7.0, "how long each case runs before it is measured"),
    option("--seconds", 3.0, "how long each case is measured in each round"),
    option("--acls", 10_000, "the number of ACLs"),
]
NAMES = {"millrace": "Millrace", "kafka": KAFKA}
OPERATIONS = ("produce", "consume")
# The small cases are measured in slices, so that two users can alternate.
SLICES = 4
LARGE, SMALL = "bench-large", "bench-small"
LARGE_PARTITIONS, LARGE_RECORDS_PER_MIB = 6, 1024
# The arguments of Load.java and the client settings, by topic and operation.
ARGUMENTS = {
    (LARGE, "produce"): "1024 16384 batch.size=262144",
    (LARGE, "consume"): "fetch.max.wait.ms=10 max.poll.records=10000 receive.buffer.bytes=-1",
    (SMALL, "produce"): "100 64 batch.size=0 linger.ms=0 acks=1 enable.idempotence=false "
    "max.in.flight.requests.per.connection=32",
    (SMALL, "consume"): "fetch.max.wait.ms=10 max.partition.fetch.bytes=1",
}
PROTOCOL_MAP = "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
USERS = jaas_config("PLAIN", plain_users("alice", "admin"))
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    # Kafka's broker and controller connect to each other anonymously.
    "super.users": "User:ANONYMOUS;User:admin",
}


class Benchmark:
    """Runs one broker at a time, with a PLAINTEXT, an SSL and a SASL_PLAINTEXT listener."""

    def __init__(self, run, request, ports):
        self._run, self._request, self._cluster = run, request, None
        self.ciphers = defaultdict(set)
        ca = CertificateAuthority(run.directory / "ca")
        self._key_store = ca.issue("broker", "server").pem
        tls_address, sasl_address = (f"127.0.0.1:{ports.take()}" for _ in range(2))
        self._listeners = f"SSL://{tls_address},SASL://{sasl_address}"
        tls = {"bootstrap.servers": tls_address, "security.protocol": "SSL"}
        sasl = {"bootstrap.servers": sasl_address, "security.protocol": "SASL_PLAINTEXT"}
        # The client's connection settings in each case.
        self._configs = {
            "tls": tls | {"ssl.ca.location": ca.certificate},
            "open": sasl | sasl_login("alice", "PLAIN"),
            "acls": sasl | sasl_login("alice", "PLAIN"),
            "super": sasl | sasl_login("admin", "PLAIN"),
        }

    def warm_up_client(self, system):
        with self._broker(system):
            self._send("topic", SMALL, 1)
            self._send("topic", LARGE, LARGE_PARTITIONS)
            for operation, case in product(OPERATIONS, ("open", "tls")):
                self._load(operation, case, self._run.options.warm_up_seconds / 2)

    def measure_without_acls(self, system):
        with self._broker(system):
            # The small requests come first, so that the broker is as warm as the one with ACLs.
            self._measure_small(system, ["open"])
            self._send("topic", LARGE, LARGE_PARTITIONS)
            for operation in OPERATIONS:
                self._load(operation, "tls", self._run.options.warm_up_seconds)
            for operation in OPERATIONS:
                result, cipher = self._load(operation, "tls", self._run.options.seconds)
                self._run.record(f"{operation}-tls", system, result)
                self.ciphers[system].add(cipher)

    def measure_with_acls(self, system):
        with self._broker(system, AUTHORIZER):
            self._send("acls", SMALL, self._run.options.acls)
            self._send("denied", "other", case="acls")
            self._measure_small(system, ["acls", "super"])

    def _measure_small(self, system, cases):
        self._send("topic", SMALL, 1)
        # Millrace has no code to compile, so it needs less time.
        warm_up_s = self._run.options.warm_up_seconds / len(cases) / (1 if system == "kafka" else 4)
        for operation, case in product(OPERATIONS, cases):
            self._load(operation, case, warm_up_s)
        for operation, number in product(OPERATIONS, range(1, SLICES + 1)):
            for case in alternate(cases, number):
                result, _ = self._load(operation, case, self._run.options.seconds / SLICES)
                self._run.record(f"{operation}-{case}", system, result)

    def _load(self, operation, case, seconds):
        # Kafka leaves dirty pages behind, whose writeback would slow down the next case.
        os.sync()
        topic = LARGE if case == "tls" else SMALL
        arguments = [topic, seconds, *pids(self._cluster), *ARGUMENTS[topic, operation].split()]
        *values, cipher = self._send(operation, *arguments, case=case)
        return dict(zip(("records", "seconds", "cpu-s"), map(float, values))), cipher

    def _send(self, *words, case=None):
        """Sends a command to the client. Without a case, it uses the PLAINTEXT listener."""
        config = self._configs[case] if case else self._cluster.client_config()
        properties = [f"{name}={value}" for name, value in java_properties(config).items()]
        return self._request(*words, *properties, "enable.metrics.push=false")

    @contextmanager
    def _broker(self, system, settings=None):
        wait_for_fast_syncs(self._run.directory)
        with self._run.cluster(system, 1, settings, self._node_settings) as self._cluster:
            yield

    def _node_settings(self, node):
        return {
            "listeners": f"{node.settings['listeners']},{self._listeners}",
            "advertised.listeners": f"{node.settings['advertised.listeners']},{self._listeners}",
            "listener.security.protocol.map": PROTOCOL_MAP,
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self._key_store,
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.sasl.plain.sasl.jaas.config": USERS,
            "auto.create.topics.enable": "false",
        }


def rate_and_cpu(run, system, case):
    """Returns the records per second and the CPU seconds per record, each as {round: value}."""
    records, seconds, cpu_s = (
        run.by_round(case, system, measure, sum) for measure in ("records", "seconds", "cpu-s")
    )
    return ratios(records, seconds), ratios(cpu_s, records)


def tls_rows(run, systems):
    for operation, system in product(OPERATIONS, systems):
        rates, cpu_s = rate_and_cpu(run, system, f"{operation}-tls")
        our_rates, _ = rate_and_cpu(run, "millrace", f"{operation}-tls")
        mib = spread((rate / LARGE_RECORDS_PER_MIB for rate in rates.values()), ",.0f")
        cpu = spread((value * 1024 * LARGE_RECORDS_PER_MIB for value in cpu_s.values()), ".2f")
        ratio = spread(ratios(our_rates, rates).values(), ".2f") if system == "kafka" else ""
        yield operation.title(), NAMES[system], mib, cpu, ratio


def acl_rows(run, systems):
    cases = {"open": "No authorizer", "super": "Super user", "acls": f"{run.options.acls:,} ACLs"}
    for operation, system, case in product(OPERATIONS, systems, cases):
        rates, cpu_s = rate_and_cpu(run, system, f"{operation}-{case}")
        cpu_us = [value * 1e6 for value in cpu_s.values()]
        cells = [spread(rates.values(), ",.0f"), spread(cpu_us, ".1f")]
        for with_acls, base in zip(rate_and_cpu(run, system, f"{operation}-acls"), (rates, cpu_s)):
            changes = [ratio - 1 for ratio in ratios(with_acls, base).values()]
            cells.append("" if case == "acls" else spread(changes, "+.1%"))
        yield operation.title(), NAMES[system], cases[case], *cells


def report(run, ciphers):
    systems = [system for system in NAMES if system in ciphers]
    header = ["Over TLS", "System", "MiB/s", "Broker CPU, s/GiB", "Millrace's rate to this"]
    print(table(header, tls_rows(run, systems)))
    print("\nRecords have 1 KiB. Millrace syncs them before it acknowledges them; Kafka does not.")
    for system in systems:
        print(f"{NAMES[system]} negotiated {', '.join(sorted(ciphers[system]))}.")
    header = ["One record per request", "System", "Case", "Requests/s", "Broker CPU, µs/request"]
    header += ["Change in rate with ACLs", "Change in CPU with ACLs"]
    print("\n" + table(header, acl_rows(run, systems)))
    print("\nThe super user alternates with the ordinary user on the broker that has the ACLs.")
    print(f"Figures are the median, lowest and highest of {run.options.rounds} rounds.")


def main(run):
    command = java_program("security/Load.java", options=["-Xms512M", *JAVA_OPTIONS])
    timeout_s = TIMEOUT_S + run.options.warm_up_seconds + run.options.seconds
    with (
        closing(PortPool()) as ports,
        interactive(command, run.directory / "client.log", "\t", timeout_s) as request,
    ):
        benchmark = Benchmark(run, request, ports)
        # Otherwise the first broker would be measured with a slower client than the others.
        benchmark.warm_up_client(run.options.systems[-1])
        measurements = [benchmark.measure_without_acls, benchmark.measure_with_acls]
        for system, measure in run.rounds(list(product(run.options.systems, measurements))):
            measure(system)
    report(run, benchmark.ciphers)
