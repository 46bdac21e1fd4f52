"""Compose files that are written for the apache/kafka image work with the broker image."""

import contextlib
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from harness.certificates import STORE_PASSWORD, CertificateAuthority
from harness.clients import consume
from harness.ports import PortPool
from harness.security import jaas_config
from harness.wait import wait_until

from .compose import Compose

CLUSTER_ID = "q1Sh-9_ISia_zwGINzRvyQ"


@pytest.fixture
def start(image):
    """Returns a function that starts one of the files in apache/."""
    with contextlib.closing(PortPool()) as ports, contextlib.ExitStack() as stack:

        def start_project(name, **variables):
            variables |= {"IMAGE": image, "CLUSTER_ID": CLUSTER_ID}
            variables |= {f"PORT_{number}": ports.take() for number in (1, 2, 3)}
            file = Path(__file__).parent / "apache" / f"{name}.yaml"
            project = stack.enter_context(Compose(file, variables=variables))
            project.up()
            return project

        yield start_project


def client_config(project, port="PORT_1"):
    return {"bootstrap.servers": f"127.0.0.1:{project.variables[port]}"}


def tool(project, service, name, *arguments):
    command = [f"/opt/kafka/bin/{name}", *arguments, "--bootstrap-server", "localhost:19092"]
    return project.exec(service, *command)


def write(config, value):
    errors = []
    producer = Producer(config | {"enable.idempotence": True})
    producer.produce("orders", value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert errors == [None]


def read(config, count):
    with contextlib.closing(Consumer(config | {"group.id": "reader"})) as consumer:
        consumer.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
        return [value for _, value in consume(consumer, count)]


def assert_rejected(config, reason):
    errors = []
    producer = Producer(config | {"error_cb": errors.append})

    def is_rejected():
        producer.poll(0)
        return any(reason in error.str() for error in errors)

    wait_until(f"the client reports: {reason}", is_rejected, timeout_s=20)


def test_volume_at_apaches_path_outlives_the_container(start):
    project = start("single")
    write(client_config(project), b"kept")
    project.run("rm", "--stop", "--force", "--volumes")
    project.up()
    assert read(client_config(project), 1) == [b"kept"]


def test_jvm_variable_is_reported_but_service_links_are_not(start):
    log = start("single").logs()
    assert "KAFKA_HEAP_OPTS" in log
    assert not any(name in log for name in ("KAFKA_PORT", "KAFKA_HEADLESS", "MILLRACE_GATEWAY"))


def test_cluster_id_applies_and_cannot_change(start):
    project = start("single")
    assert CLUSTER_ID in tool(project, "kafka", "kafka-cluster.sh", "cluster-id")
    project.run("stop")
    result = project.run("run", "--rm", "--env=CLUSTER_ID=other", "kafka", check=False)
    assert result.returncode != 0
    assert "but CLUSTER_ID is other" in result.stdout + result.stderr


def test_secrets_and_mounted_settings_secure_the_listeners(start, tmp_path):
    authority = CertificateAuthority(tmp_path / "ca")
    files = tmp_path / "files"
    files.mkdir()
    authority.issue("kafka", "broker").key_store("JKS").rename(files / "keystore.jks")
    authority.trust_store("JKS").rename(files / "truststore.jks")
    (files / "password").write_text(f"{STORE_PASSWORD}\n")
    (files / "server.properties").write_text("ssl.client.auth=required\n")
    module = jaas_config("PLAIN", {"user_alice": "secret"})
    (files / "jaas.conf").write_text(f"KafkaServer {{\n  {module}\n}};\n")
    for path in (files, *files.iterdir()):
        path.chmod(0o755)
    project = start("secured", FILES=files)

    tls = client_config(project)
    tls |= {"security.protocol": "SSL", "ssl.ca.location": str(authority.certificate)}
    assert_rejected(tls, "certificate required")
    client = authority.issue("alice", "client")
    tls |= {"ssl.key.location": str(client.key)}
    write(tls | {"ssl.certificate.location": str(client.certificate)}, b"private")

    sasl = client_config(project, "PORT_2") | {"security.protocol": "SASL_PLAINTEXT"}
    sasl |= {"sasl.mechanism": "PLAIN", "sasl.username": "alice"}
    assert_rejected(sasl | {"sasl.password": "wrong"}, "SASL authentication error")
    assert read(sasl | {"sasl.password": "secret"}, 1) == [b"private"]
    assert STORE_PASSWORD not in project.logs()


@pytest.mark.parametrize("controllers", ["combined", "isolated"])
def test_three_brokers_survive_the_loss_of_a_leader(start, controllers):
    project = start(controllers)
    options = ["--create", "--topic", "orders", "--replica-assignment", "3:2:1"]
    tool(project, "kafka-1", "kafka-topics.sh", *options)
    config = client_config(project)
    write(config, b"before")
    project.run("kill", "kafka-3")
    write(config, b"after")
    assert read(config, 2) == [b"before", b"after"]
