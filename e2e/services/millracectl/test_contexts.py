"""Saving, selecting and importing connection settings."""

import base64
import stat

import pytest
import yaml
from harness.security import SecuredCluster, jaas_config, password
from harness.systems import java
from harness.tools import connection_options, run

from .runner import assert_no_secret, row


def user_secret(settings):
    """Returns a Secret like those of operator/src/user/secret.rs, as kubectl prints it."""
    lines = [f"{name}={value}".replace("\n", "\\n") for name, value in settings.items()]
    data = {"client.properties": base64.b64encode("\n".join(lines).encode()).decode()}
    return yaml.safe_dump({"apiVersion": "v1", "kind": "Secret", "data": data})


def trust_settings(cluster, prefix=""):
    return {
        f"{prefix}ssl.truststore.type": "PEM",
        f"{prefix}ssl.truststore.certificates": cluster.ca.certificate.read_text(),
    }


@pytest.mark.quick
def test_password_is_stored_with_mode_600_and_is_not_shown(new_ctl):
    new_ctl.run("context set prod -b kafka:9093 --user me --for kafka,connect", password("me"))
    file = new_ctl.contexts / "prod.properties"
    assert password("me") in file.read_text()
    assert [stat.S_IMODE(path.stat().st_mode) for path in (file, file.parent)] == [0o600, 0o700]
    for output in ("table", "json", "yaml"):
        shown = new_ctl.run(f"context show -o {output}").stdout
        assert "kafka:9093" in shown and "********" in shown
    assert "invalid context name" in new_ctl.error_of("context set ../prod -b kafka:9093")


def test_option_overrides_the_variable_which_overrides_the_selection(ctl, cluster):
    ctl.run(f"context set closed -b 127.0.0.1:{cluster.ports.take()}")
    assert row(ctl.json("context list"), current=True)["name"] == "admin"
    ctl.run("context use closed")
    assert "(context closed)" in ctl.error_of("topic list")
    ctl.environment["MILLRACECTL_CONTEXT"] = "admin"
    ctl.run("topic list")
    assert "(context closed)" in ctl.error_of("topic list --context closed")

    ctl.environment["MILLRACECTL_CONTEXT"] = ""
    ctl.confirm("context delete closed")
    assert not (ctl.contexts / "closed.properties").exists()
    assert "no context is selected" in ctl.error_of("context show")


def test_bootstrap_server_alone_does_not_use_the_credentials_of_the_context(ctl, start_cluster):
    plaintext = start_cluster()
    assert ctl.json(f"cluster health -b {plaintext.bootstrap}")["cluster_id"] == plaintext.id


def test_typed_password_is_not_echoed(ctl):
    ctl.run("context set admin --user admin", password("wrong"))
    assert "cannot log in" in ctl.error_of("topic list")
    with ctl.terminal("context set admin --user admin") as terminal:
        for prompt in ("Password for admin:", "Again:"):
            assert_no_secret(terminal.read_until(prompt))
            terminal.type_secret(password("admin") + "\n")
        assert_no_secret(terminal.read_until("saved"))
    ctl.run("topic list")


def test_context_and_command_config_are_interchangeable(ctl, cluster, topic, tmp_path):
    options = " ".join(map(str, connection_options(tmp_path, cluster.client_config())))
    assert topic in ctl.run(f"topic list {options}").stdout
    ctl.run(f"context set copy {options}")
    assert topic in ctl.run("topic list --context copy").stdout

    tool = java("org.apache.kafka.tools.TopicCommand", "--bootstrap-server", cluster.bootstrap)
    file = ctl.json("context show admin")["file"]
    assert topic in run([*tool, "--list", "--command-config", file]).stdout


def test_secret_of_a_scram_user_is_imported(new_ctl, cluster, secured_gateway, new_user, topic):
    user = new_user(("TOPIC", topic, "READ"))
    login = {"username": user, "password": password(user)}
    settings = {
        "bootstrap.servers": cluster.bootstrap,
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.jaas.config": jaas_config("SCRAM-SHA-512", login),
        "schema.registry.url": secured_gateway.registry_url,
        "schema.registry.basic.auth.credentials.source": "USER_INFO",
        "schema.registry.basic.auth.user.info": ":".join(login.values()),
        **trust_settings(cluster),
        **trust_settings(cluster, "schema.registry."),
    }
    secured_gateway.register_schema(f"{topic}-value", {"schema": '"int"'})
    new_ctl.run("context import prod", user_secret(settings))
    assert [each["name"] for each in new_ctl.json("topic list")] == [topic]
    assert row(new_ctl.json("schema list"), subject=f"{topic}-value")
    new_ctl.run("context show")

    assert "add --yes" in new_ctl.error_of("context import prod", user_secret(settings))
    crafted = user_secret(settings | {"ssl.keystore.location": "key.pem"})
    assert "never writes" in new_ctl.error_of("context import other", crafted)
    assert "client.properties" in new_ctl.error_of("context import other", "kind: Secret")


def test_secret_of_a_tls_user_is_imported(new_ctl, start_cluster):
    mutual_tls = {
        "listener.name.mutual.ssl.client.auth": "required",
        "super.users": "User:broker;User:CN=app",
    }
    cluster = start_cluster(SecuredCluster, listeners={"MUTUAL": "SSL"}, settings=mutual_tls)
    identity = cluster.ca.issue("app", "client")
    settings = trust_settings(cluster) | {
        "bootstrap.servers": "internal.example.svc:9093",
        "security.protocol": "SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.certificate.chain": identity.certificate.read_text(),
        "ssl.keystore.key": identity.key.read_text(),
    }
    address = cluster.client_config(listener="MUTUAL")["bootstrap.servers"]
    new_ctl.run(f"context import prod -b {address}", user_secret(settings))
    assert row(new_ctl.json("user list"), name="broker")
    new_ctl.run("context show")
