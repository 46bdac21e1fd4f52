"""Client metrics (KIP-714): their subscriptions, and the pushes of a client."""

import time
import uuid

from .cases import Case, differential
from .configs import APPEND, CLIENT_METRICS, DELETE, SET, alter, apply, describe, replace
from .errors import codes

PUSH_INTERVAL_S = 2


# Encodes an OTLP MetricsData message with one counter:
# resource_metrics { scope_metrics { metrics { name, sum { data_points { as_int } } } } }
def otlp(name):
    def field(number, data):
        assert len(data) < 128
        return bytes([number << 3 | 2, len(data)]) + data

    point = b"\x19" + (1).to_bytes(8, "little") + b"\x31" + (5).to_bytes(8, "little", signed=True)
    metric = field(1, name.encode()) + field(7, field(1, point) + b"\x10\x01\x18\x01")
    return field(1, field(2, field(2, metric)))


@differential
def test_client_metrics_configs(broker):
    name = broker.name("metrics")
    changes = (
        ("interval.ms", [("interval.ms", SET, "1000")]),
        ("interval.ms too small", [("interval.ms", SET, "99")]),
        ("interval.ms too large", [("interval.ms", SET, "3600001")]),
        ("a non-numeric interval.ms", [("interval.ms", SET, "x")]),
        ("an empty interval.ms", [("interval.ms", SET, "")]),
        ("all metrics", [("metrics", SET, "*")]),
        ("no metrics", [("metrics", SET, "")]),
        ("two metrics", [("metrics", SET, "org.apache.kafka.a, org.b")]),
        ("append a metric", [("metrics", APPEND, "org.c")]),
        ("append to a number", [("interval.ms", APPEND, "5")]),
        (
            "match",
            [("match", SET, "client_software_name=apache-kafka-java,client_software_version=4.*")],
        ),
        ("an unknown selector", [("match", SET, "no_such=x")]),
        ("an invalid pattern", [("match", SET, "client_id=(")]),
        ("match without a value", [("match", SET, "client_id")]),
        ("an empty match", [("match", SET, "")]),
        ("match: two equal signs", [("match", SET, "client_id=a=b")]),
        ("an unknown config", [("no.such", SET, "5")]),
        ("delete", [("interval.ms", DELETE, None)]),
        ("delete an unknown config", [("no.such", DELETE, None)]),
        ("set to null", [("interval.ms", SET, None)]),
        ("an empty list", []),
    )
    for version in broker.versions("IncrementalAlterConfigs"):
        for description, operations in changes:
            yield alter(
                broker, CLIENT_METRICS, version, f"client metrics, {description}", name, operations
            )
        operations = [("interval.ms", SET, "1000")]
        yield alter(
            broker, CLIENT_METRICS, version, "client metrics without a name", "", operations
        )
    for version in broker.versions("DescribeConfigs"):
        for description, resource in (("nothing set", name), ("an empty name", "")):
            response = describe(broker, CLIENT_METRICS, version, resource)
            yield Case(f"DescribeConfigs v{version}: client metrics, {description}", response)
    for version in broker.versions("AlterConfigs"):
        entries = [("interval.ms", "1000")]
        yield replace(broker, CLIENT_METRICS, version, "client metrics", name, entries)


@differential
def test_telemetry(broker):
    name = broker.name("metrics")
    for version in broker.versions("GetTelemetrySubscriptions"):
        yield broker.case("GetTelemetrySubscriptions", version, "no subscriptions", {})
    configs = {
        "interval.ms": str(PUSH_INTERVAL_S * 1000),
        "metrics": "org.apache.kafka.producer",
        "match": f"client_id={broker.client_id}",
    }
    operations = [(key, SET, value) for key, value in configs.items()]
    yield apply(broker, CLIENT_METRICS, "client metrics, applied", name, operations)
    for description, keys in (("client metrics", None), ("one client metrics config", ["metrics"])):
        response = describe(broker, CLIENT_METRICS, 4, name, keys)
        yield Case(f"DescribeConfigs v4: {description}", response, codes("NONE"))
    for version in broker.versions("GetTelemetrySubscriptions"):
        yield from pushes(broker, version)
    operations = [(key, DELETE, None) for key in configs]
    yield apply(broker, CLIENT_METRICS, "client metrics, all deleted", name, operations)


def pushes(broker, version):
    client = {"ClientInstanceId": uuid.uuid4().bytes}
    first = broker.case("GetTelemetrySubscriptions", version, "the first time", client)
    yield first
    yield broker.case("GetTelemetrySubscriptions", version, "too soon", client)
    subscription = first.response["SubscriptionId"]

    def push(description, metrics=b"", **fields):
        body = client | {"SubscriptionId": subscription, "Metrics": metrics} | fields
        return broker.case("PushTelemetry", version, description, body)

    yield push("without an id", ClientInstanceId=bytes(16))
    yield push("a wrong subscription id", SubscriptionId=subscription + 1)
    yield push("a valid push after an error", otlp("org.apache.kafka.producer.x"))
    yield push("too soon", otlp("org.apache.kafka.producer.x"))
    for description, metrics, compression in (
        ("not OTLP", b"\xff\xff\xff\xff", 0),
        ("an unknown compression", otlp("a"), 9),
        ("invalid gzip data", otlp("a"), 1),
        ("too large", bytes(1_100_000), 0),
    ):
        # An earlier push would be throttled before its content is validated.
        time.sleep(PUSH_INTERVAL_S + 0.2)
        yield push(description, metrics, CompressionType=compression)
    yield push("terminating, before the interval", otlp("a"), Terminating=True)
    yield push("terminating a second time", otlp("a"), Terminating=True)
    yield push("an unknown client", otlp("a"), ClientInstanceId=uuid.uuid4().bytes)
    yield push("no metrics", ClientInstanceId=uuid.uuid4().bytes)
