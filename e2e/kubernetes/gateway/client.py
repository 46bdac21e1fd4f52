"""Access to the gateway's replicas, and requests to its REST API and schema registry.

The host cannot reach a cluster IP. Requests therefore use node ports with the selector and the
ports of the gateway's Service, and check the certificate against that Service's name.
"""

import json
import ssl
from contextlib import contextmanager

from harness.http_api import HttpApi

from ..support.wait import wait_for

NAMESPACE = "gateway"
SERVICE_HOST = f"events-gateway.{NAMESPACE}.svc"
SELECTOR = "app.kubernetes.io/name=millrace-gateway"
REST, REGISTRY, METRICS = 8082, 8081, 9644
JSON_V2 = "application/vnd.kafka.json.v2+json"
V2 = {"Content-Type": "application/vnd.kafka.v2+json"}
VERSIONS = "/subjects/orders-value/versions"


class _ServiceContext(ssl.SSLContext):
    def wrap_socket(self, sock, **_):
        return super().wrap_socket(sock, server_hostname=SERVICE_HOST)


class Gateway:
    def __init__(self, kafka):
        self._kafka, self.namespace = kafka, kafka.namespace

    def status(self):
        return self._kafka.status().get("gateway")

    def pods(self):
        return set(self.namespace.list("pods", SELECTOR))

    def expose(self):
        own = self.namespace.get("services", "events-gateway")["spec"]
        spec = {"type": "NodePort", "selector": own["selector"], "ports": own["ports"]}
        self.namespace.apply_resource("Service", "outside", spec)

    def wait_until_ready(self):
        self.namespace.wait_until_ready("kafkaclusters", self._kafka.name, section="gateway")

    def wait_until_replaced(self, old_pods):
        wait_for(
            "both pods are new", self.pods, lambda pods: len(pods) == 2 and not pods & old_pods
        )
        self.wait_until_ready()

    def service(self, port, user="shop"):
        ports = self.namespace.get("services", "outside")["spec"]["ports"]
        node_port = next(entry["nodePort"] for entry in ports if entry["port"] == port)
        return self._client(f"{self._kafka.pod(0)['status']['hostIP']}:{node_port}", user)

    @contextmanager
    def replica(self, index, port):
        with self.namespace.port_forward(sorted(self.pods())[index], port) as address:
            yield self._client(address, "shop")

    def _client(self, address, user):
        context = _ServiceContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata="".join(self.status()["certificates"]))
        secret = self.namespace.secret(user)
        api = HttpApi(f"https://{address}", context, timeout_s=30)
        return api.as_user(secret["username"].decode(), secret["password"].decode())


def eventually(description, request, accept=bool):
    """Repeats a request while a new pod, peer or setting is not known everywhere yet."""
    return wait_for(description, request, accept, ignoring=(AssertionError, OSError))


def schema(*optional_fields):
    fields = [{"name": name, "type": "string", "default": ""} for name in optional_fields]
    record = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}, *fields]}
    return json.dumps(record)


def register(api, *optional_fields):
    return api.call("POST", VERSIONS, {"schema": schema(*optional_fields)})["id"]


def assert_round_trip(api, topic, values):
    """Produces, and then reads and commits with a new consumer instance in the topic's group."""
    body = {"records": [{"value": value} for value in values]}
    offsets = api.call("POST", f"/topics/{topic}", body, {"Content-Type": JSON_V2})["offsets"]
    assert not any(offset.get("error_code") for offset in offsets), offsets

    settings = {"format": "json", "auto.offset.reset": "earliest", "auto.commit.enable": "false"}
    name = api.call("POST", f"/consumers/{topic}", settings, V2)["instance_id"]
    instance, read = api.below(f"/consumers/{topic}/instances/{name}"), []
    instance.call("POST", "/subscription", {"topics": [topic]}, V2)

    def has_read_all():
        records = instance.call("GET", "/records", None, {"Accept": JSON_V2}, timeout=200)
        read.extend(record["value"] for record in records)
        return len(read) >= len(values)

    wait_for("all records are read", has_read_all, ignoring=())
    assert sorted(read) == list(values), read
    # Some of these requests reach the replica that does not have the instance.
    for _ in range(10):
        assert instance.get("/subscription")["topics"] == [topic]
    instance.call("POST", "/offsets", None, V2)
    instance.call("DELETE", "", None, V2)
