"""Requests of Confluent's REST Proxy API, and native clients to check them against."""

import base64
from contextlib import closing

from confluent_kafka import Consumer, Producer, TopicPartition
from harness import wait_until
from harness.clients import TIMEOUT_S

V2 = "application/vnd.kafka.v2+json"


def media_type(data_format):
    return f"application/vnd.kafka.{data_format}.v2+json"


def b64(data):
    return base64.b64encode(data).decode()


def post_records(api, topic, records, data_format="json", **fields):
    headers = {"Content-Type": media_type(data_format), "Accept": V2}
    return api.request("POST", f"/topics/{topic}", {"records": records} | fields, headers)


def post_values(api, topic, values, partition=0):
    response = post_records(api, topic, [{"value": it, "partition": partition} for it in values])
    assert response.status == 200, response.content
    assert [it["error_code"] for it in response.json["offsets"]] == [None] * len(values)


def create_instance(api, group, name="reader", data_format="json", settings=None):
    body = {"name": name, "format": data_format, "auto.offset.reset": "earliest"}
    body |= {"auto.commit.enable": "false"} | (settings or {})
    return api.request("POST", f"/consumers/{group}", body, {"Content-Type": V2})


class Instance:
    """A consumer instance. The arguments are those of `create_instance`."""

    def __init__(self, api, group, name="reader", data_format="json", settings=None):
        response = create_instance(api, group, name, data_format, settings)
        assert response.status == 200, response.content
        self.path = f"/consumers/{group}/instances/{name}"
        self._accept = {"Accept": media_type(data_format)}
        self.use(api)

    def use(self, api):
        """Sends further requests through another replica, or as another user."""
        self.api = api.below(self.path).with_headers({"Content-Type": V2})
        return self

    def post(self, path, body):
        response = self.api.request("POST", path, body)
        assert response.status == 204, f"{path} returned {response.status}: {response.content}"
        return self

    def subscribe(self, *topics):
        return self.post("/subscription", {"topics": list(topics)})

    def assign(self, topic, *numbers):
        return self.post("/assignments", partitions(topic, *numbers))

    def request_records(self, timeout=200, **query):
        return self.api.request("GET", "/records", None, self._accept, timeout=timeout, **query)

    def poll(self, **query):
        response = self.request_records(**query)
        assert response.status == 200, response.content
        return response.json

    def read(self, count):
        """Polls until at least `count` records have arrived, and returns all of them."""
        records = []

        def has_all():
            records.extend(self.poll())
            return len(records) >= count

        wait_until(f"{count} records are consumed", has_all, 90)
        return records

    def values(self, count):
        return [record["value"] for record in self.read(count)]

    def commit(self):
        self.api.call("POST", "/offsets")

    def delete(self):
        assert self.api.request("DELETE", "").status == 204


def partitions(topic, *numbers):
    return {"partitions": [{"topic": topic, "partition": number} for number in numbers]}


def write(cluster, topic, records, config=None):
    """Produces natively. A record is a value, or a dict of arguments of `Producer.produce`."""
    producer, errors = Producer(cluster.client_config() | (config or {})), []
    for record in records:
        fields = record if isinstance(record, dict) else {"value": record}
        fields = {"partition": 0, "on_delivery": lambda error, _: errors.append(error)} | fields
        producer.produce(topic, **fields)
    assert producer.flush(TIMEOUT_S) == 0 and not any(errors), errors


def _consumer(cluster, group="unused"):
    config = {"group.id": group, "enable.auto.commit": False, "fetch.wait.max.ms": 50}
    return closing(Consumer(cluster.client_config() | config))


def messages(cluster, topic, partition=0):
    """Returns all of a partition's messages, read natively."""
    with _consumer(cluster) as consumer:
        start, end = consumer.get_watermark_offsets(TopicPartition(topic, partition), TIMEOUT_S)
        if start == end:
            return []
        consumer.assign([TopicPartition(topic, partition, start)])
        result = consumer.consume(end - start, TIMEOUT_S)
        assert [it.error() for it in result] == [None] * (end - start)
        return result


def committed(cluster, group, topic, partition=0):
    """Returns the committed offset or None, read natively."""
    with _consumer(cluster, group) as consumer:
        offset = consumer.committed([TopicPartition(topic, partition)], TIMEOUT_S)[0].offset
        return offset if offset >= 0 else None


def commit(cluster, group, topic, offset, partition=0):
    with _consumer(cluster, group) as consumer:
        consumer.commit(offsets=[TopicPartition(topic, partition, offset)], asynchronous=False)


def assert_has(actual, **expected):
    assert {name: actual.get(name, "(missing)") for name in expected} == expected, actual
