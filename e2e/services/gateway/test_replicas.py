"""Consumer instances behind a load balancer."""

import itertools

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.gateway import gateway_replicas
from harness.topic_data import committed

from .rest_proxy import Instance, create_instance, post_values


@pytest.fixture
def replicas(cluster, tmp_path):
    with gateway_replicas(cluster, tmp_path, registry=False) as replicas:
        yield replicas


def test_consumer_uses_both_replicas_and_resumes_when_its_replica_is_killed(
    replicas, cluster, topic
):
    owner, survivor = replicas
    for partition in (0, 1):
        post_values(owner.rest, topic, list(range(partition, 400, 2)), partition)
    instance = Instance(owner.rest, topic).use(survivor.rest).subscribe(topic)
    balancer = itertools.cycle(replica.rest for replica in replicas)
    processed = []

    def process():
        processed.extend(
            record["value"] for record in instance.use(next(balancer)).poll(max_bytes=50)
        )
        return len(processed) >= 100

    wait_until("100 records are processed", process)
    instance.use(survivor.rest).commit()
    assert sum(committed(cluster, topic, topic, n) or 0 for n in (0, 1)) == len(processed)
    assert wait_until("uncommitted records are returned", lambda: instance.poll(max_bytes=50))
    owner.kill()

    instance.request_records().assert_error(404, 40403)
    resumed = Instance(survivor.rest, topic).subscribe(topic).values(400 - len(processed))
    assert sorted(processed + resumed) == list(range(400))


@pytest.mark.quick
def test_name_is_unique_across_replicas(replicas, name):
    first, second = (replica.rest for replica in replicas)
    instance = Instance(first, name)
    create_instance(second, name).assert_error(409, 40902)
    instance.use(second).delete()
    for api in (first, second):
        instance.use(api).request_records().assert_error(404, 40403)
    Instance(second, name).use(first).subscribe(name)


@pytest.mark.quick
def test_forwarding_over_tls_keeps_the_identity_of_the_caller(
    secured_cluster, new_user, name, tmp_path
):
    create_topic(secured_cluster, name)
    rights = ("TOPIC", name, "READ"), ("GROUP", name, "READ")
    owner, other = new_user(*rights), new_user(*rights)
    with gateway_replicas(secured_cluster, tmp_path, registry=False, tls=True) as replicas:
        first, second = (replica.rest for replica in replicas)
        post_values(first, name, ["secret"])
        instance = Instance(first.as_user(owner), name).use(second.as_user(owner)).subscribe(name)
        assert instance.use(second.as_user(other)).request_records().status in (403, 404)
        assert instance.use(second.as_user(owner)).values(1) == ["secret"]
