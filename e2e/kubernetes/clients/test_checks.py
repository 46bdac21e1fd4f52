"""The checks of the Java client, Sarama and librdkafka pass against one broker."""

import sys

import pytest
from compatibility.clients.check_program import ProgramChecks
from compatibility.clients.programs import go_command, java_command
from harness.installed import execute

from ..support.kafka import NO_REBALANCE_DELAY, KafkaCluster


@pytest.fixture(scope="module")
def bootstrap(module_namespace):
    """The broker's advertised address, which the checks compare with the metadata."""
    config = NO_REBALANCE_DELAY | {"num.partitions": 1}
    KafkaCluster(module_namespace, "single").create(replicas=1, config=config)
    return f"single-broker-0.single-brokers.{module_namespace.name}.svc:9092"


class TestJava(ProgramChecks):
    name = "java"

    @pytest.fixture(scope="class")
    @classmethod
    def command(cls, in_pod, bootstrap):
        # The image has no locales, and the name of a check is not ASCII.
        encoding = "JDK_JAVA_OPTIONS=-Dfile.encoding=UTF-8 -Dstdout.encoding=UTF-8"
        return [*in_pod, "env", encoding, *java_command("Clients"), bootstrap]


@pytest.mark.long
class TestSarama(ProgramChecks):
    name = "sarama"

    @pytest.fixture(scope="class")
    @classmethod
    def command(cls, in_pod, bootstrap):
        return [*in_pod, *go_command("sarama"), bootstrap]


@pytest.mark.long
@pytest.mark.timeout(900)
def test_librdkafka_checks_pass(in_pod, bootstrap):
    command = [
        "env",
        f"CLIENTS_BOOTSTRAP={bootstrap}",
        sys.executable,
        "-m",
        "pytest",
        "--tb=short",
    ]
    print(
        execute(
            *in_pod,
            *command,
            "compatibility/clients/python",
            "-k",
            "librdkafka and not consumer_protocol and not share_groups",
        )
    )
