"""The guide for migrating from Apache Kafka: a first attempt backs out, two teams that share a
topic move at different times, and everything then goes back to Kafka."""

from harness import wait_until
from harness.clients import create_topic, produce
from harness.security import SecuredCluster, acl, create_acls, password, sasl_login

from .guide import BACK_TO_KAFKA, MIGRATION
from .records import assert_read_only, assert_same_records, numbered, read_in_group, values


class Shop:
    """Writes orders that are numbered by their offsets. Each team's group must read each once."""

    def __init__(self):
        self.written = 0
        self.consumed = {"billing": 0, "shipping": 0}

    def write(self, cluster):
        orders = range(self.written, self.written + 100)
        produce(cluster, "orders", numbered(orders), sasl_login("shop"))
        self.written = orders.stop

    def read(self, cluster, group, count):
        expected = range(self.consumed[group], self.consumed[group] + count)
        assert list(map(int, read_in_group(cluster, group, ["orders"], count))) == list(expected)
        self.consumed[group] = expected.stop


def test_two_teams_move_one_by_one_and_go_back(kafka, start_cluster, administrator):
    old = start_cluster(SecuredCluster, system=kafka, users=["shop"])
    new = start_cluster(SecuredCluster)
    create_acls(old, acl("shop", "TOPIC", "orders", "WRITE"))
    create_topic(old, "orders")
    shop = Shop()
    shop.write(old)
    shop.read(old, "billing", 30)
    shop.read(old, "shipping", 20)

    administrator.connect(old, new)
    (administrator.directory / "shop-password.txt").write_text(password("shop"))
    administrator.follow(MIGRATION, "Check the source")
    administrator.follow(MIGRATION, "Create users and schemas")
    administrator.follow(MIGRATION, "Copy")
    assert_read_only(new, "orders")

    # The applications stay on Kafka, and are not affected.
    administrator.stop_copiers()
    administrator.follow(MIGRATION, "Back out")
    shop.write(old)

    # Nothing waits for the copier between the applications' last requests and each move.
    administrator.follow(MIGRATION, "Copy")
    shop.read(old, "billing", 120)
    administrator.follow(MIGRATION, "Move a team's consumers")
    shop.write(old)
    shop.read(new, "billing", 100)
    shop.read(old, "shipping", 200)

    administrator.follow(MIGRATION, "Move a topic's producers")
    assert_same_records(old, new, "orders")
    administrator.follow(BACK_TO_KAFKA, "Keep Kafka up to date")
    shop.write(new)
    shop.read(new, "billing", 120)
    shop.read(new, "shipping", 110)
    wait_until("Kafka has the new orders", lambda: len(values(old, "orders")) == shop.written)

    administrator.follow(BACK_TO_KAFKA, "Go back")
    administrator.stop_copiers()
    shop.write(old)
    for group, consumed in list(shop.consumed.items()):
        shop.read(old, group, shop.written - consumed)
