"""Configures TLS in the same way for Apache Kafka and for Millrace."""

from harness import Cluster
from harness.certificates import CertificateAuthority


class TlsCluster(Cluster):
    """A cluster whose measured clients and replication use TLS.

    Kafka replicates through the listener SSL, and Millrace through CONTROLLER. The listener
    PLAINTEXT serves only the benchmark's administrative requests.
    """

    def __init__(self, system, directory, **options):
        self.ca, self.tls_addresses = CertificateAuthority(directory / "ca"), []
        super().__init__(system, directory, **options)

    def _default_settings(self, node):
        settings, address = super()._default_settings(node), f"{node.host}:{self.ports.take()}"
        self.tls_addresses.append(address)
        return settings | {
            "listeners": f"{settings['listeners']},SSL://{address}",
            "advertised.listeners": f"{settings['advertised.listeners']},SSL://{address}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:SSL",
            "inter.broker.listener.name": "SSL",
            # Otherwise the two systems could negotiate ciphers of different cost.
            "ssl.cipher.suites": "TLS_AES_128_GCM_SHA256",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.ca.issue(f"node-{node.id}", "broker").pem,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.ca.certificate,
        }
