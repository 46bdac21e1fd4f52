"""The end of a transaction, by EndTxn or by its timeout."""

from .broker import poll
from .cases import cases_of, differential
from .transactions import (
    ABORT,
    COMMIT,
    OUTCOMES,
    V1,
    V2,
    Producer,
    create_topic,
    fenced_error,
    read,
    state_of,
    wait_for_coordinators,
)

TIMEOUT_ABORT_WAIT_S = 30


@differential
def test_txn_end(broker):
    wait_for_coordinators(broker)
    for version in broker.versions("EndTxn"):
        for name, outcome in OUTCOMES.items():
            yield from end_transaction(broker, version, name, outcome)
    yield from end_without_transaction(broker)
    yield from end_with_other_protocol(broker)


def end_transaction(broker, version, outcome_name, outcome):
    case, fenced = cases_of(f"EndTxn v{version}, {outcome_name}"), fenced_error(version, 2)
    protocol = V2 if version >= V2.end else V1
    topic = f"end-{version}-{outcome_name}"
    create_topic(broker, topic, 2)
    producer = Producer.start(broker, topic, epoch=2)
    if protocol is V1:
        yield case("before any transaction", producer.end(version, outcome), "INVALID_TXN_STATE")
    yield case("the first batch", producer.write(protocol, topic))
    producer.add_partitions(3, {topic: [1]})
    for name, invalid, error in producer.invalid_copies(fenced):
        yield case(name, invalid.end(version, outcome), error)
    yield case("state after the errors", producer.describe())
    before = producer.copy()
    yield case("an open transaction", producer.end(version, outcome))
    yield case("state after the end", producer.describe())
    yield case("a retry", before.copy().end(version, outcome))
    response = before.copy().end(version, not outcome)
    yield case("a retry with the opposite outcome", response, "INVALID_TXN_STATE")
    for name, epoch in (("an old", before.epoch - 1), ("a future", producer.epoch + 1)):
        yield case(
            f"{name} epoch after the end", producer.copy(epoch=epoch).end(version, outcome), fenced
        )
    yield case("state after the retries", producer.describe())
    yield case("the log", read(broker, topic))
    yield case("the log of a partition without records", read(broker, topic, partition=1))
    yield case("the next transaction", producer.write(protocol, topic))
    # Only V2 can tell a delayed EndTxn from the end of the next transaction (KAFKA-17754).
    response = before.end(version, outcome)
    yield case(
        "a retry during the next transaction", response, fenced if protocol is V2 else "NONE"
    )
    yield case("state after that retry", producer.describe())


def end_without_transaction(broker):
    """In V2, an abort with nothing open bumps the epoch, and a commit is invalid."""
    create_topic(broker, "end-idle")
    for state, outcome in (("Empty", None), ("CompleteCommit", COMMIT), ("CompleteAbort", ABORT)):
        case = cases_of(f"EndTxn v5, in state {state}")
        producer = Producer.start(broker, f"end-{state}", epoch=1)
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
        yield case("the log", read(broker, "end-idle"))


def end_with_other_protocol(broker):
    """Flink writes with V2, and commits with EndTxn v4 on a new connection when it recovers."""
    for writing, ending in ((V2, V1), (V1, V2)):
        case = cases_of(f"EndTxn v{ending.end}, written with {writing.name}")
        topic = f"end-mixed-{writing.name}"
        create_topic(broker, topic)
        producer = Producer.start(broker, topic)
        producer.write(writing, topic)
        before = producer.copy()
        broker.reconnect()
        yield case("commit on a new connection", producer.end(ending.end, COMMIT))
        yield case("state after the commit", producer.describe())
        error = "PRODUCER_FENCED" if ending is V2 else "INVALID_TXN_STATE"
        yield case(f"a retry with v{writing.end}", before.end(writing.end, COMMIT), error)
        yield case("the log", read(broker, topic))


@differential
def test_txn_timeout(broker):
    wait_for_coordinators(broker)
    producers = {}
    for protocol in (V1, V2):
        topic = f"timeout-{protocol.name}"
        create_topic(broker, topic)
        producers[protocol] = Producer.start(broker, topic, timeout_ms=2_000)
        producers[protocol].write(protocol, topic)
    for protocol, producer in producers.items():
        case, topic = cases_of(f"Transaction timeout, {protocol.name}"), f"timeout-{protocol.name}"
        response = poll(
            producer.describe, lambda r: state_of(r) == "CompleteAbort", TIMEOUT_ABORT_WAIT_S
        )
        yield case("state after the timeout", response)
        yield case("the log", read(broker, topic))
        yield case("Produce", producer.produce(protocol.produce, topic), "INVALID_PRODUCER_EPOCH")
        response = producer.add_partitions(3, {topic: [0]})
        yield case("AddPartitionsToTxn", response, "PRODUCER_FENCED")
        error = "PRODUCER_FENCED" if protocol is V1 else "INVALID_TXN_STATE"
        yield case("commit", producer.copy().end(protocol.end, COMMIT), error)
        error = "PRODUCER_FENCED" if protocol is V1 else "NONE"
        yield case("abort", producer.copy().end(protocol.end, ABORT), error)
        yield case("InitProducerId with the old epoch", producer.init(resume=True))
