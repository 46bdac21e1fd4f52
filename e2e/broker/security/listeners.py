"""One broker with a listener for each combination of protocol, TLS version and store type."""

from harness.certificates import STORE_PASSWORD
from harness.security import (
    LOGIN_MODULES,
    OAUTH_PACKAGE,
    SecuredCluster,
    acl,
    certificate_login,
    create_acls,
    jaas_config,
    listener_settings,
    plain_users,
    sasl_login,
)

# CLIENT uses SASL_SSL with the default PEM stores.
LISTENERS = {
    "SASL": "SASL_PLAINTEXT",
    "SASL_TLS12": "SASL_SSL",
    "REAUTH": "SASL_SSL",
    "TLS": "SSL",
    "MTLS": "SSL",
    "MTLS12": "SSL",
}
# The store type, key type and TLS version of each listener that overrides the defaults.
TLS_OVERRIDES = {
    "SASL_TLS12": ("PKCS12", "ec", "TLSv1.2"),
    "MTLS": ("PKCS12", "rsa", "TLSv1.3"),
    "MTLS12": ("JKS", "rsa", "TLSv1.2"),
}
# The principal of each way to log in. It may use the topics and groups that start with its name.
PRINCIPALS = {
    "anonymous": "ANONYMOUS",
    "certificate": "mtls",
    "PLAIN": "plain",
    "SCRAM-SHA-256": "scram256",
    "SCRAM-SHA-512": "scram512",
    "OAUTHBEARER": "oauth",
}
CLIENT_SUBJECT = "/O=Example/OU=Services/CN=MTLS"
MAPPING_RULES = "RULE:^CN=(.*),OU=People,.*$/person-$1/,RULE:^CN=(.*),OU=Services,.*$/$1/L,DEFAULT"
SESSION_LIFETIME_S = 4
FAILED_LOGIN_DELAY_S = 0.4


def allow_urls(*urls):
    """Returns the environment that allows Kafka's Java code to use these OAuth endpoints."""
    option = "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="
    return {"JDK_JAVA_OPTIONS": option + ",".join(urls)}


class ListenerBroker(SecuredCluster):
    """Denies access to a resource without ACLs.

    `issuer` is a `TokenIssuer` or `Keycloak`. The store types of TLS_OVERRIDES need Java's keytool,
    and apply only with `java_stores`. Otherwise all stores are PEM files.
    """

    def __init__(self, system, directory, issuer, java_stores=False):
        super().__init__(system, directory, users=["scram256", "scram512"], listeners=LISTENERS)
        self.issuer = issuer
        self.node = self.nodes[1]
        self.client_identity = self.ca.issue("client", "client", CLIENT_SUBJECT)
        self.server_identities = {}
        self.node.environment = allow_urls(issuer.jwks_url)
        self.node.settings |= self._sasl_settings() | self._tls_settings(java_stores)

    def start(self):
        super().start()
        acls = [
            acl(principal, resource, f"{principal}.", pattern="PREFIXED")
            for principal in PRINCIPALS.values()
            for resource in ("TOPIC", "GROUP")
        ]
        create_acls(self, *acls)

    def login(self, method):
        """Returns the client settings for one of the keys of PRINCIPALS."""
        if method == "anonymous":
            return {}
        if method == "certificate":
            return certificate_login(self.client_identity)
        if method == "OAUTHBEARER":
            return self.issuer.login(PRINCIPALS[method])
        return sasl_login(PRINCIPALS[method], method)

    def _sasl_settings(self):
        sasl = {f"{name.lower()}.sasl.jaas.config": jaas_config(name) for name in LOGIN_MODULES}
        sasl |= {
            "sasl.enabled.mechanisms": ",".join(LOGIN_MODULES),
            "plain.sasl.jaas.config": jaas_config("PLAIN", plain_users("plain", "other")),
            "oauthbearer.sasl.server.callback.handler.class": (
                f"{OAUTH_PACKAGE}.OAuthBearerValidatorCallbackHandler"
            ),
        }
        settings = self.issuer.broker_settings() | {
            "connection.failed.authentication.delay.ms": int(FAILED_LOGIN_DELAY_S * 1000),
            "listener.name.sasl.sasl.oauthbearer.jwks.endpoint.refresh.ms": 2000,
            "listener.name.reauth.connections.max.reauth.ms": SESSION_LIFETIME_S * 1000,
        }
        for listener in ("CLIENT", "SASL", "SASL_TLS12", "REAUTH"):
            settings |= listener_settings(listener, sasl)
        return settings

    def _tls_settings(self, java_stores):
        settings = {
            "ssl.principal.mapping.rules": MAPPING_RULES,
            "listener.name.mtls.ssl.client.auth": "required",
            "listener.name.mtls12.ssl.client.auth": "required",
        }
        for listener, (store_type, key_type, version) in TLS_OVERRIDES.items():
            identity = self.ca.issue(listener, "server", key_type=key_type)
            self.server_identities[listener] = identity
            overrides = {"ssl.enabled.protocols": version, "ssl.keystore.location": identity.pem}
            if java_stores:
                overrides |= {
                    "ssl.keystore.type": store_type,
                    "ssl.keystore.location": identity.key_store(store_type),
                    "ssl.keystore.password": STORE_PASSWORD,
                    "ssl.key.password": STORE_PASSWORD,
                    "ssl.truststore.type": store_type,
                    "ssl.truststore.location": self.ca.trust_store(store_type),
                    "ssl.truststore.password": STORE_PASSWORD,
                }
            settings |= listener_settings(listener, overrides)
        return settings
