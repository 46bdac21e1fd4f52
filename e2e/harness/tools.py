"""Runs the command-line tools and other programs."""

import os
import subprocess

from .cluster import write_properties
from .installed import REPOSITORY
from .security import OAUTH_PACKAGE, jaas_config
from .systems import Millrace

TIMEOUT_S = 90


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
    names = ("bootstrap.servers", "security.protocol")
    properties = {name: config[name] for name in names if name in config}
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
        if config.get("tokenauth"):
            login["tokenauth"] = "true"
        properties["sasl.jaas.config"] = jaas_config(mechanism, login)
    return properties


def script(directory, name):
    """Returns the command that runs a script in bin/ with the binary under test."""
    # bin/run-tool looks for the binary in MILLRACE_HOME first.
    link = directory / "bin" / "millrace-tools"
    if not link.exists():
        link.parent.mkdir()
        link.symlink_to(Millrace().tools.resolve())
    return ["env", f"MILLRACE_HOME={directory}", REPOSITORY / "bin" / name]


def connection_options(directory, config, properties=None):
    """Returns a tool's options for a client with librdkafka's settings `config`."""
    settings = java_properties(config) | (properties or {})
    bootstrap = settings.pop("bootstrap.servers")
    path = write_properties(directory / "client.properties", settings)
    return ["--bootstrap-server", bootstrap, "--command-config", path]


def release_odd_offsets(directory, cluster, group, topic, count):
    """Reads a topic's `count` records in a new share group, and accepts only the even offsets."""
    connection = connection_options(directory, cluster.client_config())
    options = ["--group-id", group, "--topic", topic, "--max-messages", count]
    options += ["--offset-reset-strategy", "earliest", "--ack-pattern", "accept,release"]
    run([Millrace().tools, "kafka-verifiable-share-consumer", *connection, *options])
