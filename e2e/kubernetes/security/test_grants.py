"""KafkaUsers in another namespace get no more than the cluster grants to that namespace."""

import pytest

from ..support.host_clients import (
    ACCEPTED,
    Credentials,
    assert_librdkafka_round_trip,
    login,
    wait_for_login,
)
from ..support.namespace import Namespace
from ..support.wait import wait_for_value
from . import users
from .users import SCRAM, TLS, read_and_write, rule

GRANTS = [{"namespace": "shop", "prefixes": ["shop."]}]
USER = {"authorization": read_and_write("shop."), "quotas": {"producerByteRate": 1000000}}


@pytest.fixture(scope="module")
def shop(kind, kafka):
    with Namespace(kind, "shop") as namespace:
        yield namespace


@pytest.fixture(autouse=True)
def granted(kafka):
    set_grants(kafka, GRANTS)


def set_grants(kafka, grants):
    kafka.change(grants=grants)
    kafka.wait_until_ready()


def test_user_needs_a_grant_and_not_only_allowed_namespaces(kafka, shop):
    set_grants(kafka, None)
    kafka.declare("KafkaUser", "shop.app", shop, **USER)
    shop.wait_until_not_ready("kafkausers", "shop.app", "NotAllowed")
    assert users.state(kafka, "shop.app") == users.NO_STATE

    set_grants(kafka, GRANTS)
    shop.wait_until_ready("kafkausers", "shop.app")
    kafka.add("KafkaTopic", "shop.carts", partitions=3)
    credentials = Credentials(shop, "shop.app")
    wait_for_login(credentials.client_config())
    assert_librdkafka_round_trip(credentials, "shop.carts", 5)


def test_rules_outside_the_grant_are_omitted_and_reported(kafka, shop):
    kafka.add("KafkaUser", "shop.wide", shop, **USER)
    authorization = read_and_write(
        "shop.",
        rule("topic", "app.shared", "Read", pattern="literal"),
        rule("topic", "*", "Read", pattern="literal"),
        rule("topic", "shop", "Read"),
        {"resource": {"type": "cluster"}, "operations": ["Alter"]},
        rule("topic", "shop.", "Describe"),
    )
    shop.change("kafkausers", "shop.wide", authorization=authorization)
    assert "app.shared" in shop.wait_until_not_ready("kafkausers", "shop.wide", "NotAllowed")
    expected = users.read_and_write_acls("shop.") | {("TOPIC", "shop.", "DESCRIBE")}
    wait_for_value("the ACLs", lambda: users.acls(kafka, "shop.wide"), expected)


@pytest.mark.parametrize(
    "name, authentication", [("shop.root", SCRAM), ("shop.admin", TLS), ("bank.app", SCRAM)]
)
def test_super_user_or_name_outside_the_prefixes_is_rejected(kafka, shop, name, authentication):
    kafka.declare("KafkaUser", name, shop, authentication=authentication)
    shop.wait_until_not_ready("kafkausers", name, "NotAllowed")
    assert users.configs(kafka, name) == {}
    assert not shop.exists("secrets", name)


def test_existing_scram_user_is_neither_adopted_nor_deleted(kafka, credentials, shop):
    users.alter_user(kafka, "shop.old", "SCRAM-SHA-512=[iterations=4096,password=existing]")
    config = credentials("app").client_config()
    config |= {"sasl.username": "shop.old", "sasl.password": "existing"}
    wait_for_login(config)
    kafka.declare("KafkaUser", "shop.old", shop, **USER)
    shop.wait_until_not_ready("kafkausers", "shop.old", "AdoptionNotAllowed")
    shop.kubectl("delete", "kafkauser", "shop.old")
    assert users.state(kafka, "shop.old") == (set(), {"SCRAM-SHA-512": 4096})
    assert login(config) == ACCEPTED


def test_claim_is_recorded_in_the_clusters_namespace_until_the_user_is_deleted(kafka, shop):
    kafka.add("KafkaUser", "shop.claimed", shop, **USER)
    key = f"{kafka.status()['clusterId']}/shop.claimed"
    # The size of the user's ACLs follows the owner.
    owner = kafka.claims("kafkausers")[key].split()[0]
    assert owner == f"shop/{shop.uids('kafkausers')['shop.claimed']}"
    shop.kubectl("delete", "kafkauser", "shop.claimed", "--timeout=60s")
    assert key not in kafka.claims("kafkausers")


def test_removing_the_grant_revokes_the_users(kafka, shop):
    kafka.add("KafkaUser", "shop.revoked", shop, **USER)
    credentials = Credentials(shop, "shop.revoked")
    set_grants(kafka, None)
    users.wait_until_revoked(kafka, credentials)
    shop.wait_until_not_ready("kafkausers", "shop.revoked", "NotAllowed")
