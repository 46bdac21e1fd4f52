"""The listeners, users and authorizer of the brokers in the authorization tests."""

from harness import Cluster
from harness.security import SCRAM_MECHANISMS, jaas_config, listener_settings

from .matrix import PRINCIPALS

SESSION_LIFETIME_S = 3
TOKEN_KEY = "token-key"
USERS = ("admin", "alice", "bob", *(f"user{index}" for index in range(len(PRINCIPALS))))


def sasl_settings(*scram_mechanisms):
    passwords = {f"user_{user}": f"{user}-password" for user in USERS}
    return {
        "plain.sasl.jaas.config": jaas_config("PLAIN", passwords),
        **{f"{name.lower()}.sasl.jaas.config": jaas_config(name) for name in scram_mechanisms},
    }


class SaslCluster(Cluster):
    """Adds two SASL listeners without TLS: CLIENT, and EXPIRING with a short session lifetime."""

    def _default_settings(self, node):
        settings = super()._default_settings(node)
        for name in ("CLIENT", "EXPIRING"):
            listener = f",{name}://{node.host}:{self.ports.take()}"
            settings["listeners"] += listener
            settings["advertised.listeners"] += listener
            settings["listener.security.protocol.map"] += f",{name}:SASL_PLAINTEXT"
        return settings | {
            "sasl.enabled.mechanisms": ",".join(("PLAIN", *SCRAM_MECHANISMS)),
            **listener_settings("CLIENT", sasl_settings(*SCRAM_MECHANISMS)),
            **listener_settings("EXPIRING", sasl_settings("SCRAM-SHA-256")),
            "listener.name.expiring.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
            "listener.name.expiring.connections.max.reauth.ms": SESSION_LIFETIME_S * 1000,
            "delegation.token.secret.key": TOKEN_KEY,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            # Kafka's broker connects to its controller listener without authentication.
            "super.users": "User:admin;User:ANONYMOUS",
        }
