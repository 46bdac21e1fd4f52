"""Runs the client programs in ../../compatibility/clients."""

import json

from compatibility.clients.programs import go_command, java_command, node_command, python_command
from harness.cluster import write_properties
from harness.tools import java_properties, run

from .listeners import allow_urls

CLIENTS = ("java", "librdkafka", "franz-go", "kafka-python", "kafkajs")


def round_trip(client, config, directory, topic, count, interval_ms=0):
    """Runs a client's `secured` program, and returns the values that it consumed.

    The program writes the numbers below `count`, one request at a time and without retries. It
    then reads them in a group that has the topic's name, prints them and commits. Java and
    librdkafka request their own OAuth tokens, and the other clients use the setting "token".
    """
    settings, environment = json.dumps(config), None
    if client == "java":
        command = java_command("Secured")
        settings = write_properties(directory / "client.properties", java_properties(config))
        environment = allow_urls(config.get("sasl.oauthbearer.token.endpoint.url", ""))
    elif client == "librdkafka":
        command = python_command("python.librdkafka_secured")
    elif client == "franz-go":
        command = go_command("secured")
    elif client == "kafka-python":
        command = python_command("python.kafka_python_secured")
    else:
        command = node_command("kafkajs/secured.mjs")
    return run([*command, settings, topic, count, interval_ms], environment).stdout.split()
