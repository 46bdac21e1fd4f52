"""Kafka's quickstart for Connect, on the native runtime.

e2e/services/connect has the full suite.
"""

import pytest
from harness import wait_until
from harness.clients import read_from_start
from harness.installed import REPOSITORY
from harness.server import Server, http
from harness.systems import Millrace

pytestmark = pytest.mark.quick

CONFIG = REPOSITORY / "config"


class QuickstartWorker(Server):
    """Runs the quickstart's command, with only the two addresses changed."""

    is_log_checked = True

    def __init__(self, cluster, directory):
        super().__init__(directory)
        self.url = f"http://{self.host}:{self.ports.take()}"
        self.environment = {"PROGRAMS": str(Millrace().tools.parent)}
        addresses = f"\nbootstrap.servers={cluster.bootstrap}\nlisteners={self.url}\n"
        properties = directory / "connect-standalone.properties"
        properties.write_text((CONFIG / properties.name).read_text() + addresses)
        connectors = [CONFIG / f"connect-file-{kind}.properties" for kind in ("source", "sink")]
        self.command = [REPOSITORY / "bin" / "connect-standalone.sh", properties, *connectors]

    def probe(self):
        http(f"{self.url}/health")


def test_file_quickstart_copies_each_line_once(start_cluster, tmp_path):
    cluster = start_cluster()
    source, sink = tmp_path / "test.txt", tmp_path / "test.sink.txt"

    def append(line):
        with source.open("a") as file:
            file.write(line + "\n")

    def copy_up_to(line):
        # The sink's topic does not exist at first, and must be found well within this time.
        wait_until(f"{line} is copied", lambda: sink.exists() and line in sink.read_text(), 15)
        return sink.read_text().splitlines()

    source.write_text("foo\nbar\n")
    with QuickstartWorker(cluster, tmp_path) as worker:
        assert copy_up_to("bar\n") == ["foo", "bar"]
        assert read_from_start(cluster, "connect-test", 1, 2) == [
            (None, b'{"schema":{"type":"string","optional":false},"payload":"foo"}'),
            (None, b'{"schema":{"type":"string","optional":false},"payload":"bar"}'),
        ]
        append("Another line")
        assert copy_up_to("Another line\n") == ["foo", "bar", "Another line"]

        worker.process.terminate()
        assert worker.process.wait(30) == 0
        append("After a restart")
        worker.start()
        assert copy_up_to("restart\n") == ["foo", "bar", "Another line", "After a restart"]
