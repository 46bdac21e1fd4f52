"""Cases for the transaction coordinator's requests.

transaction_data_cases.py covers the partitions of a transaction, and transaction_offset_cases.py
its consumer offsets. Every case specifies the error codes that Kafka must return.
"""

import time

from protocol import CLOSED
from transaction_client import (
    ABORT,
    COMMIT,
    OFFSETS_TOPIC,
    OUTCOMES,
    STATE_TOPIC,
    V1,
    V2,
    Producer,
    await_coordinators,
    cases_of,
    create_topic,
    fenced_error,
    poll,
    read,
    send,
    state_of,
)

MAX_TIMEOUT_MS = 900_000  # The default of transaction.max.timeout.ms.
# By default, Kafka looks for timed-out transactions every 10 seconds.
TIMEOUT_ABORT_WAIT_S = 30


def txn_find_coordinator(side):
    await_coordinators(side)
    for v in side.versions("FindCoordinator")[1:]:  # Version 0 has no key type.
        case = cases_of(f"FindCoordinator v{v}")

        def find(*keys, v=v):
            body = {"KeyType": 1, "Key": "".join(keys), "CoordinatorKeys": keys}
            return send(side, "FindCoordinator", v, body)

        yield case("a transactional id", find(side.name("a")))
        yield case("an empty transactional id", find(""))
        if v >= 4:
            yield case("two transactional ids", find(side.name("a"), side.name("b")))
            yield case("a transactional id twice", find(side.name("a"), side.name("a")))
            yield case("no transactional ids", find())


def txn_init(side):
    await_coordinators(side)
    for v in side.versions("InitProducerId"):
        case = cases_of(f"InitProducerId v{v}")
        producer = Producer(side, side.name(f"init-{v}"))
        for timeout_ms in (0, -1, MAX_TIMEOUT_MS + 1):
            response = producer.init(v, timeout_ms)
            yield case(f"a timeout of {timeout_ms} ms", response, "INVALID_TRANSACTION_TIMEOUT")
        yield case("state after the errors", producer.describe(), "TRANSACTIONAL_ID_NOT_FOUND")
        yield case("a new transactional id", producer.init(v))
        yield case("state of the new id", producer.describe())
        yield case("a known id, with the maximum timeout", producer.init(v, MAX_TIMEOUT_MS))
        yield case("state of the known id", producer.describe())
        if v >= 3:
            yield from init_with_expected_epoch(side, v)
        for protocol in (V1, V2):
            yield from init_during_transaction(side, v, protocol)
    body = {"TransactionalId": side.name("two-phase"), "TransactionTimeoutMs": 1, "Enable2Pc": True}
    yield "InitProducerId v6: two-phase commit", side.request("InitProducerId", 6, body), CLOSED


def init_with_expected_epoch(side, v):
    """A producer that sends its id and epoch gets the next epoch, and may retry (KIP-360)."""
    case, fenced = cases_of(f"InitProducerId v{v}, expected epoch"), fenced_error(v, 4)
    producer = Producer.start(side, f"resume-{v}", epoch=2)
    for name, changes, error in (
        ("the epoch that another producer fenced", {"epoch": 1}, fenced),
        ("a future epoch", {"epoch": 3}, fenced),
        ("a wrong producer id", {"id": producer.id + 1_000_000}, fenced),
        ("an id without an epoch", {"epoch": -1}, "INVALID_REQUEST"),
        ("an epoch without an id", {"id": -1}, "INVALID_REQUEST"),
    ):
        yield case(name, producer.copy(**changes).init(v, resume=True), error)
    before = producer.copy()
    yield case("the current epoch", producer.init(v, resume=True))
    yield case("a retry", before.copy().init(v, resume=True))
    yield case("state after the retry", producer.describe())
    yield case("the current epoch again", producer.init(v, resume=True))
    yield case("a retry of the request before", before.init(v, resume=True), fenced)
    unknown = producer.copy(transactional_id=side.name(f"resume-unknown-{v}"))
    yield case("an unknown transactional id", unknown.init(v, resume=True))


def init_during_transaction(side, v, protocol):
    case = cases_of(f"InitProducerId v{v}, {protocol.name}")
    busy, fenced = "CONCURRENT_TRANSACTIONS", fenced_error(v, 4)
    topic = f"reinit-{v}-{protocol.name}"
    create_topic(side, topic)
    producer = Producer.start(side, topic)
    yield case("the first batch", producer.write(protocol, topic))
    zombie = producer.copy()
    yield case("an open transaction", producer.init(v, retry=False), busy)
    yield case("state after the abort", producer.describe())
    yield case("the retry after the abort", producer.init(v))
    yield case("state after the retry", producer.describe())
    response = zombie.produce(protocol.produce, topic)
    yield case("the zombie produces", response, "INVALID_PRODUCER_EPOCH")
    yield case("the zombie commits", zombie.end(protocol.end, COMMIT), "PRODUCER_FENCED")
    yield case("the zombie aborts", zombie.end(protocol.end, ABORT), "PRODUCER_FENCED")
    yield case("the successor produces", producer.write(protocol, topic))
    yield case("the successor commits", producer.end(protocol.end, COMMIT))
    yield case("after a commit", producer.init(v))
    yield case("state after a commit and InitProducerId", producer.describe())
    if v >= 3:
        yield case("the zombie sends its epoch", zombie.init(v, resume=True), fenced)
        producer.write(protocol, topic)
        response = producer.init(v, resume=True, retry=False)
        yield case("an open transaction, with the current epoch", response, busy)
        yield case("the retry with that epoch", producer.init(v, resume=True))
        yield case("state after the retry with that epoch", producer.describe())
        producer.write(protocol, topic)
        before = producer.copy()
        producer.end(protocol.end, COMMIT)
        yield case("the epoch of the committed transaction", before.init(v, resume=True))
    yield case("the log", read(side, topic))
    if v >= 3:
        before.write(protocol, topic)
        # Kafka checks the expected epoch only after it has aborted the open transaction.
        response = zombie.init(v, resume=True, retry=False)
        yield case("an open transaction, with the zombie's epoch", response, busy)
        yield case("the retry with the zombie's epoch", zombie.init(v, resume=True), fenced)
        yield case("state after the zombie's retry", producer.describe())


def txn_add_partitions(side):
    await_coordinators(side)
    side.create("add-a", 3)
    side.create("add-b")
    for v in side.versions("AddPartitionsToTxn"):
        case = cases_of(f"AddPartitionsToTxn v{v}")
        producer = Producer.start(side, f"add-{v}", epoch=2)
        add = producer.add_partitions
        for name, invalid, error in producer.invalid_copies(fenced_error(v, 2)):
            yield case(name, invalid.add_partitions(v, {"add-a": [0]}), error)
        unknown, skipped = "UNKNOWN_TOPIC_OR_PARTITION", "OPERATION_NOT_ATTEMPTED"
        for name, partitions, *errors in (
            ("an unknown topic", {"missing": [0]}, unknown),
            ("a negative partition", {"add-a": [-1]}, unknown),
            ("a known and an unknown topic", {"add-a": [0], "missing": [0]}, skipped, unknown),
            ("a known and an unknown partition", {"add-a": [0, 9]}, skipped, unknown),
        ):
            yield case(name, add(v, partitions), *errors)
        response = producer.copy(epoch=0).add_partitions(v, {"missing": [0]})
        yield case("an unknown topic and an old epoch", response, unknown)
        for topic in (OFFSETS_TOPIC, STATE_TOPIC) if v < 4 else ():
            response = add(v, {topic: [0], "add-a": [0]})
            yield case(
                f"{topic} and a known topic", response, "TOPIC_AUTHORIZATION_FAILED", skipped
            )
        yield case("state after the errors", producer.describe())
        yield case("a partition", add(v, {"add-a": [0]}))
        yield case("the same partition again", add(v, {"add-a": [0]}))
        yield case("a partition twice", add(v, {"add-a": [1, 1]}))
        yield case("two topics", add(v, {"add-a": [0, 2], "add-b": [0]}))
        if v >= 4:  # Brokers send these versions, also on behalf of the group coordinator.
            yield case(OFFSETS_TOPIC, add(v, {OFFSETS_TOPIC: [0]}))
        yield case("state after adding", producer.describe())
        yield case("abort", producer.end(V1.end, ABORT))
        yield case("no topics", add(v, {}))
        yield case("a topic without partitions", add(v, {"add-a": []}))
        yield case("state after adding nothing", producer.describe())
        if v >= 4:
            yield from verify_partitions(side, v)


def verify_partitions(side, v):
    case = cases_of(f"AddPartitionsToTxn v{v}, verify only")
    producer = Producer.start(side, f"verify-{v}", epoch=2)
    absent = "TRANSACTION_ABORTABLE"

    def verify(indexes, producer=producer):
        return producer.add_partitions(v, {"add-a": indexes}, verify_only=True)

    yield case("no open transaction", verify([0]), absent)
    yield case("state after verifying", producer.describe())
    producer.add_partitions(v, {"add-a": [0]})
    yield case("an added partition", verify([0]))
    yield case("an added and another partition", verify([0, 1]), absent)
    errors = ("OPERATION_NOT_ATTEMPTED", "UNKNOWN_TOPIC_OR_PARTITION")
    yield case("an added and an unknown partition", verify([0, 9]), *errors)
    for name, invalid, error in producer.invalid_copies("PRODUCER_FENCED"):
        yield case(name, verify([0], invalid), error)
    adding = Producer.start(side, f"verify-{v}-adding")
    fenced = Producer.start(side, f"verify-{v}-fenced").copy(epoch=5)
    entries = [
        producer.transaction({"add-a": [0, 1]}, verify_only=True),
        adding.transaction({"add-a": [1], "add-b": [0]}),
        fenced.transaction({"add-b": [0]}),
    ]
    response = send(side, "AddPartitionsToTxn", v, {"Transactions": entries})
    yield case("batched with a valid and a fenced addition", response, absent, "PRODUCER_FENCED")
    yield case("state of the valid addition", adding.describe())
    producer.end(V1.end, COMMIT)
    yield case("after the commit", verify([0]), absent)


def txn_end(side):
    await_coordinators(side)
    for v in side.versions("EndTxn"):
        for name, outcome in OUTCOMES.items():
            yield from end_transaction(side, v, name, outcome)
    yield from end_without_transaction(side)
    yield from end_with_other_protocol(side)


def end_transaction(side, v, outcome_name, outcome):
    case, fenced = cases_of(f"EndTxn v{v}, {outcome_name}"), fenced_error(v, 2)
    protocol = V2 if v >= V2.end else V1
    topic = f"end-{v}-{outcome_name}"
    create_topic(side, topic, 2)
    producer = Producer.start(side, topic, epoch=2)
    if protocol is V1:
        yield case("before any transaction", producer.end(v, outcome), "INVALID_TXN_STATE")
    yield case("the first batch", producer.write(protocol, topic))
    producer.add_partitions(3, {topic: [1]})
    for name, invalid, error in producer.invalid_copies(fenced):
        yield case(name, invalid.end(v, outcome), error)
    yield case("state after the errors", producer.describe())
    before = producer.copy()
    yield case("an open transaction", producer.end(v, outcome))
    yield case("state after the end", producer.describe())
    yield case("a retry", before.copy().end(v, outcome))
    response = before.copy().end(v, not outcome)
    yield case("a retry with the opposite outcome", response, "INVALID_TXN_STATE")
    for name, epoch in (("an old", before.epoch - 1), ("a future", producer.epoch + 1)):
        yield case(
            f"{name} epoch after the end", producer.copy(epoch=epoch).end(v, outcome), fenced
        )
    yield case("state after the retries", producer.describe())
    yield case("the log", read(side, topic))
    yield case("the log of a partition without records", read(side, topic, partition=1))
    yield case("the next transaction", producer.write(protocol, topic))
    # Only V2 can tell a delayed EndTxn from the end of the next transaction (KAFKA-17754).
    response = before.end(v, outcome)
    yield case(
        "a retry during the next transaction", response, fenced if protocol is V2 else "NONE"
    )
    yield case("state after that retry", producer.describe())


def end_without_transaction(side):
    """In V2, an abort with nothing open bumps the epoch, and a commit is invalid."""
    create_topic(side, "end-idle")
    for state, outcome in (("Empty", None), ("CompleteCommit", COMMIT), ("CompleteAbort", ABORT)):
        case = cases_of(f"EndTxn v5, in state {state}")
        producer = Producer.start(side, f"end-{state}", epoch=1)
        if outcome is None:
            for name, attempt in OUTCOMES.items():
                response = producer.copy(epoch=0).end(5, attempt)
                yield case(f"{name} with the previous epoch", response, "PRODUCER_FENCED")
        else:
            producer.write(V2, "end-idle")
            producer.end(5, outcome)
        before = producer.copy()
        yield case("commit with the current epoch", producer.end(5, COMMIT), "INVALID_TXN_STATE")
        yield case("abort with the current epoch", producer.end(5, ABORT))
        yield case("state after the abort", producer.describe())
        yield case("a retry of the abort", before.copy().end(5, ABORT))
        yield case("a retry as a commit", before.end(5, COMMIT), "INVALID_TXN_STATE")
        yield case("the log", read(side, "end-idle"))


def end_with_other_protocol(side):
    """Flink writes with V2, and commits with EndTxn v4 on a new connection when it recovers."""
    for writing, ending in ((V2, V1), (V1, V2)):
        case = cases_of(f"EndTxn v{ending.end}, written with {writing.name}")
        topic = f"end-mixed-{writing.name}"
        create_topic(side, topic)
        producer = Producer.start(side, topic)
        producer.write(writing, topic)
        before = producer.copy()
        side.reconnect()
        yield case("commit on a new connection", producer.end(ending.end, COMMIT))
        yield case("state after the commit", producer.describe())
        error = "PRODUCER_FENCED" if ending is V2 else "INVALID_TXN_STATE"
        yield case(f"a retry with v{writing.end}", before.end(writing.end, COMMIT), error)
        yield case("the log", read(side, topic))


def txn_timeout(side):
    await_coordinators(side)
    producers = {}
    for protocol in (V1, V2):
        topic = f"timeout-{protocol.name}"
        create_topic(side, topic)
        producers[protocol] = Producer.start(side, topic, timeout_ms=2_000)
        producers[protocol].write(protocol, topic)
    for protocol, producer in producers.items():
        case, topic = cases_of(f"Transaction timeout, {protocol.name}"), f"timeout-{protocol.name}"
        response = poll(
            producer.describe, lambda r: state_of(r) == "CompleteAbort", TIMEOUT_ABORT_WAIT_S
        )
        yield case("state after the timeout", response)
        yield case("the log", read(side, topic))
        yield case("Produce", producer.produce(protocol.produce, topic), "INVALID_PRODUCER_EPOCH")
        response = producer.add_partitions(3, {topic: [0]})
        yield case("AddPartitionsToTxn", response, "PRODUCER_FENCED")
        error = "PRODUCER_FENCED" if protocol is V1 else "INVALID_TXN_STATE"
        yield case("commit", producer.copy().end(protocol.end, COMMIT), error)
        error = "PRODUCER_FENCED" if protocol is V1 else "NONE"
        yield case("abort", producer.copy().end(protocol.end, ABORT), error)
        yield case("InitProducerId with the old epoch", producer.init(resume=True))


def txn_describe_and_list(side):
    await_coordinators(side)
    create_topic(side, "list", 2)
    labels = ("empty", "ongoing", "committed", "aborted")
    producers = [Producer.start(side, f"list-{label}") for label in labels]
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
        ("a known and an unknown id", [ids[0], side.name("missing")], "TRANSACTIONAL_ID_NOT_FOUND"),
    ):
        response = send(side, "DescribeTransactions", 0, {"TransactionalIds": requested})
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
    for v in side.versions("ListTransactions"):
        case = cases_of(f"ListTransactions v{v}")
        for first_version, name, body in filters:
            if v >= first_version:
                response = send(side, "ListTransactions", v, body)
                if isinstance(response, dict):  # Ignore the ids of other cases.
                    listed = response["TransactionStates"]
                    listed[:] = [state for state in listed if state["TransactionalId"] in ids]
                yield case(name, response)
        if v >= 2:
            response = send(side, "ListTransactions", v, {"TransactionalIdPattern": "("})
            yield case("an invalid pattern", response, "INVALID_REGULAR_EXPRESSION")
