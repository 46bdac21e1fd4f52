"""Cases for the transaction coordinator's requests.

Every case specifies the error codes that Kafka must return.
"""

import time

from harness.protocol import CLOSED

from .cases import cases_of, closes_connections, differential
from .transactions import (
    ABORT,
    COMMIT,
    OFFSETS_TOPIC,
    STATE_TOPIC,
    V1,
    V2,
    Producer,
    create_topic,
    fenced_error,
    read,
    send,
    wait_for_coordinators,
)

MAX_TIMEOUT_MS = 900_000  # The default of transaction.max.timeout.ms.


@differential
def test_txn_find_coordinator(broker):
    wait_for_coordinators(broker)
    for version in broker.versions("FindCoordinator")[1:]:  # Version 0 has no key type.
        case = cases_of(f"FindCoordinator v{version}")

        def find(*keys):
            body = {"KeyType": 1, "Key": "".join(keys), "CoordinatorKeys": keys}
            return send(broker, "FindCoordinator", version, body)

        yield case("a transactional id", find(broker.name("a")))
        yield case("an empty transactional id", find(""))
        if version >= 4:
            yield case("two transactional ids", find(broker.name("a"), broker.name("b")))
            yield case("a transactional id twice", find(broker.name("a"), broker.name("a")))
            yield case("no transactional ids", find())


@closes_connections("InitProducerId version 6 is not supported")
@differential
def test_txn_init(broker):
    wait_for_coordinators(broker)
    body = {
        "TransactionalId": broker.name("two-phase"),
        "TransactionTimeoutMs": 1,
        "Enable2Pc": True,
    }
    yield broker.case("InitProducerId", 6, "two-phase commit", body, CLOSED)
    for version in broker.versions("InitProducerId"):
        case = cases_of(f"InitProducerId v{version}")
        producer = Producer(broker, broker.name(f"init-{version}"))
        for timeout_ms in (0, -1, MAX_TIMEOUT_MS + 1):
            response = producer.init(version, timeout_ms)
            yield case(f"a timeout of {timeout_ms} ms", response, "INVALID_TRANSACTION_TIMEOUT")
        yield case("state after the errors", producer.describe(), "TRANSACTIONAL_ID_NOT_FOUND")
        yield case("a new transactional id", producer.init(version))
        yield case("state of the new id", producer.describe())
        yield case("a known id, with the maximum timeout", producer.init(version, MAX_TIMEOUT_MS))
        yield case("state of the known id", producer.describe())
        if version >= 3:
            yield from init_with_expected_epoch(broker, version)
        for protocol in (V1, V2):
            yield from init_during_transaction(broker, version, protocol)


def init_with_expected_epoch(broker, version):
    """A producer that sends its id and epoch gets the next epoch, and may retry (KIP-360)."""
    case, fenced = cases_of(f"InitProducerId v{version}, expected epoch"), fenced_error(version, 4)
    producer = Producer.start(broker, f"resume-{version}", epoch=2)
    for name, changes, error in (
        ("the epoch that another producer fenced", {"epoch": 1}, fenced),
        ("a future epoch", {"epoch": 3}, fenced),
        ("a wrong producer id", {"id": producer.id + 1_000_000}, fenced),
        ("an id without an epoch", {"epoch": -1}, "INVALID_REQUEST"),
        ("an epoch without an id", {"id": -1}, "INVALID_REQUEST"),
    ):
        yield case(name, producer.copy(**changes).init(version, resume=True), error)
    before = producer.copy()
    yield case("the current epoch", producer.init(version, resume=True))
    yield case("a retry", before.copy().init(version, resume=True))
    yield case("state after the retry", producer.describe())
    yield case("the current epoch again", producer.init(version, resume=True))
    yield case("a retry of the request before", before.init(version, resume=True), fenced)
    unknown = producer.copy(transactional_id=broker.name(f"resume-unknown-{version}"))
    yield case("an unknown transactional id", unknown.init(version, resume=True))


def init_during_transaction(broker, version, protocol):
    case = cases_of(f"InitProducerId v{version}, {protocol.name}")
    busy, fenced = "CONCURRENT_TRANSACTIONS", fenced_error(version, 4)
    topic = f"reinit-{version}-{protocol.name}"
    create_topic(broker, topic)
    producer = Producer.start(broker, topic)
    yield case("the first batch", producer.write(protocol, topic))
    zombie = producer.copy()
    yield case("an open transaction", producer.init(version, retry=False), busy)
    yield case("state after the abort", producer.describe())
    yield case("the retry after the abort", producer.init(version))
    yield case("state after the retry", producer.describe())
    response = zombie.produce(protocol.produce, topic)
    yield case("the zombie produces", response, "INVALID_PRODUCER_EPOCH")
    yield case("the zombie commits", zombie.end(protocol.end, COMMIT), "PRODUCER_FENCED")
    yield case("the zombie aborts", zombie.end(protocol.end, ABORT), "PRODUCER_FENCED")
    yield case("the successor produces", producer.write(protocol, topic))
    yield case("the successor commits", producer.end(protocol.end, COMMIT))
    yield case("after a commit", producer.init(version))
    yield case("state after a commit and InitProducerId", producer.describe())
    if version >= 3:
        yield case("the zombie sends its epoch", zombie.init(version, resume=True), fenced)
        producer.write(protocol, topic)
        response = producer.init(version, resume=True, retry=False)
        yield case("an open transaction, with the current epoch", response, busy)
        yield case("the retry with that epoch", producer.init(version, resume=True))
        yield case("state after the retry with that epoch", producer.describe())
        producer.write(protocol, topic)
        before = producer.copy()
        producer.end(protocol.end, COMMIT)
        yield case("the epoch of the committed transaction", before.init(version, resume=True))
    yield case("the log", read(broker, topic))
    if version >= 3:
        before.write(protocol, topic)
        # Kafka checks the expected epoch only after it has aborted the open transaction.
        response = zombie.init(version, resume=True, retry=False)
        yield case("an open transaction, with the zombie's epoch", response, busy)
        yield case("the retry with the zombie's epoch", zombie.init(version, resume=True), fenced)
        yield case("state after the zombie's retry", producer.describe())


@differential
def test_txn_add_partitions(broker):
    wait_for_coordinators(broker)
    broker.create("add-a", 3)
    broker.create("add-b")
    for version in broker.versions("AddPartitionsToTxn"):
        case = cases_of(f"AddPartitionsToTxn v{version}")
        producer = Producer.start(broker, f"add-{version}", epoch=2)
        add = producer.add_partitions
        for name, invalid, error in producer.invalid_copies(fenced_error(version, 2)):
            yield case(name, invalid.add_partitions(version, {"add-a": [0]}), error)
        unknown, skipped = "UNKNOWN_TOPIC_OR_PARTITION", "OPERATION_NOT_ATTEMPTED"
        for name, partitions, *errors in (
            ("an unknown topic", {"missing": [0]}, unknown),
            ("a negative partition", {"add-a": [-1]}, unknown),
            ("a known and an unknown topic", {"add-a": [0], "missing": [0]}, skipped, unknown),
            ("a known and an unknown partition", {"add-a": [0, 9]}, skipped, unknown),
        ):
            yield case(name, add(version, partitions), *errors)
        response = producer.copy(epoch=0).add_partitions(version, {"missing": [0]})
        yield case("an unknown topic and an old epoch", response, unknown)
        for topic in (OFFSETS_TOPIC, STATE_TOPIC) if version < 4 else ():
            response = add(version, {topic: [0], "add-a": [0]})
            yield case(
                f"{topic} and a known topic", response, "TOPIC_AUTHORIZATION_FAILED", skipped
            )
        yield case("state after the errors", producer.describe())
        yield case("a partition", add(version, {"add-a": [0]}))
        yield case("the same partition again", add(version, {"add-a": [0]}))
        yield case("a partition twice", add(version, {"add-a": [1, 1]}))
        yield case("two topics", add(version, {"add-a": [0, 2], "add-b": [0]}))
        if version >= 4:  # Brokers send these versions, also on behalf of the group coordinator.
            yield case(OFFSETS_TOPIC, add(version, {OFFSETS_TOPIC: [0]}))
        yield case("state after adding", producer.describe())
        yield case("abort", producer.end(V1.end, ABORT))
        yield case("no topics", add(version, {}))
        yield case("a topic without partitions", add(version, {"add-a": []}))
        yield case("state after adding nothing", producer.describe())
        if version >= 4:
            yield from verify_partitions(broker, version)


def verify_partitions(broker, version):
    case = cases_of(f"AddPartitionsToTxn v{version}, verify only")
    producer = Producer.start(broker, f"verify-{version}", epoch=2)
    absent = "TRANSACTION_ABORTABLE"

    def verify(indexes, producer=producer):
        return producer.add_partitions(version, {"add-a": indexes}, verify_only=True)

    yield case("no open transaction", verify([0]), absent)
    yield case("state after verifying", producer.describe())
    producer.add_partitions(version, {"add-a": [0]})
    yield case("an added partition", verify([0]))
    yield case("an added and another partition", verify([0, 1]), absent)
    errors = ("OPERATION_NOT_ATTEMPTED", "UNKNOWN_TOPIC_OR_PARTITION")
    yield case("an added and an unknown partition", verify([0, 9]), *errors)
    for name, invalid, error in producer.invalid_copies("PRODUCER_FENCED"):
        yield case(name, verify([0], invalid), error)
    adding = Producer.start(broker, f"verify-{version}-adding")
    fenced = Producer.start(broker, f"verify-{version}-fenced").copy(epoch=5)
    entries = [
        producer.transaction({"add-a": [0, 1]}, verify_only=True),
        adding.transaction({"add-a": [1], "add-b": [0]}),
        fenced.transaction({"add-b": [0]}),
    ]
    response = send(broker, "AddPartitionsToTxn", version, {"Transactions": entries})
    yield case("batched with a valid and a fenced addition", response, absent, "PRODUCER_FENCED")
    yield case("state of the valid addition", adding.describe())
    producer.end(V1.end, COMMIT)
    yield case("after the commit", verify([0]), absent)


@differential
def test_txn_describe_and_list(broker):
    wait_for_coordinators(broker)
    create_topic(broker, "list", 2)
    labels = ("empty", "ongoing", "committed", "aborted")
    producers = [Producer.start(broker, f"list-{label}") for label in labels]
    _, ongoing, committed, aborted = producers
    for producer in (ongoing, committed, aborted):
        producer.write(V2, "list", (0, 1))
    committed.end(V2.end, COMMIT)
    aborted.end(V2.end, ABORT)
    ids = [producer.transactional_id for producer in producers]

    case = cases_of("DescribeTransactions v0")
    for name, requested, *errors in (
        ("an id in each state", ids),
        ("no ids", []),
        ("an id twice", [ids[1], ids[1]]),
        ("an empty id", [""], "INVALID_REQUEST"),
        (
            "a known and an unknown id",
            [ids[0], broker.name("missing")],
            "TRANSACTIONAL_ID_NOT_FOUND",
        ),
    ):
        response = send(broker, "DescribeTransactions", 0, {"TransactionalIds": requested})
        yield case(name, response, *errors)

    time.sleep(0.01)  # The duration filter needs the transactions to be older than 0 ms.
    states = ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit"]
    states += ["CompleteAbort", "PrepareEpochFence", "Dead"]
    filters = (
        (0, "no filters", {}),
        *((0, f"the state {state}", {"StateFilters": [state]}) for state in states),
        (0, "two states", {"StateFilters": ["Empty", "Ongoing"]}),
        (0, "an unknown state", {"StateFilters": ["ongoing"]}),
        (0, "a known and an unknown state", {"StateFilters": ["Ongoing", "Other"]}),
        (0, "two producer ids", {"ProducerIdFilters": [ongoing.id, aborted.id]}),
        (0, "an unknown producer id", {"ProducerIdFilters": [ongoing.id + 1_000_000]}),
        (
            0,
            "a state and producer ids",
            {"StateFilters": ["Ongoing", "Empty"], "ProducerIdFilters": [ongoing.id, aborted.id]},
        ),
        (1, "a duration of 0", {"DurationFilter": 0}),
        (1, "a duration of an hour", {"DurationFilter": 3_600_000}),
        (1, "a duration of -5", {"DurationFilter": -5}),
        (1, "a duration and a state", {"DurationFilter": 0, "StateFilters": ["Ongoing"]}),
        (2, "a pattern", {"TransactionalIdPattern": ".*-list-(empty|ab[a-z]+)"}),
        (2, "a pattern that matches only a part", {"TransactionalIdPattern": "list-empty"}),
        (2, "an empty pattern", {"TransactionalIdPattern": ""}),
        (
            2,
            "a pattern and a state",
            {"TransactionalIdPattern": ".*ed", "StateFilters": states[:5]},
        ),
    )
    for version in broker.versions("ListTransactions"):
        case = cases_of(f"ListTransactions v{version}")
        for first_version, name, body in filters:
            if version >= first_version:
                response = send(broker, "ListTransactions", version, body)
                if isinstance(response, dict):  # Ignore the ids of other cases.
                    listed = response["TransactionStates"]
                    listed[:] = [state for state in listed if state["TransactionalId"] in ids]
                yield case(name, response)
        if version >= 2:
            response = send(broker, "ListTransactions", version, {"TransactionalIdPattern": "("})
            yield case("an invalid pattern", response, "INVALID_REGULAR_EXPRESSION")
