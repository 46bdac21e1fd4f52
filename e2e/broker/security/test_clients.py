"""Five client libraries produce and consume by every way to log in."""

import pytest
from harness.security import LOGIN_MODULES

from .administration import new_topic, request
from .listeners import PRINCIPALS, SESSION_LIFETIME_S
from .programs import CLIENTS, round_trip

# When a Go client closes during a write, its TLS library skips that record's sequence number, and
# then still sends the alert that closes the connection.
GO_CLOSE = pytest.mark.expect_warnings("read failed: cannot decrypt peer's message")
CASES = [
    ("TLS", "anonymous"),
    ("MTLS", "certificate"),
    ("MTLS12", "certificate"),
    ("SASL_TLS12", "SCRAM-SHA-512"),
    *((listener, mechanism) for listener in ("SASL", "CLIENT") for mechanism in LOGIN_MODULES),
]
REAUTHENTICATION_CASES = [
    ("java", "OAUTHBEARER"),
    ("librdkafka", "SCRAM-SHA-512"),
    pytest.param("franz-go", "SCRAM-SHA-256", marks=GO_CLOSE),
    ("kafka-python", "PLAIN"),
    ("kafkajs", "SCRAM-SHA-512"),
]


@pytest.fixture
def broker(keycloak_broker):
    return keycloak_broker


def assert_round_trip(broker, directory, client, listener, method, count, interval_ms=0):
    # Only the expected principal has ACLs for this topic and group.
    topic = new_topic(broker, PRINCIPALS[method])
    config = broker.client_config(broker.login(method), listener)

    values = round_trip(client, config, directory, topic, count, interval_ms)

    assert values == [str(number) for number in range(count)]
    offsets = request(broker, "OffsetFetch", 7, {"GroupId": topic, "Topics": None})
    assert offsets["Topics"][0]["Partitions"][0]["CommittedOffset"] == count


@pytest.mark.parametrize("listener, method", CASES)
@pytest.mark.parametrize(
    "client",
    [pytest.param(client, marks=GO_CLOSE if client == "franz-go" else ()) for client in CLIENTS],
)
def test_client_produces_and_consumes_in_a_group(broker, tmp_path, client, listener, method):
    assert_round_trip(broker, tmp_path, client, listener, method, count=5)


@pytest.mark.parametrize("client, mechanism", REAUTHENTICATION_CASES)
def test_no_write_fails_across_reauthentication(broker, tmp_path, client, mechanism):
    interval_ms = 250
    count = (SESSION_LIFETIME_S + 2) * 1000 // interval_ms
    assert_round_trip(broker, tmp_path, client, "REAUTH", mechanism, count, interval_ms)
