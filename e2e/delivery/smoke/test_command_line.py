"""Exit statuses and usage errors that scripts rely on. These tests need no broker."""

import signal
import socket
import subprocess

import pytest
from harness.systems import Millrace
from harness.tools import TIMEOUT_S, run

pytestmark = pytest.mark.quick

RESET = "kafka-consumer-groups --reset-offsets --group g --timeout 100"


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


def test_console_producer_stops_while_it_waits_for_a_broker():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(TIMEOUT_S)
        address = f"127.0.0.1:{server.getsockname()[1]}"
        line = f"kafka-console-producer --topic t --max-block-ms 90000 --bootstrap-server {address}"
        command = [Millrace().tools, *line.split()]
        with subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0) as process:
            try:
                process.stdin.write(b"record\n")
                with server.accept()[0]:
                    process.terminate()
                    assert process.wait(30) in (128 + signal.SIGTERM, -signal.SIGTERM)
            finally:
                process.kill()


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


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("kafka-consumer-groups --validate-regex (", "is invalid"),
        ("kafka-consumer-groups --list --timeout 100", "TimeoutException"),
        ("kafka-console-consumer --topic t --timeout-ms 100", "no broker has responded"),
        ("kafka-console-producer --topic t --max-block-ms 100", "Could not deliver a record"),
        ("kafka-console-producer --topic t --command-property partitioner.class=x", "partitioner"),
        ("kafka-consumer-perf-test --topic t --num-records 1 --timeout 100", "stopping early"),
        ("kafka-configs --describe --entity-type users --entity-name=", "use --entity-default"),
        ("kafka-configs --describe --user=", "use --user-defaults"),
        ("kafka-configs --describe --client=", "use --client-defaults"),
        ("kafka-configs --describe --ip=", "use --ip-defaults"),
        ("kafka-configs --alter --broker= --add-config a=1", "use --broker-defaults"),
        ("kafka-streams-application-reset --application-id a --internal-topics=", "is empty"),
        (f"{RESET} --topic t:0 --all-topics --to-earliest", "--topic cannot be combined"),
        (f"{RESET} --topic t:0 --from-file plan.csv", "--topic cannot be combined"),
        ("kafka-topics --alter --topic t --partitions 2 --delete-config x", "--delete-config"),
    ],
)
def test_tool_that_failed_exits_with_1(line, error):
    # A socket that does not listen refuses connections.
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        server = ["--bootstrap-server", f"127.0.0.1:{unused.getsockname()[1]}"]
        result = run([Millrace().tools, *line.split(), *server], stdin="record\n", check=False)
    assert result.returncode == 1, result
    assert error in result.stdout + result.stderr


def test_tool_fails_if_its_output_cannot_be_written():
    command = [Millrace().tools, "kafka-storage", "random-uuid"]
    with open("/dev/full", "wb") as full:
        assert subprocess.run(command, stdout=full, timeout=TIMEOUT_S).returncode == 1
