"""What the broker reveals: the audit log names the principals, and no output has a secret."""

import re

import pytest
from harness import wait_until
from harness.certificates import STORE_PASSWORD
from harness.security import (
    PASSWORD_SUFFIX,
    audit_events,
    password,
    sasl_login,
    wait_for_audit_event,
)
from harness.server import http
from harness.tokens import token_login

from .administration import BROKER_RESOURCE, alter_broker, create_user, new_topic, request
from .raw_client import NONE, TOPIC_AUTHORIZATION_FAILED, connect, is_accepted

# The header and the claims of a JSON Web Token both start with `{"`.
TOKEN = r"eyJ[\w-]+\.eyJ[\w-]+"
DYNAMIC_PASSWORD = "listener.name.mtls.ssl.keystore.password"
DYNAMIC_SOURCE = 2
no_audit_log = pytest.mark.millrace_only("Apache Kafka has no audit log")


def describe_broker(broker):
    resource = {"ResourceType": BROKER_RESOURCE, "ResourceName": "1", "ConfigurationKeys": None}
    body = {"Resources": [resource], "IncludeSynonyms": True}
    return request(broker, "DescribeConfigs", 4, body)["Results"][0]["Configs"]


def test_no_output_contains_a_password_key_or_token(system, broker, keycloak_broker, keycloak):
    other_log, broker = broker.node.log(), keycloak_broker
    create_user(broker, "discreet")
    for method in ("PLAIN", "SCRAM-SHA-256", "OAUTHBEARER"):
        assert is_accepted(broker.client_config(broker.login(method)))
    for login in (
        broker.login("PLAIN") | {"sasl.password": password("wrong")},
        token_login(keycloak.token("other-audience")),
        token_login(keycloak.token()[:-8]),
    ):
        assert not is_accepted(broker.client_config(login))
    # Neither broker may reveal the password, whether or not it accepts the change.
    altered = alter_broker(broker, broker.node, {DYNAMIC_PASSWORD: STORE_PASSWORD})
    if altered["ErrorCode"] == NONE:
        wait_until(
            "DescribeConfigs lists the altered password",
            lambda: any(
                (config["Name"], config["ConfigSource"]) == (DYNAMIC_PASSWORD, DYNAMIC_SOURCE)
                for config in describe_broker(broker)
            ),
        )

    outputs = {
        # The logs also cover the earlier tests that used these brokers.
        "log": broker.node.log() + other_log,
        "IncrementalAlterConfigs": str(altered),
        "DescribeConfigs": str(describe_broker(broker)),
    }
    if address := broker.node.settings.get("millrace.metrics.listener"):
        outputs["metrics"] = http(f"http://{address}/metrics").decode()
    if system.name == "kafka":
        # Apache Kafka logs the tokens that it rejects.
        outputs["log"] = re.sub(TOKEN, "", outputs["log"])
    keys = broker.ca.certificate.parent.glob("*.key")
    secrets = [PASSWORD_SUFFIX, STORE_PASSWORD, broker.peer_secret]
    secrets += [key.read_text().splitlines()[2] for key in keys]
    pattern = re.compile("|".join([TOKEN, *map(re.escape, secrets)]))
    leaks = [
        f"{name}: {line[max(0, match.start() - 200) : match.end()]}"
        for name, output in outputs.items()
        for line in output.splitlines()
        if (match := pattern.search(line))
    ]
    assert leaks == []


@no_audit_log
@pytest.mark.quick
def test_logins_denials_and_changes_are_audited(broker):
    create_user(broker, "audited")
    topic = new_topic(broker, "foreign")
    with connect(broker.client_config(sasl_login("audited"))) as connection:
        assert connection.produce(topic) == TOPIC_AUTHORIZATION_FAILED
    assert not is_accepted(broker.client_config(sasl_login("intruder", "PLAIN")))

    for fields in (
        {"event": "admin", "principal": "User:admin", "resource": topic},
        {"event": "login", "principal": "User:audited"},
        {"event": "denied", "principal": "User:audited", "resource": topic},
        {"event": "login_failed", "principal": "User:intruder"},
    ):
        assert wait_for_audit_event(broker, **fields)["address"].startswith("127.0.0.1")


@no_audit_log
@pytest.mark.quick
def test_user_name_cannot_forge_an_audit_line(broker):
    name = 'x"}\n{"target":"audit","event":"login","principal":"User:forged"}\n'
    assert not is_accepted(broker.client_config(sasl_login(name, "PLAIN")))
    wait_for_audit_event(broker, event="login_failed", principal=f"User:{name}")
    assert all(event.get("principal") != "User:forged" for event in audit_events(broker))
