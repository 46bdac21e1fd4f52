"""A cluster with TLS, SASL and ACLs, and the settings of its clients.

Client settings use librdkafka's names throughout.
"""

import json
import ssl

from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

from .certificates import CertificateAuthority
from .clients import TIMEOUT_S
from .cluster import Cluster, write_peer_secret
from .faults import ignored_settings
from .wait import wait_until

SCRAM_MECHANISMS = ("SCRAM-SHA-256", "SCRAM-SHA-512")
OAUTH_PACKAGE = "org.apache.kafka.common.security.oauthbearer"
LOGIN_MODULES = {
    "PLAIN": "org.apache.kafka.common.security.plain.PlainLoginModule",
    "SCRAM-SHA-256": "org.apache.kafka.common.security.scram.ScramLoginModule",
    "SCRAM-SHA-512": "org.apache.kafka.common.security.scram.ScramLoginModule",
    "OAUTHBEARER": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
}
# Every password ends with this text, so that a test can search for all of them.
PASSWORD_SUFFIX = "-password-7c1e"


def password(user):
    return user + PASSWORD_SUFFIX


def sasl_login(user, mechanism="SCRAM-SHA-512"):
    return {"sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password(user)}


def certificate_login(identity):
    return {
        "ssl.certificate.location": str(identity.certificate),
        "ssl.key.location": str(identity.key),
    }


def jaas_config(mechanism, options=None):
    quoted = [f'{name}="{value}"' for name, value in (options or {}).items()]
    return " ".join([LOGIN_MODULES[mechanism], "required", *quoted]) + ";"


def plain_users(*users):
    """Returns the JAAS options that define users for PLAIN."""
    return {f"user_{user}": password(user) for user in users}


def listener_settings(listener, settings):
    return {f"listener.name.{listener.lower()}.{name}": value for name, value in settings.items()}


def acl(user, resource, name, operation="ALL", permission="ALLOW", pattern="LITERAL"):
    return AclBinding(
        ResourceType[resource],
        name,
        ResourcePatternType[pattern],
        f"User:{user}",
        "*",
        AclOperation[operation],
        AclPermissionType[permission],
    )


def create_acls(cluster, *acls):
    admin = AdminClient(cluster.client_config())
    for future in admin.create_acls(list(acls)).values():
        future.result(TIMEOUT_S)


def audit_events(cluster):
    """Returns the audit events in the logs of all Millrace nodes."""
    # The last line may be incomplete.
    lines = [line for node in cluster.nodes.values() for line in node.log().split("\n")[:-1]]
    entries = [json.loads(line) for line in lines if line.startswith("{")]
    return [entry for entry in entries if entry["target"] == "audit"]


def wait_for_audit_event(cluster, **fields):
    """Waits until a Millrace node has logged an audit event with these fields, and returns it."""

    def find():
        return next((e for e in audit_events(cluster) if e.items() >= fields.items()), None)

    return wait_until(f"the audit log has an event with {fields}", find, 10)


class SecuredCluster(Cluster):
    """A cluster whose CLIENT, BROKER and CONTROLLER listeners use SASL_SSL, with ACLs enabled.

    Brokers log in as the super user "broker", and `client_config` as the super user "admin".
    These and the `users` get SCRAM credentials when the storage is formatted. `listeners` maps the
    names of further listeners to their security protocols.
    """

    def __init__(self, system, directory, users=(), listeners=None, settings=None, **options):
        self.ca = CertificateAuthority(directory / "ca")
        self.protocols = dict.fromkeys(("CLIENT", "BROKER", "CONTROLLER"), "SASL_SSL")
        self.protocols |= listeners or {}
        self._addresses = {}
        secret = write_peer_secret(directory)
        self.peer_secret = secret.read_text()
        settings = system.peer_secret_settings(secret) | (settings or {})
        ignored = ignored_settings(
            "sasl.mechanism.controller.protocol", "sasl.mechanism.inter.broker.protocol"
        )
        options["expected_warnings"] = [ignored, *options.get("expected_warnings", ())]
        super().__init__(system, directory, settings=settings, **options)
        for node in self.nodes.values():
            node.tls = ssl.create_default_context(cafile=self.ca.certificate)
        for user in ("broker", "admin", *users):
            for mechanism in SCRAM_MECHANISMS:
                credential = f"{mechanism}=[name={user},password={password(user)}]"
                self.format_options += ["--add-scram", credential]

    def client_config(self, login=None, listener="CLIENT", node=None):
        """Returns the settings of a client of one listener, on one node or on all of them."""
        nodes = [node] if node else self.nodes.values()
        config = {
            "bootstrap.servers": ",".join(self._addresses[each.id][listener] for each in nodes),
            "security.protocol": self.protocols[listener],
        }
        if self.protocols[listener].endswith("SSL"):
            config["ssl.ca.location"] = str(self.ca.certificate)
        return config | (sasl_login("admin") if login is None else login)

    def _default_settings(self, node):
        addresses = {"CLIENT": node.address, "CONTROLLER": f"127.0.0.1:{node.controller_port}"}
        for name in self.protocols:
            if name not in addresses:
                addresses[name] = f"127.0.0.1:{self.ports.take()}"
        self._addresses[node.id] = addresses
        listeners = {name: f"{name}://{address}" for name, address in addresses.items()}
        broker = {"username": "broker", "password": password("broker")}
        scram = {f"{m.lower()}.sasl.jaas.config": jaas_config(m, broker) for m in SCRAM_MECHANISMS}
        # Kafka's controllers need a quorum to read SCRAM credentials, so they use PLAIN.
        plain = {
            "sasl.enabled.mechanisms": "PLAIN",
            "plain.sasl.jaas.config": jaas_config("PLAIN", broker | plain_users("broker")),
        }
        return super()._default_settings(node) | {
            "listeners": ",".join(listeners.values()),
            "advertised.listeners": ",".join(listeners.values()),
            "listener.security.protocol.map": ",".join(map(":".join, self.protocols.items())),
            "inter.broker.listener.name": "BROKER",
            "sasl.enabled.mechanisms": ",".join(SCRAM_MECHANISMS),
            "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
            "sasl.mechanism.controller.protocol": "PLAIN",
            **listener_settings("CLIENT", scram),
            **listener_settings("BROKER", scram),
            **listener_settings("CONTROLLER", plain),
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.ca.issue(f"node-{node.id}", "server").pem,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.ca.certificate,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:broker;User:admin",
            "auto.create.topics.enable": "false",
        }
