"""Two replicas serve records, schemas and the console over HTTPS, with each caller's rights."""

import re

import pytest

from ..support.commands import CommandError
from ..support.examples import example
from ..support.kafka import KafkaCluster
from ..support.wait import wait_for, wait_for_value
from .client import (
    METRICS,
    REGISTRY,
    REST,
    SELECTOR,
    SERVICE_HOST,
    VERSIONS,
    Gateway,
    assert_round_trip,
    eventually,
    register,
    schema,
)

# The example connector prints the record between the lines of its log.
PRINTED = r"\bid\W+4711"


@pytest.fixture(scope="module")
def avro_sink(kafka):
    """Starts the example connector, and yields the gateway's pods from before it existed."""
    gateway_pods = Gateway(kafka).pods()
    kafka.namespace.apply(example("gateway/avro-sink"))
    kafka.namespace.wait_until_ready("kafkaconnectors", "print")
    yield gateway_pods
    kafka.namespace.kubectl("delete", "kafkaconnector", "print")


@pytest.fixture
def example_schemas(gateway):
    """Applies the example KafkaSchemas. Their subjects and the operator's user outlive them."""
    namespace, subjects = gateway.namespace, ("payments-value", "money.proto")
    namespace.apply(example("gateway/schemas"))
    namespace.wait_until_ready("kafkaschemas", *subjects)
    yield
    namespace.kubectl("delete", "kafkaschemas", "--all")
    for subject in subjects:
        for query in ("", "?permanent=true"):
            gateway.service(REGISTRY, "admin").call("DELETE", f"/subjects/{subject}{query}")
    namespace.kubectl("delete", "kafkauser", "events-schema-operator")


def test_status_has_the_urls_and_the_replicas(gateway):
    status = gateway.status()
    assert status["url"] == f"https://{SERVICE_HOST}:{REST}"
    assert status["schemaRegistryUrl"] == f"https://{SERVICE_HOST}:{REGISTRY}"
    assert status["readyReplicas"] == 2


def test_callers_need_a_password_and_their_acls_apply(kafka, gateway):
    kafka.add("KafkaTopic", "hidden")
    for port, path in ((REST, "/topics"), (REGISTRY, "/subjects")):
        gateway.service(port).anonymous().request("GET", path).assert_error(401)
    assert gateway.service(REST).get("/topics") == ["orders"]
    page = gateway.service(REST).anonymous().request("GET", "/ui/")
    assert page.status == 200 and b"<script" in page.content
    gateway.service(REST, "events-gateway").request("GET", "/api/topics/orders").assert_error(403)


def test_records_are_produced_and_consumed_through_the_service(kafka, gateway):
    kafka.add("KafkaTopic", "clicks", partitions=3)
    assert_round_trip(gateway.service(REST, "admin"), "clicks", range(100))


def test_both_replicas_register_schemas_and_serve_those_of_the_other(gateway):
    with gateway.replica(0, REGISTRY) as first, gateway.replica(1, REGISTRY) as second:
        before = len(first.get(VERSIONS))
        assert register(first, "first") != register(second, "second")
        for api in (first, second):
            wait_for_value("the versions", lambda: api.get(VERSIONS), list(range(1, before + 3)))


def test_kafka_schema_adds_compatible_versions_and_deletes_none(gateway, example_schemas):
    namespace, registry = gateway.namespace, gateway.service(REGISTRY, "admin")
    payments = ("kafkaschemas", "payments-value")
    text = namespace.get(*payments)["spec"]["schema"]
    first_id = namespace.status(*payments)["schemaId"]
    assert registry.get("/config/payments-value")["compatibilityLevel"] == "BACKWARD_TRANSITIVE"

    namespace.change(*payments, schema=text.replace("string id", "double id"))
    assert "cannot read records" in namespace.wait_until_not_ready(*payments, "Incompatible")
    namespace.change(*payments, schema="message {")
    namespace.wait_until_not_ready(*payments, "RejectedByRegistry")

    namespace.change(*payments, schema=text.replace("}", "string note = 3; }"), compatibility=None)
    namespace.wait_until_ready(*payments)
    assert namespace.status(*payments)["version"] == 2
    registry.request("GET", "/config/payments-value").assert_error(404)

    namespace.kubectl("delete", *payments)
    assert registry.get("/subjects/payments-value/versions") == [1, 2]
    assert registry.get(f"/schemas/ids/{first_id}")["schema"] == text


def test_session_cookie_of_one_replica_is_valid_on_the_other(gateway):
    password = gateway.namespace.secret("admin")["password"].decode()
    login = {"username": "admin", "password": password}
    with gateway.replica(0, REST) as first, gateway.replica(1, REST) as second:
        cookie = first.anonymous().request("POST", "/api/session", login).headers["Set-Cookie"]
        browser = second.anonymous().with_headers({"Cookie": cookie.partition(";")[0]})
        assert browser.get("/api/session")["user"] == "admin"


def test_console_has_the_metrics_of_the_brokers_and_the_gateway_has_its_own(gateway):
    eventually(
        "the brokers are scraped",
        lambda: gateway.service(REST, "admin").get("/api/metrics"),
        lambda metrics: metrics["samples"] and not metrics["errors"],
    )
    assert "millrace_gateway_" in gateway.namespace.fetch(min(gateway.pods()), METRICS, "/metrics")


@pytest.mark.expect_warnings(PRINTED)
def test_connector_decodes_avro_and_appears_read_only_in_the_console(gateway, avro_sink):
    def connectors():
        # A change to a pod makes the kubelet refresh its Secrets, which otherwise takes a minute.
        gateway.namespace.trigger_reconcile("pods", f"--selector={SELECTOR}")
        return [
            (cluster["read_only"], [connector["state"] for connector in cluster["connectors"]])
            for cluster in gateway.service(REST, "admin").get("/api/connect")
        ]

    body = {"value_schema": schema(), "records": [{"value": {"id": 4711}}]}
    avro = {"Content-Type": "application/vnd.kafka.avro.v2+json"}
    gateway.service(REST).call("POST", "/topics/orders", body, avro)
    (pod,) = gateway.namespace.list("pods", "app.kubernetes.io/instance=print")
    wait_for("the record is printed", lambda: re.search(PRINTED, gateway.namespace.output(pod)))
    eventually("the console shows it", connectors, lambda found: found == [(True, ["RUNNING"])])
    (connect,) = gateway.service(REST, "admin").get("/api/connect")
    assert connect["connectors"][0]["managed"]
    assert gateway.pods() == avro_sink


def test_idle_operator_writes_nothing(operator, gateway, avro_sink, is_long):
    # The operator polls every 15 seconds, and compares all objects again every minute.
    operator.assert_no_writes(80 if is_long else 16)


def test_cluster_with_only_client_certificates_is_rejected_with_the_remedy(kafka):
    listener = {"name": "mtls", "port": 9092, "tls": True, "authentication": {"type": "tls"}}
    with pytest.raises(CommandError, match="add or choose a listener"):
        KafkaCluster(kafka.namespace, "mtls").apply(listeners=[listener], gateway={})
