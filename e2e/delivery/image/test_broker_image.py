"""The contents of the broker image, the privileges of its process, and its life cycle."""

from pathlib import Path

import pytest
from harness.systems import Millrace
from harness.tools import run

from .container import USER, BrokerContainer, inspect

# These limits detect growth. Releases use the profile `dist`, whose binaries are half the size of
# the unoptimized ones.
MAX_RELEASE_BYTES, MAX_TEST_BUILD_BYTES = 100_000_000, 220_000_000
RECORDS = sorted(str(number) for number in range(1000))


@pytest.fixture
def broker(image, tmp_path):
    with BrokerContainer(image, tmp_path, {"MILLRACE_NUM_PARTITIONS": 3}) as container:
        yield container


def process_file(broker, name):
    """Returns the lines of one of the broker's files in /proc, split into words."""
    pid = inspect("container", broker.name)["State"]["Pid"]
    return [line.split() for line in Path(f"/proc/{pid}/{name}").read_text().splitlines()]


def consume(broker):
    options = ["--from-beginning", "--max-messages", len(RECORDS), "--timeout-ms", 20_000]
    return sorted(broker.tool("kafka-console-consumer.sh", "--topic", "kept", *options).split())


def test_image_stays_within_its_size_limit(image):
    is_release = Millrace().programs.name == "dist"
    limit = MAX_RELEASE_BYTES if is_release else MAX_TEST_BUILD_BYTES
    assert inspect("image", image)["Size"] < limit


def test_default_user_is_not_root(image):
    assert inspect("image", image)["Config"]["User"] == USER


def test_image_has_a_ca_bundle(broker, tmp_path):
    run(["docker", "cp", f"{broker.name}:/etc/ssl/certs/ca-certificates.crt", tmp_path])
    assert "BEGIN CERTIFICATE" in (tmp_path / "ca-certificates.crt").read_text()


def test_broker_runs_as_pid_1_without_privileges(broker):
    status = {name: values for name, *values in process_file(broker, "status")}
    assert status["Uid:"] == ["10001"] * 4
    assert status["CapEff:"] == ["0" * 16]
    assert status["NSpid:"][-1] == "1"
    mount_options = {path: options for _, path, _, options, *_ in process_file(broker, "mounts")}
    assert "ro" in mount_options["/"].split(",")


def test_setting_from_the_environment_takes_effect(broker):
    broker.tool("kafka-topics.sh", "--create", "--topic", "new")
    assert "PartitionCount: 3" in broker.tool("kafka-topics.sh", "--describe", "--topic", "new")


def test_records_survive_a_clean_shutdown_in_the_volume(broker):
    broker.tool("kafka-topics.sh", "--create", "--topic", "kept")
    broker.tool("kafka-console-producer.sh", "--topic", "kept", stdin="\n".join(RECORDS) + "\n")
    assert consume(broker) == RECORDS
    assert broker.stop() == 0
    broker.start()
    assert consume(broker) == RECORDS
    assert broker.stop() == 0


def test_any_user_can_write_to_a_new_volume(image, tmp_path):
    with BrokerContainer(image, tmp_path, {}, user="1000650000:0") as broker:
        broker.tool("kafka-topics.sh", "--create", "--topic", "new")
