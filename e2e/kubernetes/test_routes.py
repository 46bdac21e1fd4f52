"""Kafka clients and the console behind Traefik, and the labels of all objects of that cluster."""

import socket
from functools import partial

import pytest
from harness import logs
from harness.faults import BROKER_DOWN
from harness.gateway import CONNECTION_RETRIED
from harness.http_api import HttpApi

from .support.host_clients import Credentials, under_java_load
from .support.images import load_images
from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.namespace import Namespace
from .support.tls import served_certificate
from .support.traefik import HTTP_PORT, TLS_PORT, parent_refs, running_traefik
from .support.wait import wait_for, wait_for_value

BOOTSTRAP_HOST, CONSOLE_HOST = "kafka.example.com", "console.example.com"
HOSTS = [BOOTSTRAP_HOST, *(f"kafka-{broker}.example.com" for broker in range(3))]
EVERYWHERE = {"labels": {"example.com/team": "data"}}
KINDS = "all,configmaps,secrets,sa,pvc,pdb,netpol,tlsroutes,httproutes,backendtlspolicies"


def listeners(gateway_listener="kafka"):
    secured = {"tls": True, "authentication": {"type": "scram-sha-512"}}
    routes = {
        "parentRefs": parent_refs(gateway_listener),
        "advertisedHostTemplate": "kafka-{nodeId}.example.com",
        "bootstrap": {"advertisedHost": BOOTSTRAP_HOST},
    }
    return [
        {"name": "pods", "port": 9092, **secured},
        {"name": "public", "port": 9094, "type": "tlsRoute", "configuration": routes, **secured},
    ]


class RoutedCredentials(Credentials):
    """Credentials whose Java clients resolve the listener's hosts to the Gateway's address."""

    def __init__(self, namespace, name, address):
        super().__init__(namespace, name)
        local = f"127.0.0.1 localhost {socket.gethostname()}\n"
        self.path("hosts").write_text(local + "".join(f"{address} {host}\n" for host in HOSTS))

    def java_command(self, *arguments, **options):
        java, *rest = super().java_command(*arguments, **options)
        return [java, f"-Djdk.net.hosts.file={self.path('hosts')}", *rest]


@pytest.fixture(scope="module")
def traefik(kind, operator):
    """The Gateway's address. The CRDs are installed after the operator has started."""
    with running_traefik(kind) as address:
        yield address


@pytest.fixture(scope="module")
def kafka(kind, traefik):
    load_images(kind, "gateway")
    route = {"parentRefs": parent_refs("web"), "hostnames": [CONSOLE_HOST]}
    with Namespace(kind, "routes") as namespace:
        kafka = KafkaCluster(namespace, "events", is_secured=True)
        with logs.expecting(*CONNECTION_RETRIED), kafka.starting():
            kafka.apply(
                listeners=listeners(),
                gateway={"httpRoute": route, "schemaRegistry": False},
                objectMetadata=[EVERYWHERE],
                config=NO_REBALANCE_DELAY,
            )
            namespace.wait_until_ready("kafkaclusters", kafka.name, section="gateway")
        kafka.add("KafkaUser", "app", listener="public")
        yield kafka


@pytest.fixture
def credentials(kafka, traefik):
    trusted = kafka.trusted_certificates("public")
    for host in HOSTS:
        handshake = partial(served_certificate, f"{traefik}:{TLS_PORT}", trusted, host)
        wait_for(f"Traefik passes {host} to a broker", handshake)
    return RoutedCredentials(kafka.namespace, "app", traefik)


def test_client_reaches_every_broker_through_its_route(kafka, credentials):
    assert credentials["bootstrap.servers"] == f"{BOOTSTRAP_HOST}:{TLS_PORT}"
    kafka.create_topic("orders", 6)
    credentials.java.assert_round_trip("orders", 100)


def test_console_is_reached_over_a_verified_https_backend(kafka, traefik, credentials):
    assert kafka.status()["gateway"]["url"].startswith("https:")
    anonymous = HttpApi(f"http://{traefik}:{HTTP_PORT}", headers={"Host": CONSOLE_HOST})
    user = anonymous.as_user("app", credentials["password"])
    wait_for_value("the status of a request", lambda: user.request("GET", "/topics").status, 200)
    assert anonymous.request("GET", "/topics").status == 401


def test_every_object_has_the_label(kafka):
    def names(selector):
        return set(kafka.namespace.kubectl("get", KINDS, "-o", "name", "-l", selector).split())

    assert names("app.kubernetes.io/instance=events,!example.com/team") == set()
    assert "persistentvolumeclaim/data-events-broker-0" in names("example.com/team=data")


def test_existing_claims_gain_and_lose_a_label_without_a_restart(kafka):
    backup = {"kinds": ["PersistentVolumeClaim"], "labels": {"backup": "daily"}}

    def counts():
        spec = kafka.namespace.get("statefulsets", "events-broker")["spec"]
        claims = kafka.namespace.list("persistentvolumeclaims", "backup=daily")
        return len(claims), "backup" in spec["volumeClaimTemplates"][0]["metadata"]["labels"]

    with kafka.no_restarts():
        for entries, expected in [([EVERYWHERE, backup], (3, True)), ([EVERYWHERE], (0, False))]:
            kafka.change(objectMetadata=entries)
            wait_for_value("the labeled claims and their template", counts, expected)
            kafka.wait_until_ready()


@pytest.mark.expect_warnings(*BROKER_DOWN, *CONNECTION_RETRIED)
def test_writes_continue_while_a_pod_is_replaced(kafka, credentials, tmp_path):
    kafka.create_topic("payments", 6)
    with under_java_load(credentials, "payments", tmp_path):
        kafka.replace_pod(1)


def test_status_reports_a_route_that_the_gateway_does_not_accept(kafka):
    with kafka.no_restarts():
        try:
            kafka.change(listeners=listeners("misspelled"))
            kafka.wait_until_not_ready("Waiting", mentions="NoMatchingParent")
        finally:
            kafka.change(listeners=listeners())
        kafka.wait_until_ready()
