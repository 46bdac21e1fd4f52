"""The guide's HorizontalPodAutoscaler follows the CPU use that Metrics Server measures."""

import json
import re
import time
from datetime import datetime
from statistics import mean

import pytest
import yaml
from harness.faults import BROKER_DECOMMISSIONED, CLUSTER_STARTING, MOVE_CANCELLED
from harness.installed import REPOSITORY
from harness.markdown import code

from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.load import under_load_with_consumer
from .support.metrics_server import METRICS_API, MetricsServer
from .support.placement import replicas_on
from .support.tools import tool_pod
from .support.wait import wait_for, wait_for_value

GUIDE = REPOSITORY / "docs" / "kubernetes" / "autoscaling.md"
MILLICORES_PER_UNIT = {"n": 1e-6, "u": 1e-3, "m": 1, "": 1000}
# A kubelet's sample is the average of about this long.
SAMPLE_WINDOW_S = 20
# Batches of one small record cost much CPU time, and leave little data to move.
BUSY_PRODUCER = (
    *("kafka-producer-perf-test", "--topic", "busy", "--record-size", 10),
    *("--num-records", 1_000_000, "--throughput", 2000),
    *("--command-property", "batch.size=1", "linger.ms=0"),
)


@pytest.fixture
def metrics_server(kind, namespace, tmp_path):
    with MetricsServer(tmp_path, kind) as server, server.registered(namespace):
        yield


def measure_millicores(kafka):
    """Returns the average CPU use of three brokers, in samples that begin after this call."""
    earliest_end = time.time() + SAMPLE_WINDOW_S
    path = f"{METRICS_API}/namespaces/{kafka.namespace.name}/pods"

    def new_samples():
        found = json.loads(kafka.namespace.kind.read(path, labelSelector=kafka.selector))
        return [
            re.fullmatch(r"(\d+)(\D?)", container["usage"]["cpu"]).groups()
            for pod in found["items"]
            if datetime.fromisoformat(pod["timestamp"]).timestamp() >= earliest_end
            for container in pod["containers"]
            if container["name"] == "broker"
        ]

    samples = wait_for("new samples", new_samples, lambda found: len(found) == 3, interval_s=2)
    return mean(int(amount) * MILLICORES_PER_UNIT[unit] for amount, unit in samples)


def apply_autoscaler(kafka, target_millicores, without_delay):
    """Applies the guide's autoscaler, without the stabilization window of one direction."""
    autoscaler = yaml.safe_load(code(GUIDE, "yaml", "Create the autoscaler"))
    spec = autoscaler["spec"]
    spec["behavior"][without_delay]["stabilizationWindowSeconds"] = 0
    # A broker requests 100 millicores by default, so a millicore is one percent.
    spec["metrics"][0]["containerResource"]["target"]["averageUtilization"] = target_millicores
    kafka.namespace.apply(json.dumps(autoscaler))


def wait_for_size(kafka, brokers):
    wait_for_value("spec.replicas", lambda: kafka.spec()["replicas"], brokers, interval_s=1)
    kafka.wait_until_ready()
    assert len(kafka.pods()) == brokers


# The limit includes compiling Metrics Server on the first run.
@pytest.mark.timeout(1200)
@pytest.mark.expect_warnings(*CLUSTER_STARTING, *BROKER_DECOMMISSIONED, *MOVE_CANCELLED)
def test_autoscaler_grows_and_shrinks_a_cluster_without_a_client_error(metrics_server, namespace):
    config = NO_REBALANCE_DELAY | {"millrace.balancer.interval.ms": 2000}
    kafka = KafkaCluster(namespace, "demo").create(config=config)
    kafka.create_topic("busy", 12)

    with kafka.no_restarts(), under_load_with_consumer(kafka, "orders"):
        quiet = measure_millicores(kafka)
        with tool_pod(namespace, kafka.bootstrap, *BUSY_PRODUCER) as producer:
            wait_for_value("the producer's phase", producer.phase, "Running")
            busy = measure_millicores(kafka)
            assert busy > 1.5 * quiet, "the producer adds too little load"

            # The CPU use depends on the machine and the build, so the target cannot be fixed.
            target = round(mean([quiet, busy]))
            apply_autoscaler(kafka, target, without_delay="scaleUp")
            wait_for_size(kafka, 4)
            wait_for("the new broker has replicas", lambda: replicas_on(kafka, [3]), interval_s=2)

        apply_autoscaler(kafka, target, without_delay="scaleDown")
        wait_for_size(kafka, 3)
        namespace.wait_until_gone("persistentvolumeclaims", "data-demo-broker-3")
