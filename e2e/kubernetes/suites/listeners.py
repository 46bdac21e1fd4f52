"""Tests load balancer and proxy listeners, custom certificates, OAuth and inter-broker TLS.

kind has no load balancers, so this suite assigns their addresses and connects to forwarded ports.
"""

import base64
import json
import time
from functools import partial

from host_clients import (
    advertised_addresses,
    await_login,
    certificates,
    login,
    new_directory,
    served_certificate,
    tls_connection,
)
from kubernetes import BROKERS, Logs, Namespace, expect, install, kubectl, run, step, wait_until

# The operator reads the user's own Secrets every 30 seconds.
RENEWAL_TIMEOUT_S = 90
PUBLIC_PORT, PROXIED_PORT = 9094, 9095
SOURCE_RANGES = ["198.51.100.0/24"]
PEERS = [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress"}}}]
# The address of each load balancer, by the last part of its Service's name.
INGRESS = {
    "bootstrap": {"hostname": "kafka.example.com"},
    "0": {"ip": "192.0.2.10"},
    "1": {"ip": "192.0.2.11"},
    "2": {"hostname": "lb-2.example.com"},
}
ISSUER = "https://kubernetes.default.svc.cluster.local"

logs = Logs()
data = Namespace("listeners")
files = new_directory()


def apply_edge(brokers=(), inter_broker_tls=False):
    public = {
        "class": "example.com/balancer",
        "loadBalancerSourceRanges": SOURCE_RANGES,
        "externalTrafficPolicy": "Local",
        "serviceMetadata": {"annotations": {"example.com/scheme": "public"}},
        "bootstrap": {
            "annotations": {"example.com/role": "bootstrap"},
            "alternativeNames": ["alias.example.com"],
        },
        "brokers": [{"broker": 0, "annotations": {"example.com/role": "first"}}, *brokers],
    }
    proxied = {"advertisedHostTemplate": "kafka-{nodeId}.example.org", "advertisedPort": 443}
    listeners = [
        {"name": "plain", "port": 9092},
        tls_listener("public", PUBLIC_PORT, "loadBalancer", configuration=public),
        tls_listener(
            "proxied", PROXIED_PORT, "clusterIP", configuration=proxied, networkPolicyPeers=PEERS
        ),
    ]
    spec = {"listeners": listeners, "interBroker": {"tls": inter_broker_tls}}
    return data.apply_resource("KafkaCluster", "edge", spec)


def tls_listener(name, port, kind, **fields):
    return {"name": name, "port": port, "type": kind, "tls": True, **fields}


def assign_address(suffix):
    status = {"status": {"loadBalancer": {"ingress": [INGRESS[suffix]]}}}
    data.patch("service", f"edge-public-{suffix}", status, "--subresource=status")


def check_addresses(listener, port, addresses, other_names=()):
    """Checks the status, the Metadata responses and the certificates of a listener of `edge`."""
    status, expected = data.listener("edge", listener), dict(enumerate(addresses))
    expect("status", expected, {it["broker"]: it["address"] for it in status["brokers"]})
    trusted = "\n".join(status["certificates"])

    def probe(broker):
        host = expected[broker].rpartition(":")[0]
        with data.port_forward(f"edge-broker-{broker}", port) as address:
            with tls_connection(address, trusted, host) as connection:
                actual = advertised_addresses(connection)
                names = {name for _, name in connection.getpeercert()["subjectAltName"]}
        is_met = actual == expected and names >= set(other_names)
        return is_met or f"not yet: addresses {actual}, certificate for {sorted(names)}"

    for broker in expected:
        wait_until(f"broker {broker} advertises {expected}", partial(probe, broker))


def inter_broker_modes():
    pods = data.get("pods", selector=f"{BROKERS},app.kubernetes.io/instance=edge")
    return [pod["metadata"]["annotations"]["millrace.dev/inter-broker-tls"] for pod in pods]


@step("a loadBalancer listener gets a Service for each broker and one for bootstrapping")
def _():
    install()
    wait_until("the API server accepts a KafkaCluster", apply_edge)
    for suffix in INGRESS:
        name = f"edge-public-{suffix}"
        service = wait_until(f"{name} exists", lambda: data.get("service", name))
        spec, annotations = service["spec"], service["metadata"]["annotations"]
        fields = ["type", "loadBalancerClass", "loadBalancerSourceRanges", "externalTrafficPolicy"]
        expect(
            f"spec of {name}",
            ["LoadBalancer", "example.com/balancer", SOURCE_RANGES, "Local"],
            [spec.get(field) for field in fields],
        )
        expect(
            f"annotations of {name}",
            ["public", {"bootstrap": "bootstrap", "0": "first"}.get(suffix)],
            [annotations.get(f"example.com/{key}") for key in ("scheme", "role")],
        )


@step("the cluster waits until every load balancer has an address")
def _():
    data.await_reason("kafkacluster", "edge", "Waiting")
    for suffix in ("bootstrap", "0", "1"):
        assign_address(suffix)
    time.sleep(3)  # Longer than the operator takes to create a StatefulSet.
    data.await_reason("kafkacluster", "edge", "Waiting")
    expect("broker pods", {}, data.uids(BROKERS))
    assign_address("2")
    data.await_ready("kafkacluster", "edge")


@step("the brokers advertise the load balancers' addresses, and their certificates name them")
def _():
    bootstrap = data.listener("edge", "public")["bootstrapServers"]
    expect("bootstrap servers", "kafka.example.com:9094", bootstrap)
    addresses = ["192.0.2.10:9094", "192.0.2.11:9094", "lb-2.example.com:9094"]
    check_addresses("public", PUBLIC_PORT, addresses, ["kafka.example.com", "alias.example.com"])


@step("a clusterIP listener advertises its host template, and each Service leads to one broker")
def _():
    check_addresses("proxied", PROXIED_PORT, [f"kafka-{n}.example.org:443" for n in range(3)])
    for broker in range(3):
        name = f"edge-proxied-{broker}"
        spec = data.get("service", name)["spec"]
        selector = ",".join(f"{key}={value}" for key, value in spec["selector"].items())
        expect(f"type of {name}", "ClusterIP", spec["type"])
        expect(f"pods of {name}", [f"edge-broker-{broker}"], list(data.uids(selector)))


@step("the NetworkPolicy opens a listener only to its networkPolicyPeers")
def _():
    def sources(port):
        rules = data.get("networkpolicy", "edge")["spec"]["ingress"]
        return [it.get("from") for it in rules if port in [each["port"] for each in it["ports"]]]

    expect("sources of the proxied listener", [PEERS], sources(PROXIED_PORT))
    expect("sources of the public listener", [None], sources(PUBLIC_PORT))
    for port in (9093, 9646):
        assert sources(port) and all(sources(port)), f"sources of port {port}: {sources(port)}"


MOVED = [{"broker": 1, "advertisedHost": "moved.example.com"}]


@step("changing a broker's advertisedHost restarts only that broker")
def _():
    before = data.incarnations("edge")
    apply_edge(MOVED)
    wait_until("a broker restarts", lambda: data.restarted("edge", before))
    data.await_ready("kafkacluster", "edge")
    addresses = ["192.0.2.10:9094", "moved.example.com:9094", "lb-2.example.com:9094"]
    check_addresses("public", PUBLIC_PORT, addresses)
    expect("restarted pods", ["edge-broker-1"], data.restarted("edge", before))


@step("inter-broker TLS is switched on without a failed write")
def _():
    expect("modes", ["off"] * 3, inter_broker_modes())
    data.tool("edge-broker-0", "kafka-topics", "--create", "--topic", "switched", "--partitions", 6)

    def is_switched():
        modes = inter_broker_modes()
        assert not {"off", "required"} <= set(modes), f"these modes cannot connect: {modes}"
        return modes == ["required"] * 3 or f"not yet: {modes}"

    with data.load("switched", "edge-bootstrap:9092", "edge-broker-0"):
        apply_edge(MOVED, inter_broker_tls=True)
        wait_until("every broker requires TLS", is_switched, 300, interval_s=1)
        data.await_ready("kafkacluster", "edge")
    data.kubectl("delete", "kafkacluster", "edge")


def issue(name, issuer=None, is_ca=True):
    """Creates NAME.crt and NAME.key. The key is RSA in PKCS#1, which is cert-manager's default."""
    key, certificate = f"{files / name}.key", f"{files / name}.crt"
    run("openssl", "genrsa", "-traditional", "-out", key, "2048")
    options = ["-CA", f"{files / issuer}.crt", "-CAkey", f"{files / issuer}.key"] if issuer else []
    authority = ["basicConstraints=critical,CA:true", "keyUsage=critical,keyCertSign"]
    server = ["basicConstraints=critical,CA:false", "subjectAltName=DNS:kafka.example.net"]
    for extension in authority if is_ca else server:
        options += ["-addext", extension]
    subject = f"/O=Example/CN={name}"
    run("openssl", "req", "-x509", "-key", key, "-subj", subject, "-out", certificate, *options)


def apply_tls_secret(secret, name, is_ca):
    """Issues a certificate under the root CA, and stores it as cert-manager does."""
    issue(name, "root", is_ca)
    contents = {"tls.crt": f"{name}.crt", "tls.key": f"{name}.key", "ca.crt": "root.crt"}
    manifest = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": secret},
        "type": "kubernetes.io/tls",
        "data": {
            key: base64.b64encode((files / file).read_bytes()).decode()
            for key, file in contents.items()
        },
    }
    data.apply(json.dumps(manifest))


def served_names():
    """Returns the issuer on the listener `signed`, and the subject on the listener `given`. A
    client that trusts only the root CA must accept both.
    """

    def common_name(listener, field, name=None):
        address = data.listener("own", listener)["brokers"][0]["address"]
        certificate = served_certificate(address, (files / "root.crt").read_text(), name)
        return dict(pair for part in certificate[field] for pair in part)["commonName"]

    return common_name("signed", "issuer"), common_name("given", "subject", "kafka.example.net")


@step("a missing Secret is reported by name")
def _():
    issue("root")
    apply_tls_secret("public-certificate", "server-1", is_ca=False)
    given = {"brokerCertChainAndKey": {"secretName": "public-certificate"}}
    listeners = [
        tls_listener("signed", 9094, "nodePort"),
        tls_listener("given", 9095, "nodePort", configuration=given),
    ]
    spec = {"replicas": 1, "clusterCa": {"secretName": "company-ca"}, "listeners": listeners}
    data.apply_resource("KafkaCluster", "own", spec)

    def probe():
        ready = data.ready("kafkacluster", "own")
        is_met = ready["status"] == "False" and "company-ca" in ready["message"]
        return is_met or f"not yet: {ready}"

    wait_until("the status names the Secret", probe)


@step("listeners serve a certificate from the user's intermediate CA, or the user's own")
def _():
    apply_tls_secret("company-ca", "intermediate-1", is_ca=True)
    data.await_ready("kafkacluster", "own")
    expect("certificates", ("intermediate-1", "server-1"), wait_until("TLS works", served_names))
    root = certificates((files / "root.crt").read_text())
    for listener in ("signed", "given"):
        published = certificates("\n".join(data.listener("own", listener)["certificates"]))
        expect(f"CAs in the status of {listener}", root, published)


@step("a renewed CA and a renewed certificate are loaded without a restart")
def _():
    before = data.incarnations("own")
    apply_tls_secret("company-ca", "intermediate-2", is_ca=True)
    apply_tls_secret("public-certificate", "server-2", is_ca=False)
    wait_until(
        "the broker serves both new certificates",
        lambda: (names := served_names()) == ("intermediate-2", "server-2") or f"not yet: {names}",
        RENEWAL_TIMEOUT_S,
        interval_s=1,
    )
    expect("restarted pods", [], data.restarted("own", before))
    data.kubectl("delete", "kafkacluster", "own")


def service_account_token(audience="kafka"):
    return data.kubectl("create", "token", "default", "--audience", audience).strip()


def token_login(listener, token):
    """Returns librdkafka's settings for a login with the token."""
    status = data.listener("tokens", listener)
    return {
        "bootstrap.servers": status["bootstrapServers"],
        "security.protocol": "SASL_SSL",
        "ssl.ca.pem": "\n".join(status["certificates"]),
        "sasl.mechanism": "OAUTHBEARER",
        "oauth_cb": lambda _: (token, time.time() + 600),
    }


def oauth_listener(name, port, issuer):
    authentication = {
        "type": "oauth",
        "jwksEndpointUri": "https://kubernetes.default.svc/openid/v1/jwks",
        "validIssuerUri": issuer,
        "audiences": ["kafka"],
        "tlsTrustedCertificates": [{"secretName": "api-server-ca"}],
    }
    return tls_listener(name, port, "nodePort", authentication=authentication)


@step("an oauth listener accepts only tokens with the right signature, issuer and audience")
def _():
    # The API server is the identity provider. Brokers fetch its keys without credentials.
    binding = ["clusterrolebinding", "millrace-test-jwks"]
    kubectl("delete", *binding, "--ignore-not-found")
    role = "--clusterrole=system:service-account-issuer-discovery"
    kubectl("create", *binding, role, "--group=system:unauthenticated")
    ca = data.kubectl("get", "configmap", "kube-root-ca.crt", "-o", r"jsonpath={.data.ca\.crt}")
    data.kubectl("create", "secret", "generic", "api-server-ca", f"--from-literal=ca.crt={ca}")
    listeners = [
        oauth_listener("oauth", 9094, ISSUER),
        oauth_listener("other", 9095, "https://login.example.com"),
    ]
    data.apply_resource("KafkaCluster", "tokens", {"replicas": 1, "listeners": listeners})
    data.await_ready("kafkacluster", "tokens")
    valid, for_mail = service_account_token(), service_account_token("mail")
    await_login("a valid token is accepted", token_login("oauth", valid))
    forged = f"{valid.rpartition('.')[0]}.{for_mail.rpartition('.')[2]}"
    for fault, settings in {
        "signature": token_login("oauth", forged),
        "audience": token_login("oauth", for_mail),
        "issuer": token_login("other", valid),
    }.items():
        expect(f"login with the wrong {fault}", "authentication failed", login(settings))
    kubectl("delete", *binding)
    kubectl("delete", "namespace", data.name, "--wait=false")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
