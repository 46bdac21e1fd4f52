"""Commands to format and start Kafka and Millrace. Both use the same properties file."""

import os
import subprocess

HERE = os.path.dirname(os.path.abspath(__file__))
PEERS = os.path.join(HERE, "..", "peers")
FORMAT_TIMEOUT_S = 60


def properties(system, node, nodes, network, data, overrides):
    """Returns the properties file of a node that is both a broker and a controller.

    Settings that are not listed, including those for failure detection, keep Kafka's defaults.
    """
    voters = ",".join(f"{n}@{network.controller(n)}" for n in nodes)
    settings = {
        "process.roles": "broker,controller",
        "node.id": node,
        "listeners": f"PLAINTEXT://{network.address(node)},CONTROLLER://{network.controller(node)}",
        "advertised.listeners": f"PLAINTEXT://{network.address(node)}",
        "controller.listener.names": "CONTROLLER",
        "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "controller.quorum.voters": voters,
        "log.dirs": data,
        "broker.rack": f"rack-{node}",
        "auto.create.topics.enable": "false",
        "num.partitions": 1,
        "default.replication.factor": 3,
        "min.insync.replicas": 2,
        "offsets.topic.num.partitions": 4,
        "offsets.topic.replication.factor": 3,
        "transaction.state.log.num.partitions": 4,
        "transaction.state.log.replication.factor": 3,
        "transaction.state.log.min.isr": 2,
        "group.initial.rebalance.delay.ms": 0,
    }
    return "".join(
        f"{name}={value}\n" for name, value in (settings | system.settings | overrides).items()
    )


class Kafka:
    name = "kafka"
    has_balancer = False
    # Lets a consumer that sets client.rack fetch from the follower in that rack.
    settings = {
        "replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"
    }
    # Makes retention run often enough to be exercised in a short test with little data.
    chaos_overrides = {"log.retention.check.interval.ms": 10_000}

    def __init__(self, fast_startup=False):
        """`fast_startup` selects JVM options that halve the startup time but lower throughput.

        Benchmarks leave it off, and get JVM options like those of Kafka's own scripts.
        """
        self.jars, self.heap, self.fast_startup = (
            os.environ["KAFKA_JARS"],
            os.environ.get("KAFKA_HEAP", "512M"),
            fast_startup,
        )

    def _java(self, heap, *arguments, log="log4j2-tools.yaml"):
        return [
            "java",
            f"-Xmx{heap}",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-Djava.awt.headless=true",
            f"-Dlog4j2.configurationFile={os.path.join(PEERS, log)}",
            "-cp",
            os.path.join(self.jars, "*"),
            *arguments,
        ]

    def format(self, cluster, file):
        return self._java("128M", "kafka.tools.StorageTool", "format", "-t", cluster, "-c", file)

    def server(self, file):
        if self.fast_startup:
            return self._java(self.heap, "kafka.Kafka", file, log="log4j2-server.yaml")
        return [
            "java",
            f"-Xmx{self.heap}",
            f"-Xms{self.heap}",
            "-XX:+UseG1GC",
            "-Djava.awt.headless=true",
            f"-Dlog4j2.configurationFile={os.path.join(PEERS, 'log4j2-server.yaml')}",
            "-cp",
            os.path.join(self.jars, "*"),
            "kafka.Kafka",
            file,
        ]


class Millrace(Kafka):
    name = "millrace"
    has_balancer = True
    chaos_overrides = Kafka.chaos_overrides | {
        # Lets the balancer act between two faults.
        "millrace.balancer.interval.ms": 1000,
        # The smallest possible shared log, so that few writes force records into column families.
        "millrace.log.budget.bytes": 128 << 20,
        "millrace.log.limit.bytes": 192 << 20,
    }

    def __init__(self, fast_startup=False):
        super().__init__(fast_startup)
        self.program, self.tools = os.environ["MILLRACE"], os.environ["TOOLS"]

    def format(self, cluster, file):
        return [self.tools, "kafka-storage", "format", "-t", cluster, "-c", file]

    def server(self, file):
        return [
            self.program,
            "server",
            file,
            "--override",
            "millrace.metrics.listener=",
            "--override",
            "millrace.control.listener=",
            # The brokers' network namespaces are reachable only from this machine.
            "--override",
            "millrace.peer.allow.unauthenticated=true",
        ]


SYSTEMS = {system.name: system for system in (Kafka, Millrace)}


def format_storage(system, cluster, file, log):
    with open(log, "ab") as out:
        result = subprocess.run(
            system.format(cluster, file),
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=out,
            timeout=FORMAT_TIMEOUT_S,
        )
    if result.returncode:
        raise OSError(f"formatting with {file} failed, see {log}")
