"""Applies and uses each example. Those in subdirectories need other systems, and have suites."""

import re

import pytest

from .support.commands import EXAMPLES
from .support.examples import example
from .support.kafka import KafkaCluster
from .support.tools import numbers, pod_clients

# The other examples differ from these, or from the cluster of another suite, only in their values.
BRIEF_EXAMPLES = ("cluster", "event-sourcing", "topics-as-code")
PLAINTEXT_EXAMPLES = [
    pytest.param(name, marks=() if name in BRIEF_EXAMPLES else pytest.mark.long)
    for name in sorted({path.stem for path in EXAMPLES.glob("*.yaml")} - {"secure"})
]


def start_example(namespace, name):
    text = example(name)
    kafka = KafkaCluster(namespace, re.search(r"KafkaCluster\nmetadata:\n  name: (.*)", text)[1])
    with kafka.starting():
        namespace.apply(text)
    for plural in ("kafkatopics", "kafkausers"):
        namespace.wait_until_ready(plural, *namespace.list(plural))
    return kafka


@pytest.mark.parametrize("name", PLAINTEXT_EXAMPLES)
def test_each_topic_of_the_example_stores_records(namespace, name):
    kafka = start_example(namespace, name)
    kafka.tool_pod = min(kafka.pods())
    topics = [topic["status"]["topicName"] for topic in namespace.list("kafkatopics").values()]
    if not topics and kafka.spec().get("config", {}).get("auto.create.topics.enable") == "false":
        kafka.create_topic("first")
    for topic in topics or ["first"]:
        kafka.clients.assert_round_trip(topic, 50)


def test_users_of_the_secure_example_produce_and_consume(namespace):
    start_example(namespace, "secure")
    pod_clients(namespace, user="checkout").produce("orders", 50)
    assert pod_clients(namespace, user="billing").consume("orders", 50, "billing") == numbers(50)
