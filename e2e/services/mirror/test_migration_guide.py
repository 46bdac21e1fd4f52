"""The guide for migrating from Apache Kafka, with a first attempt that backs out."""

from harness.clients import create_topic, produce
from harness.security import SecuredCluster, acl, create_acls, password, sasl_login

from .guide import MIGRATION
from .records import assert_read_only, assert_same_records, numbered, read_in_group


def test_guide_backs_out_and_then_migrates(kafka, start_cluster, administrator):
    old = start_cluster(SecuredCluster, system=kafka, users=["shop"])
    new = start_cluster(SecuredCluster)
    create_acls(old, acl("shop", "TOPIC", "orders", "WRITE"))
    create_topic(old, "orders")
    produce(old, "orders", numbered(range(100)))
    consumed = read_in_group(old, "billing", ["orders"], 30)

    administrator.connect(old, new)
    (administrator.directory / "shop-password.txt").write_text(password("shop"))
    administrator.follow(MIGRATION, "Check the source")
    administrator.follow(MIGRATION, "Create users and schemas")
    administrator.follow(MIGRATION, "Copy")
    assert_read_only(new, "orders")

    # The applications stay on Kafka, and are not affected.
    administrator.stop_copiers()
    administrator.follow(MIGRATION, "Back out")
    produce(old, "orders", numbered(range(100, 200)), sasl_login("shop"))

    # Nothing waits for the copier between the applications' last requests and the switch.
    administrator.follow(MIGRATION, "Copy")
    produce(old, "orders", numbered(range(200, 300)), sasl_login("shop"))
    consumed += read_in_group(old, "billing", ["orders"], 220)
    administrator.follow(MIGRATION, "Switch")
    assert_same_records(old, new, "orders")

    produce(new, "orders", numbered(range(300, 400)), sasl_login("shop"))
    consumed += read_in_group(new, "billing", ["orders"], 150)
    assert list(map(int, consumed)) == list(range(400))
