"""A broker that takes its Kerberos login from a JAAS file."""

from harness.cluster import Cluster, write_peer_secret
from harness.security import jaas_config, plain_users

from .kdc import OTHER_REALM, REALM

RULES = f"RULE:[2:$1/$2@$0](.*/partner@{OTHER_REALM})s/.partner.*///L,DEFAULT"


class KerberosCluster(Cluster):
    """One broker with GSSAPI and PLAIN on `sasl_port`. Its plaintext clients are super users."""

    def __init__(self, system, directory, kdc, principal=None, service="kafka", krb5_conf=None):
        settings = system.peer_secret_settings(write_peer_secret(directory)) | {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
            "sasl.enabled.mechanisms": "GSSAPI,PLAIN",
            "sasl.kerberos.service.name": service,
            "sasl.kerberos.principal.to.local.rules": RULES,
        }
        super().__init__(system, directory, settings=settings)

        node = self.nodes[1]
        self.sasl_port = self.ports.take()
        node.settings["listeners"] += f",CLIENT://127.0.0.1:{self.sasl_port}"
        node.settings["advertised.listeners"] += f",CLIENT://localhost:{self.sasl_port}"
        node.settings["listener.security.protocol.map"] += ",CLIENT:SASL_PLAINTEXT"

        kerberos = kdc.login_module(principal or f"{service}/localhost@{REALM}")
        plain = jaas_config("PLAIN", plain_users("alice"))
        jaas_file = directory / "jaas.conf"
        jaas_file.write_text(f"KafkaServer {{\n  {kerberos}\n  {plain}\n}};\n")

        # The harness starts Kafka without the script that reads KAFKA_OPTS.
        variable = "JAVA_TOOL_OPTIONS" if system.name == "kafka" else "KAFKA_OPTS"
        node.environment[variable] = (
            f"-Djava.security.auth.login.config={jaas_file}"
            f" -Djava.security.krb5.conf={krb5_conf or kdc.config}"
        )
