"""Arguments: BOOTSTRAP JOURNAL NAME TOPICS v1|v2

Runs transactions with raw requests. After each transaction it sends stale requests, as a slow
network would deliver them: batches that were already written, a batch that was withheld until after
the abort, a marker that was already written, and in V2 the EndTxn request.

V2 (KIP-890) must tolerate these in the middle of the next transaction. V1 cannot tell two
transactions of one epoch apart (KAFKA-17754), so there they are sent before the next transaction
begins, and the producer gets a new epoch whenever a request may still be in flight.
"""

import itertools
import random
import sys
import time
from collections import Counter
from functools import partial

from harness.client_pool import stopping, watch_stdin
from harness.wire_client import TRANSACTION_KEY, WireClient, transactional_batch

from .journal import Journal, encode, partitions_of
from .settings import ABORT_PROBABILITY, REQUEST_TIMEOUT_S, TRANSACTION_TIMEOUT_S

BOOTSTRAP, JOURNAL, NAME, TOPICS = sys.argv[1:5]
IS_V2 = sys.argv[5] == "v2"
PRODUCE_VERSION, END_TXN_VERSION, TRANSACTION_VERSION = (12, 5, 2) if IS_V2 else (11, 4, 1)
# The probability that a transaction is left open, for the coordinator to abort at its timeout.
ABANDON_PROBABILITY = 0.005
# A transaction stays open this long, so that live consumers have the chance to read it too early.
OPEN_S = 0.2
RETRY_BACKOFF_S = 0.05
NO_RESPONSE, CONCURRENT_TRANSACTIONS = "no-response", 51
# UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT,
# NETWORK_EXCEPTION, the three coordinator errors, NOT_ENOUGH_REPLICAS (before and after the append)
# and KAFKA_STORAGE_ERROR. The request may still take effect after any of them.
INDEFINITE = {NO_RESPONSE, 3, 5, 6, 7, 13, 14, 15, 16, 19, 20, 56}
# INVALID_PRODUCER_EPOCH, INVALID_TXN_STATE, PRODUCER_FENCED and TRANSACTION_ABORTABLE.
COMMIT_REJECTED = {47, 48, 90, 120}


class RequestFailed(Exception):
    def __init__(self, request, code):
        super().__init__(f"{request.func.__name__} failed with {code}")
        self.code = code


class Producer:
    """A producer from its InitProducerId until its first failure.

    A request is a `partial` of one of the functions below. It returns the part of the response that
    has the error code, and can be sent again unchanged.
    """

    def __init__(self, transactional_id):
        self.id, self.sequences, self.stale = transactional_id, Counter(), []
        self.indefinite_results = 0
        response = self.call(partial(init_producer_id, self.id))
        self.identity = response["ProducerId"], response["ProducerEpoch"]

    def attempt(self, request):
        try:
            response = request()
        except OSError:
            response = {"ErrorCode": NO_RESPONSE}
        if response["ErrorCode"] in INDEFINITE:
            self.indefinite_results += 1
            client.forget_addresses()
        return response

    def call(self, request):
        deadline = time.monotonic() + 2 * REQUEST_TIMEOUT_S
        while code := (response := self.attempt(request))["ErrorCode"]:
            is_retriable = code in INDEFINITE or code == CONCURRENT_TRANSACTIONS
            if not is_retriable or time.monotonic() > deadline:
                raise RequestFailed(request, code)
            time.sleep(RETRY_BACKOFF_S)
        return response

    def run_transaction(self, name):
        """Returns false if the transaction was abandoned."""
        chosen, sent = random.sample(partitions, 2), Counter()
        journal.write("t", name, "open")
        if not IS_V2:
            self.call(partial(add_partitions, self.id, self.identity, chosen))
        stale = []
        for partition in (*chosen, random.choice(chosen)):
            request, count = self.new_batch(name, partition, sent)
            for _ in range(random.choice((1, 2))):
                self.call(request)
            self.sequences[self.identity, partition] += count
            stale.append(("repeated-produce", request, None))
        self.send_stale()
        time.sleep(OPEN_S)
        if random.random() < ABANDON_PROBABILITY:
            return False
        commit = random.random() >= ABORT_PROBABILITY
        if not commit:
            partition = random.choice(chosen)
            request, count = self.new_batch(name, partition, sent)
            stale.append(("delayed-produce", request, {(self.identity, partition): count}))
        producer_id = self.identity[0]
        end_request = self.end(name, commit)
        if IS_V2:
            stale.append(("delayed-end", end_request, None))
        # Without this wait, the stale batches race with the markers.
        if random.random() < 0.7:
            written = self.call(partial(find_marker, producer_id, chosen[0]))
            stale.append(
                ("repeated-marker", partial(write_marker, written, chosen[0], commit), None)
            )
        self.stale = random.sample(stale, random.randint(1, len(stale)))
        if not IS_V2:
            self.send_stale()
        return True

    def new_batch(self, name, partition, sent):
        """Returns a Produce request with the next sequence number, and its number of records."""
        label, values = "%s-%d" % partition, []
        for _ in range(random.choice((1, 1, 3))):
            journal.write("s", label, name, sent[partition])
            values.append(encode(name, label, sent[partition]))
            sent[partition] += 1
        sequence = self.sequences[self.identity, partition]
        records = transactional_batch(values, int(time.time() * 1000), *self.identity, sequence)
        return partial(produce, self.id, partition, records), len(values)

    def end(self, name, commit):
        request = partial(end_txn, self.id, self.identity, commit)
        journal.write("t", name, "committing" if commit else "aborted")
        indefinite_before = self.indefinite_results
        try:
            response = self.call(request)
        except RequestFailed as failure:
            if failure.code in COMMIT_REJECTED and self.indefinite_results == indefinite_before:
                journal.write("t", name, "aborted")
            raise
        if commit:
            journal.write("t", name, "committed")
        if IS_V2:
            self.identity = response["ProducerId"], response["ProducerEpoch"]
        return request

    def send_stale(self):
        for kind, request, sequences_used in self.stale:
            code = self.attempt(request)["ErrorCode"]
            journal.write("q", NAME, kind, code)
            if not code:
                self.sequences.update(sequences_used)
        self.stale = []


def to_coordinator(transactional_id, api, version, body):
    return client.to_coordinator(TRANSACTION_KEY, transactional_id, api, version, body)


def init_producer_id(transactional_id):
    timeout_ms = TRANSACTION_TIMEOUT_S * 1000
    body = {"TransactionalId": transactional_id, "TransactionTimeoutMs": timeout_ms}
    return to_coordinator(transactional_id, "InitProducerId", 4, body)


def add_partitions(transactional_id, identity, chosen):
    body = {
        "V3AndBelowTransactionalId": transactional_id,
        "V3AndBelowProducerId": identity[0],
        "V3AndBelowProducerEpoch": identity[1],
        "V3AndBelowTopics": [{"Name": chosen[0][0], "Partitions": [n for _, n in chosen]}],
    }
    response = to_coordinator(transactional_id, "AddPartitionsToTxn", 3, body)
    results = response["ResultsByTopicV3AndBelow"][0]["ResultsByPartition"]
    return {"ErrorCode": max((result["PartitionErrorCode"] for result in results), key=abs)}


def produce(transactional_id, partition, records):
    topic, number = partition
    body = {
        "TransactionalId": transactional_id,
        "Acks": -1,
        "TimeoutMs": REQUEST_TIMEOUT_S * 1000,
        "TopicData": [{"Name": topic, "PartitionData": [{"Index": number, "Records": records}]}],
    }
    response = client.to_leader(partition, "Produce", PRODUCE_VERSION, body)
    return response["Responses"][0]["PartitionResponses"][0]


def end_txn(transactional_id, identity, commit):
    body = {
        "TransactionalId": transactional_id,
        "ProducerId": identity[0],
        "ProducerEpoch": identity[1],
        "Committed": commit,
    }
    return to_coordinator(transactional_id, "EndTxn", END_TXN_VERSION, body)


def find_marker(producer_id, partition):
    """Returns the producer's state, which has the epochs of its marker once that is written."""
    for state in client.producers(partition):
        if state["ProducerId"] == producer_id and state["CurrentTxnStartOffset"] < 0:
            return state | {"ErrorCode": 0}
    return {"ErrorCode": CONCURRENT_TRANSACTIONS}


def write_marker(state, partition, commit):
    marker = {key: state[key] for key in ("ProducerId", "ProducerEpoch", "CoordinatorEpoch")} | {
        "TransactionResult": commit,
        "Topics": [{"Name": partition[0], "PartitionIndexes": [partition[1]]}],
        "TransactionVersion": TRANSACTION_VERSION,
    }
    response = client.to_leader(partition, "WriteTxnMarkers", 2, {"Markers": [marker]})
    return response["Markers"][0]["Topics"][0]["Partitions"][0]


watch_stdin()
journal, client = Journal(JOURNAL), WireClient(BOOTSTRAP)
partitions, numbers, abandoned = list(partitions_of(TOPICS).values()), itertools.count(), 0
while not stopping.is_set():
    try:
        producer = Producer(f"{NAME}-{abandoned}")
        while not stopping.is_set():
            if not producer.run_transaction(f"{NAME}.{next(numbers)}"):
                abandoned += 1
                break
            journal.flush()
            if producer.indefinite_results and not IS_V2:
                break
    except RequestFailed as failure:
        print(f"{time.strftime('%T')} {NAME}: {failure}", file=sys.stderr, flush=True)
        stopping.wait(0.2)
    journal.flush()
