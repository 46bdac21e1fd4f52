"""Usage: measure.py WORK

Runs all rounds, and prints one JSON object per result. run.sh describes the environment, and puts
the client's classes and the broker's certificate in WORK.
"""

import json
import os
import select
import shutil
import signal
import subprocess
import sys
from contextlib import contextmanager

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(os.path.join(HERE, "../../e2e/chaos"))

from cluster import Cluster
from network import Loopback
from systems import PEERS, SYSTEMS

WORK = sys.argv[1]
WARM_UP_S, RUN_S = float(os.environ["WARM_UP_SECONDS"]), float(os.environ["RUN_SECONDS"])
# In addition to the time that a command is asked to run for.
COMMAND_TIMEOUT_S = 120
# The small cases are measured in slices, so that two users can alternate.
SLICES = 4
LARGE_TOPIC, LARGE_PARTITIONS, SMALL_TOPIC = "bench-large", 6, "bench-small"
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    # Kafka's broker and controller connect to each other anonymously.
    "super.users": "User:ANONYMOUS;User:admin",
}
# The arguments and client settings of each case. Small cases send one record per request.
LARGE = {
    "produce": [1024, 16384, "batch.size=262144"],
    "consume": ["fetch.max.wait.ms=10", "max.poll.records=10000", "receive.buffer.bytes=-1"],
}
SMALL = {
    "produce": [
        *(100, 64, "batch.size=0", "linger.ms=0", "acks=1", "enable.idempotence=false"),
        "max.in.flight.requests.per.connection=32",
    ],
    "consume": ["fetch.max.wait.ms=10", "max.partition.fetch.bytes=1"],
}


class Client:
    """The process that runs Load.java."""

    def __init__(self):
        self.log = os.path.join(WORK, "client.log")
        self.process = subprocess.Popen(
            [
                *("java", "-Xms512M", "-Xmx512M", "-XX:+UseSerialGC"),
                f"-Dlog4j2.configurationFile={os.path.join(PEERS, 'log4j2-tools.yaml')}",
                *("-cp", f"{WORK}/classes:{os.environ['KAFKA_JARS']}/*", "Load"),
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=open(self.log, "w"),
            text=True,
        )

    def command(self, *words):
        print(*words, "enable.metrics.push=false", sep="\t", file=self.process.stdin, flush=True)
        timeout_s = COMMAND_TIMEOUT_S + max(WARM_UP_S, RUN_S)
        is_ready = select.select([self.process.stdout], [], [], timeout_s)[0]
        if not is_ready or not (line := self.process.stdout.readline()):
            raise OSError(f"the client failed at {words[:2]}, see {self.log}")
        return line.rstrip().split("\t")


class Broker:
    """One broker with a PLAINTEXT, an SSL and a SASL_PLAINTEXT listener."""

    def __init__(self, client, system, round_number, has_acls):
        self.client, self.labels = client, {"system": system, "round": round_number}
        # Only node 1 exists. The other listeners use the ports of node 2.
        network = Loopback([1, 2])
        self.tls_address, self.sasl_address = network.address(2), network.controller(2)
        listeners = (
            f"PLAINTEXT://{network.address(1)},SSL://{self.tls_address},SASL://{self.sasl_address}"
        )
        settings = {
            "listeners": f"{listeners},CONTROLLER://{network.controller(1)}",
            "advertised.listeners": listeners,
            "listener.security.protocol.map": (
                "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
            ),
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": f"{WORK}/broker.pem",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.sasl.plain.sasl.jaas.config": (
                f'{PLAIN_MODULE} user_alice="alice" user_admin="admin";'
            ),
            "min.insync.replicas": 1,
        } | (AUTHORIZER if has_acls else {})
        folder = os.path.join(WORK, f"{system}-{round_number}-{'acls' if has_acls else 'open'}")
        shutil.rmtree(folder, ignore_errors=True)
        self.cluster = Cluster(SYSTEMS[system](), network, 1, folder, settings, disks=False)
        self.node = self.cluster.nodes[1]

    def administer(self, *words):
        self.client.command(*words, f"bootstrap.servers={self.cluster.bootstrap}")

    def over_tls(self):
        return [
            *(f"bootstrap.servers={self.tls_address}", "security.protocol=SSL"),
            *("ssl.truststore.type=PEM", f"ssl.truststore.location={WORK}/broker.crt"),
        ]

    def as_user(self, user):
        return [
            *(f"bootstrap.servers={self.sasl_address}", "security.protocol=SASL_PLAINTEXT"),
            "sasl.mechanism=PLAIN",
            f'sasl.jaas.config={PLAIN_MODULE} username="{user}" password="{user}";',
        ]

    def load(self, operation, topic, seconds, settings, case=None):
        """Runs one operation. Without a case, it is a warm-up and is not reported."""
        # Kafka leaves dirty pages behind, whose writeback would slow down the next case.
        os.sync()
        pid = self.node.process.pid
        *figures, cipher = self.client.command(operation, topic, seconds, pid, *settings)
        if case:
            result = self.labels | {"case": case, "operation": operation, "cipher": cipher}
            result |= zip(("records", "seconds", "cpu_s"), map(float, figures))
            for stream in (sys.stdout, sys.stderr):
                print(json.dumps(result), file=stream, flush=True)

    def measure_small(self, users_by_case):
        self.administer("topic", SMALL_TOPIC, 1)
        cases = list(users_by_case.items())
        # Millrace has no code to compile, so it needs less time.
        warm_up_s = WARM_UP_S / len(cases) / (1 if self.labels["system"] == "kafka" else 4)
        for operation, settings in SMALL.items():
            for _, user in cases:
                self.load(operation, SMALL_TOPIC, warm_up_s, settings + self.as_user(user))
        for operation, settings in SMALL.items():
            for number in range(SLICES):
                for case, user in alternate(cases, number):
                    arguments = settings + self.as_user(user)
                    self.load(operation, SMALL_TOPIC, RUN_S / SLICES, arguments, case)

    def warm_up_client(self):
        self.administer("topic", SMALL_TOPIC, 1)
        self.administer("topic", LARGE_TOPIC, LARGE_PARTITIONS)
        for operation in SMALL:
            small, large = SMALL[operation], LARGE[operation]
            self.load(operation, SMALL_TOPIC, WARM_UP_S / 2, small + self.as_user("alice"))
            self.load(operation, LARGE_TOPIC, WARM_UP_S / 2, large + self.over_tls())

    def measure_without_acls(self):
        # The small requests come first, so that the broker is as warm as the one with ACLs.
        self.measure_small({"open": "alice"})
        self.administer("topic", LARGE_TOPIC, LARGE_PARTITIONS)
        for seconds, case in ((WARM_UP_S, None), (RUN_S, "tls")):
            for operation, settings in LARGE.items():
                self.load(operation, LARGE_TOPIC, seconds, settings + self.over_tls(), case)

    def measure_with_acls(self):
        self.administer("acls", SMALL_TOPIC, os.environ["ACLS"])
        self.client.command("denied", "other", *self.as_user("alice"))
        self.measure_small({"acls": "alice", "super": "admin"})


def alternate(items, number):
    """Reverses the order every other time, because running first or second affects the results."""
    return items[::-1] if number % 2 else items


@contextmanager
def running_broker(client, system, round_number, has_acls):
    subprocess.run([sys.executable, f"{HERE}/../kafka/wait_for_disk.py", WORK], check=True)
    broker = Broker(client, system, round_number, has_acls)
    try:
        broker.cluster.start_all()
        yield broker
    finally:
        broker.cluster.close()
        shutil.rmtree(broker.node.volume)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    brokers = [(system, acls) for system in os.environ["SYSTEMS"].split() for acls in (False, True)]
    client = Client()
    try:
        # Otherwise the first broker would be measured with a slower client than the others.
        with running_broker(client, brokers[-1][0], "warm-up", has_acls=False) as broker:
            broker.warm_up_client()
        for round_number in range(int(os.environ["ROUNDS"])):
            for system, has_acls in alternate(brokers, round_number):
                with running_broker(client, system, round_number, has_acls) as broker:
                    if has_acls:
                        broker.measure_with_acls()
                    else:
                        broker.measure_without_acls()
    finally:
        client.process.kill()


if __name__ == "__main__":
    main()
