"""Runs Apache Kafka's tools, and matches their output."""

import re
import shlex
import subprocess
from base64 import b64decode, b64encode
from pathlib import Path

from harness import installed
from harness.systems import FAST_STARTUP, Millrace, java
from harness.tools import run

MAIN_CLASSES = {
    "acls": "org.apache.kafka.tools.AclCommand",
    "broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "client-metrics": "org.apache.kafka.tools.ClientMetricsCommand",
    "cluster": "org.apache.kafka.tools.ClusterTool",
    "configs": "org.apache.kafka.tools.ConfigCommand",
    "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
    "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "e2e-latency": "org.apache.kafka.tools.EndToEndLatency",
    "features": "org.apache.kafka.tools.FeatureCommand",
    "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "groups": "org.apache.kafka.tools.GroupsCommand",
    "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
    "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "share-consumer-perf-test": "org.apache.kafka.tools.ShareConsumerPerformance",
    "share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "streams-application-reset": "org.apache.kafka.tools.StreamsResetter",
    "streams-groups": "org.apache.kafka.tools.streams.StreamsGroupCommand",
    "topics": "org.apache.kafka.tools.TopicCommand",
    "transactions": "org.apache.kafka.tools.TransactionsCommand",
    "verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
    "verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
    "verifiable-share-consumer": "org.apache.kafka.tools.VerifiableShareConsumer",
}


class KafkaTools:
    """Runs command lines such as "topics --list", which stands for kafka-topics.sh."""

    def __init__(self, bootstrap):
        self._bootstrap = bootstrap

        # An archive of the classes that a typical tool loads shortens the startup of every tool.
        def build(directory):
            line = "e2e-latency --topic warm-up --num-records 1 --producer-acks 1 --record-size 1"
            installed.execute(*self._java(line, f"-XX:ArchiveClassesAtExit={directory}/tools.jsa"))

        inputs = [str(installed.kafka_jars()), installed.execute("java", "--version")]
        self._archive = installed.cached("class-archive", inputs, build) / "tools.jsa"

    def command(self, line):
        return self._java(line, f"-XX:SharedArchiveFile={self._archive}")

    def succeeds(self, line, *patterns, stdin=""):
        """Requires success and a match for each regex, and returns stdout followed by stderr."""
        return _match(run(self.command(line), stdin=stdin), patterns)

    def fails(self, line, pattern):
        result = run(self.command(line), check=False)
        assert result.returncode != 0, result.stdout
        _match(result, [pattern])

    def _java(self, line, option):
        tool, arguments = split_line(line, self._bootstrap)
        options = [*FAST_STARTUP, "-Xlog:disable", option]
        return java(MAIN_CLASSES[tool], *arguments, options=options)


class MillraceTools(KafkaTools):
    """Runs the same command lines with Millrace's tools."""

    def __init__(self, bootstrap):
        self._bootstrap = bootstrap

    def command(self, line):
        tool, arguments = split_line(line, self._bootstrap)
        return [str(Millrace().tools), f"kafka-{tool}", *arguments]


class SharedJvm:
    """Runs Kafka's tools one after another in one JVM, which saves seconds for each command."""

    def __init__(self, log_path):
        with log_path.open("wb") as log:
            self._process = subprocess.Popen(
                java(Path(__file__).with_name("ToolServer.java")),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
            )

    def run(self, tool, arguments, stdin):
        """Returns a `CompletedProcess`."""
        # This tool flushes its records in a shutdown hook that ToolServer cannot intercept.
        if tool == "verifiable-producer":
            return run(java(MAIN_CLASSES[tool], *arguments), stdin=stdin, check=False)
        fields = [MAIN_CLASSES[tool], stdin, *arguments]
        self._process.stdin.write(b",".join(b64encode(field.encode()) for field in fields) + b"\n")
        self._process.stdin.flush()
        response = self._process.stdout.readline()
        assert response, f"the JVM exited while it ran {tool} {arguments}"
        code, stdout, stderr = (b64decode(field).decode() for field in response.split(b","))
        return subprocess.CompletedProcess(arguments, int(code), stdout, stderr)

    def close(self):
        with self._process:
            self._process.kill()


def split_line(line, bootstrap):
    """Returns the tool of a command line, and its arguments including the broker's address."""
    tool, *arguments = shlex.split(line)
    server = ["--bootstrap-server", bootstrap]
    # Only kafka-cluster.sh expects the address after its subcommand.
    return tool, (arguments + server if tool == "cluster" else server + arguments)


def _match(result, patterns):
    output = result.stdout + result.stderr
    for pattern in patterns:
        assert re.search(pattern, output, re.M), f"no line matches {pattern}:\n{output[-4000:]}"
    return output
