"""A client for one of the two brokers under comparison.

A timeout, a closed connection or an undecodable response is returned as a string rather than
raised, so that it can be compared like any other response.
"""

import time
import uuid

from protocol import CLOSED, NO_RESPONSE, Connection, batch

RESPONSE_TIMEOUT_S = 20
READY_TIMEOUT_S = 60


class Side:
    def __init__(self, protocol, address, tag, run_id):
        self.protocol, self.tag, self.run_id = protocol, tag, run_id
        self.address, *self.sasl_addresses = address.split(",")
        self.ids = {}
        self.producer_labels = {}  # Maps a producer id to its transactional id.
        self.connection = Connection(self.address, RESPONSE_TIMEOUT_S)

    def name(self, label):
        return f"diff-{self.tag}-{self.run_id}-{label}"

    def versions(self, api):
        message = self.protocol.messages[api + "Request"]
        low, _, high = message["validVersions"].partition("-")
        return range(
            int(low), int(high or low) + (0 if message.get("latestVersionUnstable") else 1)
        )

    def request(self, api, version, body, response_version=None):
        return self.send_frame(
            self.protocol.request(api, version, body),
            api,
            version if response_version is None else response_version,
        )

    def send_frame(self, frame, api, version):
        """Sends a frame, which may be malformed, and decodes the response as `api` and `version`.

        Reconnects if the connection is closed or times out.
        """
        self.connection.send(frame)
        return self.receive(api, version)

    def receive(self, api, version, timeout_s=RESPONSE_TIMEOUT_S):
        self.connection.socket.settimeout(timeout_s)
        data = self.connection.receive()
        if data in (CLOSED, NO_RESPONSE):
            self.reconnect()
            return data
        try:
            return self.protocol.decode_response(api, version, data)
        except (ValueError, IndexError) as error:
            return f"cannot decode as {api} version {version}: {error}: {data[:40].hex()}"

    def reconnect(self):
        self.connection.socket.close()
        self.connection = Connection(self.address, RESPONSE_TIMEOUT_S)

    def create(self, label, partitions=1, **configs):
        """Creates a topic and waits for its leaders. This setup must succeed on both brokers."""
        name = self.name(label)
        configs = [{"Name": k.replace("_", "."), "Value": str(v)} for k, v in configs.items()]
        body = {
            "Topics": [
                {
                    "Name": name,
                    "NumPartitions": partitions,
                    "ReplicationFactor": 1,
                    "Configs": configs,
                }
            ],
            "timeoutMs": 30_000,
        }
        response = self.request("CreateTopics", 7, body)
        assert response["Topics"][0]["ErrorCode"] == 0, (
            f"{self.address} failed to create {name}: {response}"
        )
        self.ids[label] = uuid.UUID(response["Topics"][0]["TopicId"]).bytes
        deadline = time.monotonic() + READY_TIMEOUT_S
        for partition in range(partitions):
            while True:
                response = self.request(
                    "ListOffsets",
                    5,
                    {
                        "ReplicaId": -1,
                        "Topics": [
                            {
                                "Name": name,
                                "Partitions": [
                                    {
                                        "PartitionIndex": partition,
                                        "CurrentLeaderEpoch": -1,
                                        "Timestamp": -1,
                                    }
                                ],
                            }
                        ],
                    },
                )
                if response["Topics"][0]["Partitions"][0]["ErrorCode"] == 0:
                    break
                assert time.monotonic() < deadline, (
                    f"{self.address} did not become the leader of {name}-{partition} within "
                    f"{READY_TIMEOUT_S} s: {response}"
                )
                time.sleep(0.05)
        return name

    def first_producer_id(self):
        """Returns an InitProducerId response, retrying on COORDINATOR_LOAD_IN_PROGRESS.

        Kafka returns that error until the broker has fetched a block of ids from its controller.
        """
        deadline = time.monotonic() + READY_TIMEOUT_S
        while True:
            response = self.request(
                "InitProducerId", 4, {"TransactionalId": None, "TransactionTimeoutMs": 60_000}
            )
            if (
                not isinstance(response, dict)
                or response["ErrorCode"] != 14
                or time.monotonic() > deadline
            ):
                return response
            time.sleep(0.05)

    def topic(self, label, version, by_id_from, **fields):
        """Returns a request's topic entry, with the topic id from version `by_id_from` on.

        An unknown label yields an unknown topic id.
        """
        if version >= by_id_from:
            return {"TopicId": self.ids.get(label, b"unknown-topic-id"), **fields}
        return fields

    def produce(self, label, records, version=9, acks=-1, partition=0):
        name = {} if version >= 13 else {"Name": self.name(label)}
        topic = self.topic(
            label, version, 13, **name, PartitionData=[{"Index": partition, "Records": records}]
        )
        return self.request(
            "Produce",
            version,
            {"TransactionalId": None, "Acks": acks, "TimeoutMs": 30_000, "TopicData": [topic]},
        )

    def create_filled(self, label):
        """Creates a topic with 20 records in 4 batches.

        The third batch is compressed, and timestamps increase by 100 from batch to batch.
        """
        self.create(label, 2, retention_ms=-1)
        for i in range(4):
            response = self.produce(
                label,
                batch([b"record %d" % n for n in range(5)], 1_000_000 + 100 * i, attributes=i == 2),
            )
            assert response["Responses"][0]["PartitionResponses"][0]["BaseOffset"] == 5 * i, (
                f"{self.address} did not append the batch at the expected offset: {response}"
            )
