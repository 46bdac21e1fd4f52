"""The command-line tools with --command-config.

Millrace's tools in bin/ run against either broker, and so does Apache Kafka's kafka-acls.sh.
"""

import pytest
from harness import wait_until
from harness.certificates import STORE_PASSWORD
from harness.security import password, sasl_login
from harness.systems import java
from harness.tools import connection_options, run, script

from .administration import new_topic, wait_for_login
from .listeners import PRINCIPALS
from .raw_client import NONE, TOPIC_AUTHORIZATION_FAILED, connect


@pytest.fixture
def tool(broker, tmp_path):
    """Returns a function that runs a script in bin/ or a Java class, by default as "admin"."""

    def run_tool(name, *arguments, config=None, properties=None, **options):
        command = script(tmp_path, name) if name.endswith(".sh") else java(name)
        command += connection_options(tmp_path, config or broker.client_config(), properties)
        return run([*command, *arguments], **options)

    return run_tool


@pytest.mark.parametrize(
    "acls",
    [pytest.param("kafka-acls.sh", marks=pytest.mark.quick), "org.apache.kafka.tools.AclCommand"],
)
def test_acls_are_added_listed_and_removed(broker, tool, acls):
    topic = new_topic(broker, "tools")
    grant = ("--allow-principal", "User:plain", "--producer", "--topic", topic)

    def listed():
        lines = tool(acls, "--list", "--topic", topic).stdout.splitlines()
        return sorted(line.strip() for line in lines if "principal=" in line)

    with connect(broker.client_config(broker.login("PLAIN"))) as connection:
        tool(acls, "--add", *grant)
        wait_until("the user can write", lambda: connection.produce(topic) == NONE)
        assert listed() == [
            f"(principal=User:plain, host=*, operation={operation}, permissionType=ALLOW)"
            for operation in ("CREATE", "DESCRIBE", "WRITE")
        ]

        tool(acls, "--remove", "--force", *grant)
        wait_until("writes fail", lambda: connection.produce(topic) == TOPIC_AUTHORIZATION_FAILED)
        assert listed() == []


@pytest.mark.quick
def test_scram_user_is_added_described_and_deleted(broker, tool):
    user = ("--entity-type", "users", "--entity-name", "carol")
    credential = f"SCRAM-SHA-512=[iterations=8192,password={password('carol')}]"

    tool("kafka-configs.sh", "--alter", *user, "--add-config", credential)
    wait_for_login(broker, sasl_login("carol"))
    assert "SCRAM-SHA-512=iterations=8192" in tool("kafka-configs.sh", "--describe", *user).stdout

    tool("kafka-configs.sh", "--alter", *user, "--delete-config", "SCRAM-SHA-512")
    wait_for_login(broker, sasl_login("carol"), accepted=False)


@pytest.mark.quick
def test_topics_are_created_and_listed_within_the_rights_of_the_user(broker, tool):
    config = broker.client_config(broker.login("PLAIN"))
    new_topic(broker, "foreign")

    def topics(*arguments, **options):
        return tool("kafka-topics.sh", *arguments, config=config, **options)

    topics("--create", "--topic", "plain.created")
    wait_until("the topic is listed", lambda: "plain.created" in topics("--list").stdout.split())
    assert all(name.startswith("plain.") for name in topics("--list").stdout.split())

    denied = topics("--create", "--topic", "foreign.created", check=False)
    assert denied.returncode == 1
    assert "authoriz" in (denied.stdout + denied.stderr).lower()


@pytest.mark.quick
@pytest.mark.parametrize(
    "line",
    [
        "kafka-console-producer.sh --topic {topic}",
        "kafka-console-producer.sh --topic {topic} --sync",
        "kafka-verifiable-producer.sh --topic {topic} --max-messages 1",
        "kafka-consumer-groups.sh --describe --group foreign",
        "kafka-consumer-groups.sh --delete --group foreign",
        "kafka-consumer-groups.sh --delete-offsets --group foreign --topic {topic}:0",
        "kafka-consumer-groups.sh --reset-offsets --group foreign --all-topics --to-latest",
        "kafka-share-groups.sh --describe --group foreign",
        "kafka-streams-groups.sh --describe --group foreign",
        "kafka-console-share-consumer.sh --topic {topic} --group foreign",
    ],
)
def test_tool_exits_with_1_after_a_denial(broker, tool, line):
    arguments = line.format(topic=new_topic(broker, "foreign")).split()
    config = broker.client_config(broker.login("PLAIN"))
    result = tool(*arguments, config=config, stdin="record\n", check=False)
    assert "AuthorizationException" in result.stdout + result.stderr
    assert result.returncode == 1


@pytest.mark.parametrize(
    "listener, method, store_type",
    [
        ("CLIENT", "SCRAM-SHA-512", None),
        ("SASL_TLS12", "SCRAM-SHA-256", "PKCS12"),
        ("SASL", "PLAIN", None),
        ("MTLS", "certificate", "JKS"),
    ],
)
def test_console_consumer_reads_from_the_console_producer(
    broker, tool, listener, method, store_type
):
    topic = new_topic(broker, PRINCIPALS[method])
    client = {"config": broker.client_config(broker.login(method), listener), "properties": {}}
    stores = {}
    if store_type:
        stores["truststore"] = broker.ca.trust_store(store_type)
    if method == "certificate":
        stores["keystore"] = broker.client_identity.key_store(store_type)
    for store, path in stores.items():
        client["properties"] |= {
            f"ssl.{store}.type": store_type,
            f"ssl.{store}.location": path,
            f"ssl.{store}.password": STORE_PASSWORD,
        }

    tool("kafka-console-producer.sh", "--topic", topic, stdin="one\ntwo\n", **client)

    read = ("--topic", topic, "--group", topic, "--from-beginning", "--max-messages", 2)
    assert tool("kafka-console-consumer.sh", *read, **client).stdout == "one\ntwo\n"


@pytest.mark.quick
def test_tool_reports_a_wrong_password_without_printing_it(broker, tool):
    config = broker.client_config() | {"sasl.password": password("wrong")}
    result = tool("kafka-topics.sh", "--list", config=config, check=False)
    output = result.stdout + result.stderr
    assert result.returncode == 1
    assert "authentication failed" in output.lower()
    assert password("wrong") not in output
