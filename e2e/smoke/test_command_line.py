"""Exit statuses and usage errors that scripts rely on. These tests need no broker."""

import signal
import socket
import subprocess

import pytest
from harness.systems import Millrace
from harness.tools import TIMEOUT_S, run

pytestmark = pytest.mark.quick


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize(
    "tool", ["kafka-consumer-perf-test", "kafka-producer-perf-test --throughput 1 --record-size 1"]
)
def test_exit_status_names_the_signal(tool, number):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(TIMEOUT_S)
        address = f"127.0.0.1:{server.getsockname()[1]}"
        line = f"{tool} --topic t --num-records 99 --bootstrap-server {address}"
        with subprocess.Popen([Millrace().tools, *line.split()]) as process, server.accept()[0]:
            process.send_signal(number)
            # A shell reports both alike. The second means that no handler was installed yet.
            assert process.wait(TIMEOUT_S) in (128 + number, -number)


@pytest.mark.parametrize(
    ("tool", "option"),
    [
        ("millrace-balancer decommission", "--brokers"),
        ("kafka-get-offsets", "--topic-partitions"),
        ("kafka-reassign-partitions --generate", "--broker-list"),
    ],
)
def test_repeated_list_is_rejected(tool, option):
    result = run([Millrace().tools, *tool.split(), option, "1,2", option, "3"], check=False)
    assert result.returncode == 1
    assert "cannot be used multiple times" in result.stderr
