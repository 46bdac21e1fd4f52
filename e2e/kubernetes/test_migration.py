"""Follows the guide for migrating from Strimzi.

Strimzi does not run here. Apache Kafka on the host stands in for its brokers, sample manifests for
its resources, and Secrets with its names and keys for its credentials.
"""

from contextlib import closing
from types import SimpleNamespace

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness import security
from harness.certificates import CertificateAuthority
from harness.clients import TIMEOUT_S, consume, create_topic, produce
from harness.faults import COPIER_INTERRUPTED, USER_DELETED
from harness.installed import REPOSITORY
from harness.markdown import code
from harness.ports import PortPool
from harness.systems import Kafka, Millrace

from .support.commands import environment, kubectl, run
from .support.examples import example
from .support.kafka import KafkaCluster
from .support.namespace import Namespace

GUIDE = REPOSITORY / "docs/kubernetes/migrate-from-strimzi.md"
SAMPLES = REPOSITORY / "operator/tests/strimzi/v1.yaml"
SOURCE_IN_GUIDE = "shop-kafka-bootstrap.kafka:9094"
MECHANISM = "SCRAM-SHA-512"
USERS = ("checkout", "migration")
TOPIC = "orders"
RECORDS = [(b"key", b"%d" % number) for number in range(1000)]
# The offsets at which the source starts, the mirror first catches up, the group has committed, and
# the clients switch.
LOG_START, FIRST_COPY, COMMITTED, SWITCH = 300, 500, 600, 900
GROUP = {"group.id": "billing", "enable.auto.commit": False, "auto.offset.reset": "error"}
# The ACLs of the guide's user `migration`.
MIGRATION_ACLS = [
    ("TOPIC", "*", "READ"),
    ("TOPIC", "*", "DESCRIBE_CONFIGS"),
    ("GROUP", "*", "DESCRIBE"),
    ("GROUP", "*", "DESCRIBE_CONFIGS"),
    ("BROKER", "kafka-cluster", "DESCRIBE"),
    ("BROKER", "kafka-cluster", "DESCRIBE_CONFIGS"),
]


@pytest.fixture
def authorities(tmp_path):
    names = ("cluster-ca", "clients-ca")
    return {name: CertificateAuthority(tmp_path / name, f"{name} v0") for name in names}


@pytest.fixture
def source_address(kind):
    with closing(PortPool()) as ports:
        yield f"{kind.host_address()}:{ports.take()}"


@pytest.fixture
def source(kind, tmp_path, authorities, source_address):
    """Apache Kafka with ACLs, and with a listener for pods that has TLS and SCRAM."""
    with (tmp_path / "cluster-ca/ca.conf").open("a") as config:
        config.write(f"[host]\nsubjectAltName = IP:{kind.host_address()}\n")
    own_settings = {
        "ssl.keystore.location": authorities["cluster-ca"].issue("kafka", "host").pem,
        "sasl.enabled.mechanisms": MECHANISM,
        "scram-sha-512.sasl.jaas.config": security.jaas_config(MECHANISM),
    }
    additions = {
        "listeners": f"PODS://{source_address}",
        "advertised.listeners": f"PODS://{source_address}",
        "listener.security.protocol.map": "PODS:SASL_SSL",
    }

    def pod_listener(node):
        lists = {name: f"{node.settings[name]},{value}" for name, value in additions.items()}
        return lists | security.listener_settings("PODS", own_settings)

    directory = tmp_path / "source"
    with security.SecuredCluster(Kafka(), directory, USERS, node_settings=pod_listener) as cluster:
        security.create_acls(cluster, *(security.acl("migration", *acl) for acl in MIGRATION_ACLS))
        yield cluster


@pytest.fixture
def exported(kind, operator, tmp_path, authorities):
    """Creates Strimzi's Secrets, and the file that the guide's export would write."""
    with Namespace(kind, "kafka") as namespace:
        for name, authority in authorities.items():
            certificate = authority.certificate
            key = certificate.with_suffix(".key")
            namespace.apply_secret(f"shop-{name}", {"ca.key": key.read_text()})
            namespace.apply_secret(f"shop-{name}-cert", {"ca.crt": certificate.read_text()})

        for user in USERS:
            password = security.password(user)
            jaas = security.jaas_config(MECHANISM, {"username": user, "password": password})
            namespace.apply_secret(user, {"password": password, "sasl.jaas.config": jaas})

        secrets = namespace.kubectl("get", "secrets", "--output=yaml")
        (tmp_path / "strimzi.yaml").write_text(f"{SAMPLES.read_text()}---\n{secrets}")
        yield


@pytest.fixture
def follow(namespace, tmp_path, source_address, exported):
    """Returns a function that runs the commands of a section in the new namespace."""
    kubeconfig = tmp_path / "kubeconfig"
    kubeconfig.write_text(kubectl("config", "view", "--raw"))
    context = ["--current", "--namespace", namespace.name, "--kubeconfig", kubeconfig]
    kubectl("config", "set-context", *context)

    manifest = example("mirror/mirror", {SOURCE_IN_GUIDE: source_address})
    (tmp_path / "mirror.yaml").write_text(manifest)
    programs = Millrace().programs.resolve()
    variables = [f"KUBECONFIG={kubeconfig}", f"PATH={programs}:{environment()['PATH']}"]

    def follow(heading):
        script = code(GUIDE, "sh", heading).replace(SOURCE_IN_GUIDE, source_address)
        shell = ["env", "-C", tmp_path, *variables, "bash", "-eo", "pipefail"]
        return run(*shell, "-c", script, timeout_s=400)

    return follow


def assert_rejects_producer(config):
    errors = []
    producer = Producer(config)
    producer.produce(TOPIC, b"too early", on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_S)
    assert [error and error.code() for error in errors] == [KafkaError.POLICY_VIOLATION]


# Deleting mirror.yaml can revoke the mirror's user before its pod has stopped.
@pytest.mark.expect_warnings(*USER_DELETED, *COPIER_INTERRUPTED)
@pytest.mark.timeout(900)
def test_clients_continue_with_their_offsets_and_credentials(
    source, namespace, follow, authorities
):
    create_topic(source, TOPIC)
    produce(source, TOPIC, RECORDS[:FIRST_COPY])
    admin = AdminClient(source.client_config())
    for future in admin.delete_records([TopicPartition(TOPIC, 0, LOG_START)]).values():
        future.result(TIMEOUT_S)

    kafka = KafkaCluster(namespace, "shop")
    with kafka.starting():
        follow("Create the new cluster")
    follow("Start the mirror")

    def client_config(listener, protocol, login):
        return login | {
            "bootstrap.servers": kafka.listener(listener)["bootstrapServers"],
            "security.protocol": protocol,
            "ssl.ca.location": str(authorities["cluster-ca"].certificate),
        }

    # Backing out promotes nothing, and a new KafkaMirror continues the copy.
    follow("Back out")
    checkout = client_config("scram", "SASL_SSL", security.sasl_login("checkout"))
    assert_rejects_producer(checkout)
    produce(source, TOPIC, RECORDS[FIRST_COPY:SWITCH])
    follow("Start the mirror")

    with closing(Consumer(source.client_config() | GROUP)) as consumer:
        consumer.commit(offsets=[TopicPartition(TOPIC, 0, COMMITTED)], asynchronous=False)
    follow("Switch the clients")
    topics = namespace.status("kafkamirrors", "shop")["topics"]
    assert topics == [{"name": TOPIC, "state": "Promoted", "lag": 0}]

    produce(SimpleNamespace(client_config=lambda: checkout), TOPIC, RECORDS[SWITCH:])
    certificate = security.certificate_login(authorities["clients-ca"].issue("billing", "client"))
    with closing(Consumer(client_config("mtls", "SSL", certificate) | GROUP)) as consumer:
        consumer.subscribe([TOPIC])
        assert consume(consumer, len(RECORDS) - COMMITTED) == RECORDS[COMMITTED:]
        assert consumer.position([TopicPartition(TOPIC, 0)])[0].offset == len(RECORDS)

    follow("Verify and clean up")
    namespace.wait_until_ready("kafkatopics", TOPIC)
