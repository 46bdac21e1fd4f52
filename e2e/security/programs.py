"""Runs the client programs in ../clients."""

import functools
import json
import subprocess
import sys

from harness.cluster import write_properties
from harness.systems import PEERS, Kafka
from harness.tools import java_properties, run

from .listeners import allow_urls

CLIENTS_HOME = PEERS.parent / "clients"
CLIENTS = ("java", "librdkafka", "franz-go", "kafka-python", "kafkajs")
kafka = functools.cache(Kafka)


@functools.cache
def install(command):
    """Runs a function of clients/install.sh and returns what it prints."""
    prelude = 'set -e; . "$0/peers.sh"; CLIENTS_HOME=$0/../clients; . "$CLIENTS_HOME/install.sh"'
    return subprocess.check_output(
        ["bash", "-c", f"{prelude}; {command}", PEERS], text=True
    ).strip()


def round_trip(client, config, directory, topic, count, interval_ms=0):
    """Runs a client's `secured` program, and returns the values that it consumed.

    The program writes the numbers below `count`, one request at a time and without retries. It
    then reads them in a group that has the topic's name, prints them and commits. Java and
    librdkafka request their own OAuth tokens, and the other clients use the setting "token".
    """
    settings, environment = json.dumps(config), None
    if client == "java":
        command = kafka().java("tools", "Secured", classes=install("java_classes"))
        settings = write_properties(directory / "client.properties", java_properties(config))
        environment = allow_urls(config.get("sasl.oauthbearer.token.endpoint.url", ""))
    elif client == "librdkafka":
        command = [sys.executable, CLIENTS_HOME / "librdkafka" / "secured.py"]
    elif client == "franz-go":
        command = [install("go_program secured")]
    elif client == "kafka-python":
        python = install('python_environment "$CLIENTS_HOME/kafka-python"') + "/bin/python"
        command = [python, CLIENTS_HOME / "kafka-python" / "secured.py"]
    else:
        programs = install("node_programs")
        command = [install(f'node_command "{programs}"'), f"{programs}/kafkajs/secured.mjs"]
    return run([*command, settings, topic, count, interval_ms], environment).stdout.split()
