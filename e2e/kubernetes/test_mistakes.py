"""A mistake in a KafkaCluster shows its cause, and correcting the spec undoes it."""

import pytest
from harness.faults import BROKER_DECOMMISSIONED, BROKER_DOWN, MOVE_INTERRUPTED

from .support.commands import CommandError
from .support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from .support.wait import wait_for_value

pytestmark = pytest.mark.timeout(600)


@pytest.fixture(scope="module")
def kafka(module_namespace):
    """A cluster that was created with a short retention and a misspelled StorageClass."""
    kafka = KafkaCluster(module_namespace, "events")
    config = NO_REBALANCE_DELAY | {"log.retention.ms": 1000}
    kafka.apply(storage={"size": "9Gi", "storageClass": "standrad"}, config=config)
    kafka.wait_until_not_ready(mentions='"standrad" not found')
    with kafka.starting():
        kafka.change(storage={"size": "1Gi", "storageClass": "standard"})
    return kafka


def test_storage_is_corrected_before_volumes_exist_but_not_afterwards(kafka):
    assert kafka.status()["pools"][0]["volumes"] == {"size": "1Gi", "storageClass": "standard"}
    with pytest.raises(CommandError, match="cannot be changed for existing volumes"):
        kafka.change(storage={"storageClass": "other"})

    # A smaller size is accepted, so that a commit that raised it can be reverted.
    with kafka.no_restarts():
        kafka.change(storage={"size": "500Mi"})
        kafka.wait_until_ready(mentions="keeps 1Gi")
        kafka.change(storage={"size": "1Gi"})
        kafka.wait_until_ready()


def test_size_that_the_class_cannot_provide_is_taken_back(kafka):
    with kafka.no_restarts():
        kafka.change(storage={"size": "2Gi"})
        kafka.wait_until_not_ready("Rejected", mentions="restore the previous storage.size")
        kafka.change(storage={"size": "1Gi"})
        kafka.wait_until_ready()


@pytest.mark.expect_warnings(*BROKER_DOWN, *MOVE_INTERRUPTED)
def test_load_balancer_without_an_address_blocks_no_drain(kafka, operator):
    listeners = kafka.spec()["listeners"]

    def change_class(name):
        options = {"class": name, "bootstrap": {"nodePort": 30_077}}
        public = {"name": "public", "port": 9094, "type": "loadBalancer", "configuration": options}
        kafka.change(listeners=[*listeners, public])

    def classes():
        services = kafka.namespace.list("services").values()
        return {service["spec"].get("loadBalancerClass") for service in services} - {None}

    # The dry run for the second class must accept the node port that the old Service still holds.
    for name in ("example.com/first", "example.com/second"):
        change_class(name)
        wait_for_value("the load balancers' classes", classes, {name})
    kafka.wait_until_not_ready("Waiting", mentions="to get an address")
    wait_for_value(
        "the stalled clusters",
        lambda: operator.metric("cluster_stalled", namespace=kafka.namespace),
        1,
    )

    with kafka.restarting_only(1), kafka.evicted(1):
        kafka.change(listeners=listeners)


def test_stateful_set_is_kept_if_its_successor_has_a_misspelled_field(kafka):
    before = kafka.namespace.uids("statefulsets")
    typo = {"podOverrides": {"spec": {"nodeSelecter": {"disk": "fast"}}}}
    with kafka.no_restarts():
        # Volumes cannot grow here, but omitting their class also changes the claim template.
        kafka.change(storage={"storageClass": None}, template=typo)
        kafka.wait_until_not_ready("RolloutFailed", mentions="nodeSelecter")
        kafka.change(storage={"storageClass": "standard"}, template=None)
        kafka.wait_until_ready()
    assert kafka.namespace.uids("statefulsets") == before


def test_removed_setting_becomes_the_default(kafka):
    def retention():
        described = kafka.tool("kafka-configs", "--describe", "--topic", "kept", "--all")
        return next(word for word in described.split() if word.startswith("retention.ms="))

    kafka.create_topic("kept")
    with kafka.no_restarts():
        for value, expected in ((1000, 1000), (10**9, 10**9), (None, 604_800_000)):
            kafka.change(config={"log.retention.ms": value})
            kafka.wait_until_ready()
            assert retention() == f"retention.ms={expected}"


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_image_that_cannot_be_pulled_stops_the_rollout_and_is_named(kafka):
    before = kafka.incarnations()
    kafka.change(image="localhost:1/missing:1")
    kafka.wait_until_not_ready("ImageCheckFailed", mentions="pull")
    assert kafka.restarted_since(before) == set()

    kafka.change(upgrade={"skipImageCheck": True})
    kafka.wait_until_not_ready("BrokerDoesNotStart", mentions="localhost:1/missing:1")
    kafka.change(image=None, upgrade=None)
    kafka.wait_until_ready()
    assert len(kafka.restarted_since(before)) == 1


def test_pod_that_would_be_refused_restarts_no_broker(kafka, operator):
    with kafka.no_restarts():
        kafka.change(template={"pod": {"priorityClassName": "nope"}})
        kafka.wait_until_not_ready("RolloutFailed", mentions="no PriorityClass with name nope")
        wait_for_value(
            "the stalled clusters",
            lambda: operator.metric("cluster_stalled", namespace=kafka.namespace),
            1,
        )
        kafka.change(template=None)
        kafka.wait_until_ready()


@pytest.mark.expect_warnings(*BROKER_DECOMMISSIONED)
def test_broker_that_never_registered_restarts_when_its_pool_is_corrected(kafka):
    existing = {"name": "broker", "replicas": 3, "storage": kafka.spec()["storage"]}
    added = {"name": "added", "replicas": 1}
    no_dns = {"spec": {"dnsPolicy": "None", "dnsConfig": {"nameservers": ["127.0.0.1"]}}}
    with kafka.no_restarts():
        kafka.change(storage=None, pools=[existing, added | {"template": {"podOverrides": no_dns}}])
        kafka.wait_until_not_ready(mentions="broker 1000: starting")
        kafka.change(pools=[existing, added])
        kafka.wait_until_ready()
        # The switch to pools can be reverted too.
        kafka.change(pools=None, storage=existing["storage"])
        kafka.wait_until_ready()


@pytest.mark.expect_warnings(*BROKER_DOWN, "belongs to cluster")
def test_volumes_of_two_clusters_start_no_broker(namespace):
    # With foreign labels, the claim of one cluster does not keep the next one from starting.
    kafka, ids = KafkaCluster(namespace, "mixed"), []
    pools = [{"name": name, "replicas": 1} for name in ("first", "second")]
    for pool in pools:
        ids.append(kafka.create(pools=[pool]).status()["clusterId"])
        kafka.delete()
        claim = f"pvc/data-mixed-{pool['name']}-0"
        namespace.kubectl(
            "label", claim, "millrace.dev/cluster-", "millrace.dev/pool-", "team=data"
        )
        namespace.kubectl("annotate", claim, "millrace.dev/cluster-id-")
    kafka.apply(pools=[pools[0] | {"replicas": 2}, pools[1]])
    message = kafka.wait_until_not_ready("ClusterIdMismatch")
    assert all(cluster_id in message for cluster_id in ids)
    assert "clusterId" not in kafka.status()

    # The volume of broker 1 must still be empty, or it would now disagree too.
    wait_for_value("the bound claims", lambda: bound_claims(namespace), 3)
    kafka.delete()
    namespace.kubectl("delete", "pvc", "data-mixed-second-0")
    assert kafka.create(pools=[pools[0] | {"replicas": 2}]).status()["clusterId"] == ids[0]


def bound_claims(namespace):
    claims = namespace.list("persistentvolumeclaims").values()
    return sum(claim["status"]["phase"] == "Bound" for claim in claims)
