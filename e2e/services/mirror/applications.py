"""The consumer groups and the Kafka Streams application that move to the target."""

from contextlib import closing, contextmanager
from itertools import pairwise
from pathlib import Path

from harness.clients import TIMEOUT_S
from harness.cluster import write_properties
from harness.committed import CommittedReader
from harness.installed import E2E, java_classes, kafka_jars, maven_jars
from harness.program import Program
from harness.systems import FAST_STARTUP, java
from harness.tools import java_properties, run

from .records import read_in_group

PARTITIONS = 3
GROUP_TOPICS = ["numbers", "payments"]
# Each name consists of the library and the group protocol.
GROUPS = ("java-classic", "java-consumer", "librdkafka-classic", "librdkafka-consumer")
FRAMEWORKS = E2E / "compatibility" / "clients" / "frameworks" / "pom.xml"
SOURCES = (
    E2E / "compatibility" / "exactly_once" / "RunningSums.java",
    Path(__file__).with_name("ReadInGroup.java"),
)


class Applications:
    def __init__(self):
        frameworks = f"{maven_jars(FRAMEWORKS)}/*"
        classes = java_classes(SOURCES, f"{kafka_jars()}/*:{frameworks}")
        self._class_path = f"{classes}:{frameworks}"
        # The values that each group has read from both clusters.
        self.consumed = {group: [] for group in GROUPS}

    def consume(self, cluster, group, count):
        library, protocol = group.split("-")
        if library == "java":
            arguments = _properties(cluster), group, protocol, ",".join(GROUP_TOPICS), count
            result = run(java("ReadInGroup", *arguments, classes=self._class_path))
            self.consumed[group] += result.stdout.encode().splitlines()
        else:
            self.consumed[group] += read_in_group(cluster, group, GROUP_TOPICS, count, protocol)

    @contextmanager
    def running_sums(self, cluster):
        """Runs the Streams application, and yields a reader of its output.

        Each cluster has its own state directory, so the target's state comes from the changelog.
        """
        directory = cluster.directory
        arguments = cluster.bootstrap, directory / "state", _properties(cluster)
        options = [*FAST_STARTUP, f"-Djava.io.tmpdir={directory}"]
        command = java("RunningSums", *arguments, classes=self._class_path, options=options)

        program = Program(command, directory / "streams")
        try:
            with closing(CommittedReader(cluster, "sums", PARTITIONS, [program])) as output:
                yield output
            program.process.terminate()
            program.process.wait(TIMEOUT_S)
        finally:
            program.kill()


def assert_exact_sums(sums, numbers):
    """Checks that each number was added once to the sum for its last digit."""
    for digit in range(10):
        inputs = [number for number in numbers if number % 10 == digit]
        updates = [tuple(map(int, value.split())) for value in sums[b"%d" % digit]]
        assert [count for count, _ in updates] == list(range(1, len(inputs) + 1))

        totals = [0, *(total for _, total in updates)]
        assert sorted(after - before for before, after in pairwise(totals)) == inputs


def _properties(cluster):
    settings = java_properties(cluster.client_config())
    return write_properties(cluster.directory / "client.properties", settings)
