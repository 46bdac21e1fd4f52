"""The life cycle: helm install, the first record, killed brokers and operators, helm uninstall."""

import time

import pytest
from harness.faults import BROKER_DOWN

from .support.commands import CommandError
from .support.kafka import KafkaCluster
from .support.load import under_load
from .support.operator import ACCESS_REVOKED, OPERATOR_KILLED
from .support.tools import numbers, pod_clients
from .support.wait import wait_for


@pytest.fixture(scope="module")
def kafka(module_namespace):
    return KafkaCluster(module_namespace, "demo").create()


def test_first_record_is_acknowledged_after_helm_install(operator, namespace):
    with operator.uninstalled():
        started = time.monotonic()
    KafkaCluster(namespace, "demo").create()
    pod_clients(namespace, "demo-bootstrap:9092").produce("first", 1)
    print(f"{time.monotonic() - started:.1f} s from helm install to the first record (goal: 60 s)")


def test_namespace_can_be_deleted_after_helm_uninstall(operator, namespace):
    kafka = KafkaCluster(namespace, "demo").create()
    kafka.add("KafkaTopic", "orphan", deletionPolicy="Delete")
    with operator.uninstalled():
        namespace.delete(is_graceful=True)


def test_pods_in_another_namespace_produce_and_consume(kafka, namespace):
    pod_clients(namespace, kafka.bootstrap).assert_round_trip("orders", 1000)


def test_status_lists_the_bootstrap_address_and_the_brokers(kafka):
    address = kafka.listener("plain")["bootstrapServers"]
    assert address == f"demo-bootstrap.{kafka.namespace.name}.svc:9092"
    brokers = [(entry["id"], entry["pod"], entry["ready"]) for entry in kafka.status()["brokers"]]
    assert brokers == [(n, f"demo-broker-{n}", True) for n in range(3)]


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_killed_broker_restarts_without_a_failed_write(kafka):
    with kafka.restarting_only(1), under_load(kafka, "steady"):
        kafka.replace_pod(1, "--grace-period=0", "--force")


@pytest.mark.expect_warnings(*OPERATOR_KILLED)
def test_killed_operator_is_replaced_and_reconciles(operator, kafka):
    with kafka.no_restarts():
        operator.force_delete_pod()
        kafka.namespace.kubectl("delete", "service", "demo-bootstrap")
        wait_for("the Service is back", lambda: kafka.namespace.get("services", "demo-bootstrap"))
        kafka.wait_until_ready()


@pytest.mark.expect_warnings(*ACCESS_REVOKED)
def test_operator_serves_listed_namespaces_and_extends_the_default_roles(
    operator, kafka, namespace
):
    def may(user, *action):
        try:
            return namespace.kubectl("auth", "can-i", f"--as={user}", *action).strip() == "yes"
        except CommandError as error:
            assert str(error).startswith("kubectl: no"), error
            return False

    watched = [kafka.namespace.name, namespace.name]
    with operator.configured(watchNamespaces=watched, createAggregateRoles=True):
        kafka.change(allowedNamespaces=[namespace.name])
        kafka.wait_until_ready()
        kafka.add("KafkaTopic", "listed", namespace)
        namespace.kubectl("delete", "kafkatopic", "listed")
        account = f"system:serviceaccount:{operator.namespace.name}:millrace"
        assert may(account, "get", "secrets")
        assert not may(account, "get", "secrets", "--namespace=default")

        for role in ("view", "edit"):
            namespace.kubectl("create", "rolebinding", role, "--clusterrole", role, "--user", role)
            wait_for(f"{role} can read", lambda: may(role, "list", "kafkatopics"))
        assert not may("view", "patch", "kafkatopics")
        assert may("edit", "patch", "kafkatopics")
        assert may("edit", "patch", "kafkaclusters", "--subresource=scale")
        assert not may("edit", "patch", "kafkatopics", "--subresource=status")


def test_reinstalling_the_operator_leaves_clusters_untouched(operator, kafka):
    # With this policy, deleting the KafkaTopic normally needs an operator.
    kafka.add("KafkaTopic", "orphan", deletionPolicy="Delete")
    with kafka.no_restarts():
        with operator.uninstalled():
            kafka.clients.produce("orphan", 10)
            kafka.namespace.kubectl("delete", "kafkatopic", "orphan", "--timeout=10s")
        kafka.wait_until_ready()
        assert kafka.clients.consume("orphan", 10) == numbers(10)


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_deleted_cluster_keeps_its_volumes_and_returns_with_its_data(kafka):
    kafka.clients.produce("kept", 1000)
    kafka.delete()
    assert len(kafka.namespace.list("persistentvolumeclaims")) == 3
    kafka.create()
    assert kafka.clients.consume("kept", 1000) == numbers(1000)
