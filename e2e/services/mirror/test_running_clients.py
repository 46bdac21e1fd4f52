"""Clients that reach the target without a restart continue correctly, or get an error."""

from contextlib import closing

import pytest
from confluent_kafka import Producer
from harness import SYSTEMS, Cluster
from harness.clients import TIMEOUT_S, create_topic, produce
from harness.mirror import Copier
from harness.topic_data import commit
from harness.wait import assert_stays, wait_until

from . import records
from .running_clients import GROUP_PROTOCOLS, JavaClients, LibrdkafkaClients, MovableAddress

TOPICS = ("orders", "idempotent", "transactional")


class ClusterAtAddress(Cluster):
    def __init__(self, *arguments, address, **options):
        super().__init__(*arguments, **options)
        address.add_listener(self.nodes[1], self.ports.take())


@pytest.fixture
def address():
    with closing(MovableAddress()) as address:
        yield address


@pytest.fixture
def source(request, start_cluster, address):
    source = start_cluster(ClusterAtAddress, system=SYSTEMS[request.param](), address=address)
    for topic in TOPICS:
        create_topic(source, topic)

    # The source's leader epochs are then above those of a new topic.
    source.nodes[1].stop()
    source.nodes[1].start()
    address.move_to(source)
    return source


@pytest.fixture
def target(start_cluster, address):
    return start_cluster(ClusterAtAddress, address=address)


@pytest.fixture
def copier(source, target, tmp_path):
    with Copier(tmp_path / "copier", source.client_config(), target.client_config()) as copier:
        copier.wait_until_mirroring(*TOPICS)
        yield copier


@pytest.fixture
def libraries(copier, address):
    with (
        closing(JavaClients(address.bootstrap)) as java,
        closing(LibrdkafkaClients(address.bootstrap)) as librdkafka,
    ):
        yield java, librdkafka
        print(java.results, librdkafka.results)


def write_orders(cluster, prefix, count):
    """Uses no producer ID, so that the tests decide which producers get the first IDs."""
    values = [f"{prefix}-{number}" for number in range(count)]
    produce(cluster, "orders", [(None, value) for value in values], {"enable.idempotence": False})
    return values


def assert_results(library, kinds, expected):
    for kind in kinds:
        results = library.results[kind]
        description = f"the {kind} client of {library.name} has {len(expected)} results"
        wait_until(description, lambda results=results: len(results) >= len(expected))
        assert results == expected, f"{library.name}, {kind}"


def wait_until_copied(target, orders):
    wait_until("orders are copied", lambda: len(records.values(target, "orders")) == len(orders))


@pytest.mark.parametrize("source", ["millrace"], indirect=True)
def test_consumers_that_are_ahead_of_the_mirror_wait(address, source, target, copier, libraries):
    kinds = ("assign", "strict")
    orders = write_orders(source, "copied", 10)
    wait_until_copied(target, orders)
    copier.kill()
    orders += write_orders(source, "late", 10)
    for library in libraries:
        for kind in kinds:
            library.consume(kind)
        assert_results(library, kinds, orders)

    address.move_to(target)
    assert_stays(
        "no consumer reports an error",
        lambda: all(library.results["strict"] == orders for library in libraries),
        duration_s=5,
    )

    copier.start()
    orders += write_orders(source, "after-switch", 10)
    for library in libraries:
        assert_results(library, kinds, orders)

    copier.promote()
    orders += write_orders(target, "promoted", 10)
    for library in libraries:
        assert_results(library, kinds, orders)


@pytest.mark.parametrize("source", ["kafka", "millrace"], indirect=True)
def test_clients_follow_a_forced_promotion(address, source, target, copier, libraries):
    consumers = ("assign", "strict", *GROUP_PROTOCOLS)
    groups = [f"{library.name}-{kind}" for library in libraries for kind in GROUP_PROTOCOLS]

    # The idempotent producers get the source's first two IDs.
    for kind in ("idempotent", "transactional"):
        for library in libraries:
            library.produce(kind, "old")
            assert_results(library, [kind], ["old"])

    for group in groups:
        commit(source, group, "orders", 0)
    for library in libraries:
        for kind in consumers:
            library.consume(kind)
    copied = write_orders(source, "copied", 10)
    wait_until_copied(target, copied)
    wait_until(
        "the groups' offsets are copied",
        lambda: all(records.committed_position(target, g, "orders").offset == 10 for g in groups),
    )

    # The consumers read records that the target never gets, and whose offsets it then reuses.
    copier.kill()
    before_switch = copied + write_orders(source, "lost", 10)
    for library in libraries:
        assert_results(library, consumers, before_switch)
    copier.promote("--force")
    new = write_orders(target, "new", 20)

    # The target's first two producers use the sequences that the source's will send next.
    for _ in libraries:
        local = Producer(target.client_config() | {"enable.idempotence": True})
        for _ in range(4):
            local.produce("idempotent", "local")
            assert local.flush(TIMEOUT_S) == 0

    address.move_to(target)
    for library in libraries:
        assert_results(library, ("assign", *GROUP_PROTOCOLS), before_switch + new)
        assert_results(library, ["strict"], [*before_switch, library.truncation_error])

    for library in libraries:
        library.produce("transactional", "new")
        assert_results(library, ["transactional"], ["old", "failed"])
    assert records.values(target, "transactional") == [b"old", b"old"]

    values = ["a", "b", "c"]
    for library in libraries:
        for value in values:
            library.produce("idempotent", value)
        assert_results(library, ["idempotent"], ["old", *values])
    stored = [value.decode() for value in records.values(target, "idempotent")]
    assert stored == ["old"] * 2 + ["local"] * 8 + values * 2
