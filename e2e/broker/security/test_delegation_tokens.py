"""Delegation tokens on three nodes, with Millrace's tools and with those of Apache Kafka."""

import base64
import re

import pytest
from harness.security import SecuredCluster, password, sasl_login, wait_for_audit_event
from harness.systems import java
from harness.tools import connection_options, run, script

from .administration import new_topic, request, wait_for_login
from .raw_client import NONE, TOPIC_AUTHORIZATION_FAILED, connect

KEY = password("token-key")
HEADERS = "TOKENID HMAC OWNER REQUESTER RENEWERS ISSUEDATE EXPIRYDATE MAXDATE"
DATE = r"\d{4}-\d\d-\d\dT\d\d:\d\d"


@pytest.fixture(scope="module")
def cluster(start_module_cluster):
    settings = {"delegation.token.secret.key": KEY}
    return start_module_cluster(SecuredCluster, nodes=3, users=["bob"], settings=settings)


def login_with(token_id, secret):
    return sasl_login(token_id) | {"sasl.password": secret, "tokenauth": True}


# The revocation can reach a node between a login and its first request.
@pytest.mark.expect_warnings("delegation token .* is no longer valid")
@pytest.mark.parametrize(
    ("tokens", "topics"),
    [
        pytest.param("kafka-delegation-tokens.sh", "kafka-topics.sh", marks=pytest.mark.quick),
        ("org.apache.kafka.tools.DelegationTokenCommand", "org.apache.kafka.tools.TopicCommand"),
    ],
)
def test_token_is_created_used_renewed_and_revoked(cluster, tmp_path, tokens, topics):
    def tool(name, arguments, login=None):
        command = script(tmp_path, name) if name.endswith(".sh") else java(name)
        command += connection_options(tmp_path, cluster.client_config(login))
        return run([*command, *arguments.split()]).stdout.splitlines()

    topic = new_topic(cluster, "delegated")
    created = tool(tokens, "--create --max-life-time-period -1 --renewer-principal User:bob")
    token_id, secret, *cells = created[5].split()
    assert created[1] == f"Created delegation token with tokenId : {token_id}"
    assert created[3].split() == HEADERS.split()
    assert re.fullmatch(rf"User:admin User:admin \[User:bob\]( {DATE}){{3}}", " ".join(cells))

    login = login_with(token_id, secret)
    wait_for_login(cluster, login)
    assert topic in tool(topics, "--list", login)

    bob = sasl_login("bob")
    described = tool(tokens, "--describe --owner-principal User:admin", bob)
    assert described[1:] == ["Total number of tokens : 1", *created[3:]]

    for action, period in (("renew", "renew"), ("expire", "expiry")):
        lines = tool(tokens, f"--{action} --hmac {secret} --{period}-time-period -1", bob)
        assert re.fullmatch(rf"Completed {action} operation\. New expiry date : {DATE}", lines[1])
    wait_for_login(cluster, login, accepted=False)


@pytest.mark.quick
@pytest.mark.millrace_only("Apache Kafka has no audit log")
def test_token_and_owner_are_audited_and_no_secret_is_logged(cluster):
    owner = {"OwnerPrincipalType": "User", "OwnerPrincipalName": "carol"}
    token = request(cluster, "CreateDelegationToken", 3, owner)
    assert token["ErrorCode"] == NONE
    token_id, secret = token["TokenId"], base64.b64encode(token["Hmac"]).decode()
    created = wait_for_audit_event(cluster, principal="User:admin", resource=token_id)
    assert "User:carol" in created["change"]

    wait_for_login(cluster, login_with(token_id, secret))
    wait_for_login(cluster, login_with(token_id, "wrong"), accepted=False)
    with connect(cluster.client_config(login_with(token_id, secret))) as connection:
        assert connection.produce(new_topic(cluster, "foreign")) == TOPIC_AUTHORIZATION_FAILED
    for event in ("login", "login_failed", "denied"):
        wait_for_audit_event(cluster, event=event, principal="User:carol", token_id=token_id)

    for node in cluster.nodes.values():
        assert secret not in node.log()
        assert KEY not in node.log()
