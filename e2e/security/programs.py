"""Runs the client programs in ../clients and the command-line tools."""

import functools
import json
import os
import subprocess
import sys

from harness.cluster import write_properties
from harness.security import jaas_config
from harness.systems import PEERS, Kafka
from listeners import OAUTH_PACKAGE, allow_urls

CLIENTS_HOME = PEERS.parent / "clients"
CLIENTS = ("java", "librdkafka", "franz-go", "kafka-python", "kafkajs")
TIMEOUT_S = 90
kafka = functools.cache(Kafka)


@functools.cache
def install(command):
    """Runs a function of clients/install.sh and returns what it prints."""
    prelude = 'set -e; . "$0/peers.sh"; CLIENTS_HOME=$0/../clients; . "$CLIENTS_HOME/install.sh"'
    return subprocess.check_output(
        ["bash", "-c", f"{prelude}; {command}", PEERS], text=True
    ).strip()


def run(command, environment=None, stdin="", check=True):
    result = subprocess.run(
        list(map(str, command)),
        env=os.environ | (environment or {}),
        input=stdin,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    assert not (check and result.returncode), f"{result.stdout}\n{result.stderr[-4000:]}"
    return result


def java_properties(config):
    """Translates librdkafka's settings to those of the Java client."""
    properties = {name: config[name] for name in ("bootstrap.servers", "security.protocol")}
    if path := config.get("ssl.ca.location"):
        properties |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": path}
    if path := config.get("ssl.key.location"):
        pem = path.removesuffix(".key") + ".pem"
        properties |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": pem}
    if mechanism := config.get("sasl.mechanism"):
        properties["sasl.mechanism"] = mechanism
    if mechanism == "OAUTHBEARER":
        prefix = "sasl.oauthbearer"
        properties |= {
            "sasl.jaas.config": jaas_config(mechanism),
            "sasl.login.callback.handler.class": f"{OAUTH_PACKAGE}.OAuthBearerLoginCallbackHandler",
            f"{prefix}.token.endpoint.url": config[f"{prefix}.token.endpoint.url"],
            f"{prefix}.client.credentials.client.id": config[f"{prefix}.client.id"],
            f"{prefix}.client.credentials.client.secret": config[f"{prefix}.client.secret"],
        }
    elif mechanism:
        login = {"username": config["sasl.username"], "password": config["sasl.password"]}
        properties["sasl.jaas.config"] = jaas_config(mechanism, login)
    return properties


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
