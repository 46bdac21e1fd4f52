"""The chart's admission policy for podOverrides, installed for the namespace shop."""

import json

import pytest
from harness import wait_until

from ..support.commands import CHART, CommandError, helm
from ..support.namespace import manifest


def overrides(**pod_spec):
    """Returns the spec of a cluster or a pool with these fields in its podOverrides."""
    return {"template": {"podOverrides": {"spec": pod_spec}}}


def broker(**fields):
    return overrides(containers=[{"name": "broker", **fields}])


def pool(name, spec):
    return {"name": name, "replicas": 1, "storage": {"size": "1Gi"}, **spec}


def privileged_specs():
    """Yields a cluster's spec and a part of the expected error."""
    host_network = overrides(hostNetwork=True)
    privileged = {"securityContext": {"privileged": True}}
    yield host_network, "remove spec.template.podOverrides.spec.hostNetwork, or ask an admin"
    yield overrides(hostPID=True, hostIPC=True), "hostPID, spec.template.podOverrides.spec.hostIPC"
    yield overrides(volumes=[{"name": "root", "hostPath": {"path": "/"}}]), "volumes[root].hostPath"
    yield overrides(volumes=[{"name": "share", "nfs": {}}]), "must be of type configMap"
    yield overrides(serviceAccountName="admin"), "spec.serviceAccountName"
    yield overrides(serviceAccount="admin"), "spec.serviceAccount,"
    yield broker(**privileged), "containers[broker].securityContext.privileged"
    yield overrides(initContainers=[{"name": "tune", **privileged}]), "initContainers[tune]"
    yield broker(securityContext={"capabilities": {"add": ["CHOWN", "BPF"]}}), "add[BPF], or"
    yield broker(ports=[{"containerPort": 1}, {"hostPort": 2}]), "[broker].ports[].hostPort"
    yield {"pools": [pool("a", {}), pool("b", host_network)]}, "spec.pools[b].template"
    yield {"pools": [pool("a", {}), pool("b", broker())], **host_network}, "remove spec.template"


def unprivileged_specs():
    yield {}
    yield {"template": {"podOverrides": {}}}
    yield overrides(hostNetwork=False, serviceAccountName="events", serviceAccount="")
    yield overrides(volumes=[{"name": "a", "emptyDir": {}}, {"name": "b", "secret": {}}])
    yield overrides(volumes=[{"name": "config", "hostPath": None}])
    yield broker(securityContext={"privileged": False, "capabilities": {"add": ["CHOWN"]}})
    yield broker(ports=[{"containerPort": 1, "hostPort": 0}])
    # No pool uses the cluster's template.
    yield {"pools": [pool("a", {"template": {}})], **overrides(hostNetwork=True)}
    # The operator merges these items, and the second removes the field.
    containers = [
        {"name": "a", "securityContext": {"privileged": True}},
        {"name": "a", "securityContext": None},
    ]
    yield overrides(containers=containers)

    # Values of the wrong type must not cause errors in the expressions.
    for junk in [None, 0, 1.5, "", False, [], [None, 1, [], {}, {"name": []}], {}, {"a": 1}]:
        contexts = [
            junk,
            {"privileged": junk, "capabilities": junk},
            {"capabilities": {"add": junk}},
        ]
        specs = [
            {"template": {"podOverrides": {"metadata": junk, "spec": junk}}},
            overrides(hostPID=junk, serviceAccountName=junk, volumes=junk, containers=junk),
            overrides(volumes=[junk, {"name": junk}], initContainers=[junk, {"name": junk}]),
            broker(ports=junk),
            broker(ports=[junk, {"name": junk, "hostPort": junk}]),
            *(broker(securityContext=context) for context in contexts),
        ]
        yield {"pools": [pool(f"p{index}", spec) for index, spec in enumerate(specs)]}


def rejection(api_server, spec, namespace="shop"):
    """Returns the error for a new cluster, or None if the API server would accept it."""
    create = ["create", "--filename=-", "--dry-run=server", f"--namespace={namespace}"]
    try:
        api_server.kubectl(*create, stdin=manifest("KafkaCluster", "events", spec=spec))
    except CommandError as error:
        return str(error)
    return None


@pytest.fixture(scope="module", autouse=True)
def policy(api_server):
    """Installs the policy after creating the cluster "old", which violates it."""
    privileged = overrides(hostNetwork=True)
    api_server.kubectl("create", "namespace", "shop")
    api_server.apply(manifest("KafkaCluster", "old", spec=privileged), "--namespace=shop")
    options = ["--show-only=templates/admission-policy.yaml", "--set=watchNamespaces={a,shop}"]
    rendered = helm("template", "millrace", CHART, *options)
    # Turn errors in the expressions into rejections, so that the cases detect them.
    assert "failurePolicy: Ignore" in rendered
    api_server.apply(rendered.replace("failurePolicy: Ignore", "failurePolicy: Fail"))
    wait_until("the policy takes effect", lambda: rejection(api_server, privileged))


@pytest.mark.parametrize("spec, error", list(privileged_specs()))
def test_privileged_field_is_rejected_by_name(api_server, spec, error):
    assert error in (rejection(api_server, spec) or "accepted")


@pytest.mark.parametrize("spec", list(unprivileged_specs()))
def test_unprivileged_template_is_accepted(api_server, spec):
    assert rejection(api_server, spec) is None


def test_policy_applies_only_to_the_watched_namespace(api_server):
    assert rejection(api_server, overrides(hostNetwork=True), "default") is None


def test_older_cluster_can_be_updated_but_gains_no_privilege(api_server):
    def patch(**fields):
        target = ["--namespace=shop", "kafkacluster/old"]
        api_server.kubectl("patch", *target, "--type=merge", "--patch", json.dumps(fields))

    patch(metadata={"finalizers": ["example.com/keep"]})
    with pytest.raises(CommandError, match="hostPID"):
        patch(spec=overrides(hostPID=True))
    patch(spec=overrides(hostNetwork=None))
