"""Tests `spec.gateway` with the manifests in manifests/examples/gateway.

The host cannot reach a cluster IP. Requests therefore use node ports with the selector and the
ports of the gateway's Service, and check the certificate against that Service's name.
"""

import json
import ssl
from contextlib import contextmanager
from pathlib import Path

from identity_provider import IdentityProvider
from kubernetes import (
    HERE,
    CommandError,
    Logs,
    Namespace,
    expect,
    install,
    load_image,
    operator_writes,
    step,
    wait_until,
)

# isort: split
from harness.http_api import HttpApi
from harness.wait import assert_stays

EXAMPLES = Path(HERE).parents[2] / "manifests" / "examples" / "gateway"
TIMEOUT_S = 240
SERVICE_HOST = "events-gateway.gateway.svc"
PODS = "app.kubernetes.io/name=millrace-gateway"
REST, REGISTRY, METRICS = 8082, 8081, 9644
JSON_V2 = "application/vnd.kafka.json.v2+json"
V2 = {"Content-Type": "application/vnd.kafka.v2+json"}

logs = Logs()
data = Namespace("gateway")
provider = IdentityProvider()


class ServiceContext(ssl.SSLContext):
    def wrap_socket(self, sock, **_):
        return super().wrap_socket(sock, server_hostname=SERVICE_HOST)


def status():
    return data.get("kafkacluster", "events").get("status", {}).get("gateway", {})


def change(**spec):
    data.patch("kafkacluster", "events", {"spec": spec})


def await_reason(reason):
    """Waits for the reason of the gateway's Ready condition, and returns its message."""

    def probe():
        cluster = data.get("kafkacluster", "events")
        conditions = cluster.get("status", {}).get("gateway", {}).get("conditions", [])
        ready = next((it for it in conditions if it["type"] == "Ready"), {})
        is_current = ready.get("observedGeneration") == cluster["metadata"]["generation"]
        return ready if is_current and ready["reason"] == reason else f"not yet: {ready}"

    return wait_until(f"the gateway reports {reason}", probe, TIMEOUT_S, interval_s=1)["message"]


def await_replacement(before):
    def is_replaced():
        now = set(data.uids(PODS).values())
        return len(now) == 2 and not now & set(before.values())

    wait_until("both pods are replaced", is_replaced, TIMEOUT_S, interval_s=1)
    await_reason("Ready")


def client(address, user):
    context = ServiceContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata="".join(status()["certificates"]))
    api = HttpApi(f"https://{address}", context, timeout_s=30)
    if not user:
        return api
    secret = data.secret(user)
    return api.as_user(secret["username"].decode(), secret["password"].decode())


def service(port, user="shop"):
    ports = data.get("service", "outside")["spec"]["ports"]
    node_port = next(it["nodePort"] for it in ports if it["port"] == port)
    node = data.get("pod", "events-broker-0")["status"]["hostIP"]
    return client(f"{node}:{node_port}", user)


@contextmanager
def replica(index, port, user="shop"):
    with data.port_forward(sorted(data.uids(PODS))[index], port) as address:
        yield client(address, user)


def eventually(description, action):
    """Retries while a replica cannot resolve a new peer yet, or a new setting has not arrived."""

    def probe():
        try:
            return [action()]
        except (AssertionError, OSError) as error:
            return f"not yet: {error!r}"

    return wait_until(description, probe, TIMEOUT_S, interval_s=1)[0]


def schema(*optional):
    fields = [{"name": name, "type": "string", "default": ""} for name in optional]
    record = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}, *fields]}
    return json.dumps(record)


def register(api, text):
    return api.call("POST", "/subjects/orders-value/versions", {"schema": text})["id"]


def produce(api, values):
    body = {"records": [{"value": value} for value in values]}
    offsets = api.call("POST", "/topics/clicks", body, {"Content-Type": JSON_V2})["offsets"]
    expect("failed records", [], [it for it in offsets if it.get("error_code")])


def consume(api, count):
    """Reads and commits with a new instance. Each request may reach another replica."""
    settings = {"format": "json", "auto.offset.reset": "earliest", "auto.commit.enable": "false"}
    name = api.call("POST", "/consumers/web", settings, V2)["instance_id"]
    instance, values = api.below(f"/consumers/web/instances/{name}"), []
    instance.call("POST", "/subscription", {"topics": ["clicks"]}, V2)

    def has_all():
        records = instance.call("GET", "/records", None, {"Accept": JSON_V2}, timeout=200)
        values.extend(it["value"] for it in records)
        return len(values) >= count or f"not yet: {values}"

    wait_until(f"{count} records are read", has_all)
    for _ in range(10):
        expect("the subscription", ["clicks"], instance.get("/subscription")["topics"])
    instance.call("POST", "/offsets", None, V2)
    instance.call("DELETE", "", None, V2)
    return sorted(values)


@step("one field starts two replicas, and the status has their URLs")
def _():
    install()
    load_image("gateway")
    load_image("connect")
    data.apply((EXAMPLES / "cluster.yaml").read_text())
    data.apply_resource("KafkaTopic", "clicks", {"clusterRef": {"name": "events"}, "partitions": 3})
    await_reason("Ready")
    data.kubectl("wait", "--for=condition=Ready", "--timeout=100s", "kc,ku,kafkatopics", "--all")
    expect(
        "the URLs and the replicas",
        [f"https://{SERVICE_HOST}:{REST}", f"https://{SERVICE_HOST}:{REGISTRY}", 2],
        [status()[name] for name in ("url", "schemaRegistryUrl", "readyReplicas")],
    )
    own = data.get("service", "events-gateway")["spec"]
    spec = {"type": "NodePort", "selector": own["selector"], "ports": own["ports"]}
    outside = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "outside"}, "spec": spec}
    data.apply(json.dumps(outside))


@step("callers need a password, and their ACLs hold")
def _():
    eventually("the node port works", lambda: service(REST).get("/topics"))
    for port, path in ((REST, "/topics"), (REGISTRY, "/subjects")):
        service(port, None).request("GET", path).assert_error(401)
    expect("the topics of shop", ["orders"], service(REST).get("/topics"))
    page = service(REST, None).request("GET", "/ui/")
    assert page.status == 200 and b"<script" in page.content, page
    own = service(REST, "events-gateway")
    own.request("GET", "/api/topics/orders").assert_error(403)


@step("records are produced and consumed through the Service")
def _():
    api = service(REST, "admin")
    produce(api, range(100))
    expect("the records", list(range(100)), consume(api, 100))


@step("both replicas register schemas and serve each other's")
def _():
    with replica(0, REGISTRY) as first, replica(1, REGISTRY) as second:
        ids = [register(first, schema()), register(second, schema("note"))]
        assert ids[0] != ids[1], ids
        for api in (first, second):
            wait_until(
                "the replica has both versions",
                lambda api=api: api.get("/subjects/orders-value/versions") == [1, 2],
            )


@step("a session cookie of one replica is valid on the other")
def _():
    login = {"username": "admin", "password": data.secret("admin")["password"].decode()}
    with replica(0, REST, None) as first, replica(1, REST, None) as second:
        cookie = first.request("POST", "/api/session", login).headers["Set-Cookie"]
        session = second.with_headers({"Cookie": cookie.partition(";")[0]}).get("/api/session")
        expect("the user", "admin", session["user"])


@step("deleting each pod loses no schema and no committed offset")
def _():
    for index, pod in enumerate(data.uids(PODS), 1):
        data.kubectl("delete", "pod", pod)
        text = schema("note", f"field{index}")
        eventually("a schema is registered", lambda text=text: register(service(REGISTRY), text))
        data.kubectl("rollout", "status", "deployment/events-gateway", "--timeout=100s")
    api = service(REST, "admin")
    produce(api, range(100, 200))
    expect("the records", list(range(100, 200)), consume(api, 100))
    expect("the versions", [1, 2, 3, 4], service(REGISTRY).get("/subjects/orders-value/versions"))


@step("the console has the brokers' metrics, and the gateway has its own")
def _():
    def check():
        metrics = service(REST, "admin").get("/api/metrics")
        assert metrics["samples"] and not metrics["errors"], metrics

    eventually("the brokers are scraped", check)
    pod = f"/api/v1/namespaces/gateway/pods/{min(data.uids(PODS))}:{METRICS}"
    assert "millrace_gateway_" in data.kubectl("get", "--raw", f"{pod}/proxy/metrics")


@step("a connector decodes Avro with its user's Secret, and appears read-only in the console")
def _():
    before = data.uids(PODS)
    body = {"value_schema": schema(), "records": [{"value": {"id": 4711}}]}
    avro = {"Content-Type": "application/vnd.kafka.avro.v2+json"}
    service(REST).call("POST", "/topics/orders", body, avro)
    data.apply((EXAMPLES / "avro-sink.yaml").read_text())
    data.await_ready("kafkaconnector", "print", TIMEOUT_S)
    wait_until("it prints", lambda: "4711" in data.kubectl("logs", "deployment/print-connector"))

    def check():
        found = service(REST, "admin").get("/api/connect")
        states = [(it["read_only"], [c["state"] for c in it["connectors"]]) for it in found]
        assert states == [(True, ["RUNNING"])], found

    eventually("the console shows the connector", check)
    expect("the gateway's pods", before, data.uids(PODS))


@step("an idle operator writes nothing")
def _():
    await_reason("Ready")
    writes = operator_writes()
    # This is longer than the interval after which all objects are compared again.
    assert_stays("the operator writes nothing", lambda: operator_writes() == writes, 80)
    data.kubectl("delete", "kafkaconnector", "print")


@step("a new password for the registry and a new cluster CA restart only the gateway")
def _():
    brokers, certificates = data.incarnations("events"), status()["certificates"]
    for kind, name, spec in (
        ("kafkauser", "events-gateway", {"authentication": {"rotation": 1}}),
        ("kafkacluster", "events", {"clusterCa": {"rotation": 1}}),
    ):
        before = data.uids(PODS)
        data.patch(kind, name, {"spec": spec}, "--field-manager=test")
        await_replacement(before)
        text = schema("note", kind)
        eventually("a schema is registered", lambda text=text: register(service(REGISTRY), text))
    assert status()["certificates"] != certificates, "the CA has not changed"
    expect("the restarted brokers", [], data.restarted("events", brokers))


@step("a cluster with only client certificates is rejected with the remedy")
def _():
    listener = {"name": "mtls", "port": 9092, "tls": True, "authentication": {"type": "tls"}}
    try:
        data.apply_resource("KafkaCluster", "mtls", {"listeners": [listener], "gateway": {}})
    except CommandError as error:
        assert "add or choose a listener" in str(error), error
    else:
        raise AssertionError("the cluster was accepted")


@step("a missing OIDC Secret stops neither the old pods nor a change to the brokers")
def _():
    before = data.uids(PODS)
    certificate = f"--from-file=ca.crt={provider.certificate}"
    data.kubectl("create", "secret", "generic", "login-ca", certificate)
    listeners = data.get("kafkacluster", "events")["spec"]["listeners"] + [
        {"name": "sso", "port": 9094, "authentication": provider.authentication("login-ca")}
    ]
    secret = {"secretKeyRef": {"name": "login", "key": "secret"}}
    gateway = {"oidc": {"clientId": "console", "clientSecret": secret}, "readOnly": True}
    change(listeners=listeners, gateway=gateway)
    assert "Secret login: it does not exist" in await_reason("InvalidSecret")
    data.await_ready("kafkacluster", "events", TIMEOUT_S)
    expect("the gateway's pods", before, data.uids(PODS))


@step("with the Secret, the gateway is read-only and accepts the provider's tokens")
def _():
    before = data.uids(PODS)
    data.kubectl("create", "secret", "generic", "login", "--from-literal=secret=7f3a")
    await_replacement(before)
    anonymous = service(REST, None)
    location = anonymous.request("GET", "/api/oidc/login").headers["Location"]
    assert location.startswith(f"{provider.url}/authorize?"), location
    assert "client_id=console" in location, location
    api = anonymous.with_token(provider.token("admin"))
    expect("the subjects", ["orders-value"], api.get("/api/registry/subjects"))
    api.request("DELETE", "/api/groups/web").assert_error(403)


@step("removing the field deletes the gateway and its user, and keeps the schemas")
def _():
    brokers = data.incarnations("events")
    change(gateway=None)
    kinds = "pods,deployments,services,configmaps,serviceaccounts,networkpolicies,pdb,kafkausers"

    def is_gone():
        left = data.kubectl("get", kinds, "--selector", PODS, "-o", "name")
        return not (left or status()) or f"not yet: {left} {status()}"

    wait_until("the gateway is gone", is_gone, TIMEOUT_S)
    expect("the gateway's Secret", {}, data.secret("events-gateway-files"))
    wait_until("shop has no registry", lambda: "schema.registry.url" not in data.secret("shop"))
    users = data.admin_tool("events-broker-0", "kafka-acls", "--list")
    assert "User:shop" in users and "schema-registry" not in users, users
    change(gateway={})
    await_reason("Ready")
    subjects = eventually("the registry is back", lambda: service(REGISTRY).get("/subjects"))
    expect("the subjects", ["orders-value"], subjects)
    expect("the restarted brokers", [], data.restarted("events", brokers))


@step("the namespace can be deleted, and every WARN and ERROR in the logs is explained")
def _():
    result = logs.check()
    data.kubectl("delete", "namespace", data.name)
    return result
