"""Requests of Confluent's REST Proxy API."""

import base64
import json
from urllib.parse import urlsplit

from harness import wait_until

V2 = "application/vnd.kafka.v2+json"


def media_type(data_format):
    return f"application/vnd.kafka.{data_format}.v2+json"


def b64(data):
    return base64.b64encode(data).decode()


def post_records(api, topic, records, data_format="json", **fields):
    headers = {"Content-Type": media_type(data_format), "Accept": V2}
    return api.request("POST", f"/topics/{topic}", {"records": records} | fields, headers)


def post_values(api, topic, values, partition=0):
    response = post_records(
        api, topic, [{"value": value, "partition": partition} for value in values]
    )
    assert response.status == 200, response.content
    assert [result["error_code"] for result in response.json["offsets"]] == [None] * len(values)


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


class RecordStream:
    """A v3 produce request that stays open. `api` is that of a cluster in the v3 API."""

    def __init__(self, api, topic):
        self._connection, self._response = api.connect(), None
        headers = api.headers | {"Content-Type": "application/json", "Transfer-Encoding": "chunked"}
        path = f"{urlsplit(api.url).path}/topics/{topic}/records"
        self._connection.request("POST", path, headers=headers)

    def send(self, text):
        """Sends one record and returns its result."""
        record = json.dumps(text_record(text)).encode()
        self._connection.send(b"%x\r\n%s\r\n" % (len(record), record))
        self._response = self._response or self._connection.getresponse()
        return json.loads(self._response.readline())

    def close(self):
        self._connection.close()


def text_record(text, **fields):
    return {"partition_id": 0, "value": {"type": "STRING", "data": text}} | fields


def paused(cluster):
    """Keeps the gateway's requests to a cluster with one broker waiting."""
    (broker,) = cluster.nodes.values()
    return broker.hanging()


def assert_has(actual, **expected):
    assert {name: actual.get(name, "(missing)") for name in expected} == expected, actual
