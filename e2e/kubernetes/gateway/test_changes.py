"""The gateway through deleted pods, rotated credentials, OIDC, and its own removal."""

import pytest
from harness.faults import BROKER_DOWN

from ..support.host_servers import IdentityProvider
from ..support.wait import wait_for, wait_for_value
from .client import (
    BROKER_UNREACHABLE,
    REGISTRY,
    REST,
    SELECTOR,
    VERSIONS,
    assert_round_trip,
    eventually,
    register,
)

pytestmark = pytest.mark.timeout(600)

# Removing a gateway revokes its user while its pods are still terminating.
USER_REVOKED = (
    "(cannot read the schemas|the schema registry is unavailable): "
    "(not authorized|The client lacks permission)"
)


@pytest.fixture(scope="module")
def provider(kind, tmp_path_factory):
    with IdentityProvider(kind.host_address(), tmp_path_factory.mktemp("provider")) as provider:
        yield provider


def test_deleting_each_pod_loses_no_schema_and_no_committed_offset(kafka, gateway):
    kafka.add("KafkaTopic", "views", partitions=3)
    rest, registry = gateway.service(REST, "admin"), gateway.service(REGISTRY)
    assert_round_trip(rest, "views", range(100))
    before = len(registry.get(VERSIONS))
    for index, pod in enumerate(gateway.pods()):
        gateway.namespace.kubectl("delete", "pod", pod)
        eventually("a schema is registered", lambda: register(registry, f"field{index}"))
        gateway.namespace.kubectl("rollout", "status", "deployment/events-gateway")
    assert_round_trip(rest, "views", range(100, 200))
    assert registry.get(VERSIONS) == list(range(1, before + 3))


def test_new_password_of_the_registry_restarts_only_the_gateway(kafka, gateway):
    pods = gateway.pods()
    with kafka.no_restarts():
        kafka.namespace.change("kafkausers", "events-gateway", authentication={"rotation": 1})
        gateway.wait_until_replaced(pods)
        eventually(
            "a schema is registered", lambda: register(gateway.service(REGISTRY), "password")
        )


def test_new_cluster_ca_restarts_only_the_gateway(kafka, gateway):
    pods, certificates = gateway.pods(), gateway.status()["certificates"]
    with kafka.no_restarts():
        kafka.change(clusterCa={"rotation": 1})
        gateway.wait_until_replaced(pods)
        eventually("a schema is registered", lambda: register(gateway.service(REGISTRY), "ca"))
    assert gateway.status()["certificates"] != certificates


@pytest.mark.expect_warnings(USER_REVOKED)
def test_removing_the_field_deletes_the_gateway_and_its_user_but_no_schema(kafka, gateway):
    def remains():
        kinds = (
            "pods,deployments,services,configmaps,serviceaccounts,networkpolicies,pdb,kafkausers"
        )
        return gateway.status() or namespace.kubectl("get", kinds, "--selector", SELECTOR)

    namespace = kafka.namespace
    with kafka.no_restarts():
        kafka.change(gateway=None)
        wait_for_value("the remains of the gateway", remains, "", interval_s=1)
        assert namespace.secret("events-gateway-files") == {}
        wait_for("the URL is gone", lambda: "schema.registry.url" not in namespace.secret("shop"))
        acls = kafka.tool("kafka-acls", "--list")
        assert "User:shop" in acls and "schema-registry" not in acls

        kafka.change(gateway={})
        gateway.wait_until_ready()
        subjects = eventually("it is back", lambda: gateway.service(REGISTRY).get("/subjects"))
        assert subjects == ["orders-value"]


@pytest.mark.expect_warnings(*BROKER_DOWN, *BROKER_UNREACHABLE)
def test_oidc_and_read_only_mode_take_effect_once_the_secret_exists(kafka, gateway, provider):
    pods = gateway.pods()
    kafka.namespace.apply_secret("login-ca", {"ca.crt": provider.certificate.read_text()})
    listener = {"name": "sso", "port": 9094, "authentication": provider.authentication("login-ca")}
    secret = {"secretKeyRef": {"name": "login", "key": "secret"}}
    kafka.change(
        listeners=[*kafka.spec()["listeners"], listener],
        gateway={"oidc": {"clientId": "console", "clientSecret": secret}, "readOnly": True},
    )
    message = kafka.wait_until_not_ready("InvalidSecret", section="gateway")
    assert "Secret login: it does not exist" in message
    # The missing Secret stops neither the change to the brokers nor the old pods.
    kafka.wait_until_ready()
    assert gateway.pods() == pods

    kafka.namespace.apply_secret("login", {"secret": "7f3a"})
    gateway.wait_until_replaced(pods)
    anonymous = gateway.service(REST).anonymous()
    location = anonymous.request("GET", "/api/oidc/login").headers["Location"]
    assert location.startswith(f"{provider.url}/authorize?") and "client_id=console" in location
    api = anonymous.with_token(provider.token("admin"))
    assert api.get("/api/registry/subjects") == ["orders-value"]
    api.request("DELETE", "/api/groups/views").assert_error(403)
