"""The CRDs' validation rules and defaults, and the features of kubectl that they enable.

The cases are the examples and the manifests in operator/tests/refused. There, a comment gives the
expected error (`says`), an earlier version of the object (`before`), or the defaults (`becomes`).
"""

import json
import re
from contextlib import nullcontext

import pytest
from harness.installed import REPOSITORY

from ..support.commands import EXAMPLES, CommandError
from ..support.examples import example
from ..support.namespace import manifest as new_manifest
from ..support.wait import wait_for


def manifests():
    for directory in (REPOSITORY / "operator" / "tests" / "refused", EXAMPLES):
        for path in sorted(directory.rglob("*.yaml")):
            for number, text in enumerate(path.read_text().split("---\n"), 1):
                yield pytest.param(text, id=f"{path.relative_to(directory)}-{number}")


def project(actual, expected):
    """Returns the fields of `actual` that `expected` has, with None for those that are absent."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        return {name: project(actual.get(name), value) for name, value in expected.items()}
    if isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        return list(map(project, actual, expected))
    return actual


@pytest.mark.parametrize("manifest", list(manifests()))
def test_manifest_is_rejected_or_defaulted_as_annotated(api_server, manifest):
    notes = dict(re.findall(r"(?m)^# (says|before|becomes): (.*)", manifest))
    with api_server.applied(notes["before"]) if "before" in notes else nullcontext():
        if " status: " in notes.get("before", ""):
            options = ("--server-side", "--subresource=status", "--field-manager=operator")
            api_server.apply(notes["before"], *options)
        if "says" in notes:
            with pytest.raises(CommandError, match=re.escape(notes["says"])):
                api_server.apply(manifest, "--dry-run=server")
        else:
            stored = json.loads(api_server.apply(manifest, "--dry-run=server", "--output=json"))
            expected = json.loads(notes.get("becomes", "{}"))
            assert project(stored.get("spec", {}), expected) == expected


def test_kubectl_knows_the_short_name_the_category_and_the_columns(api_server):
    with api_server.applied(example("cluster")):
        assert "BOOTSTRAP" in api_server.kubectl("get", "kc")
        assert "demo" in api_server.kubectl("get", "kafka")


def test_kubectl_scale_sets_the_replicas(api_server):
    with api_server.applied(example("cluster")):
        for count in ("5", "3"):
            api_server.kubectl("scale", "kafkacluster/demo", f"--replicas={count}")
            assert api_server.kubectl("get", "kc/demo", "-o=jsonpath={.spec.replicas}") == count


def test_scale_can_be_read_if_the_manifest_omits_replicas(api_server):
    with api_server.applied(new_manifest("KafkaCluster", "demo", spec={})):
        scale = api_server.kubectl("get", "kc/demo", "--subresource=scale", "--output=json")
        assert json.loads(scale)["spec"] == {"replicas": 3}


def test_kubectl_scale_is_rejected_for_node_pools(api_server):
    spec = {"pools": [{"name": "large", "replicas": 4}]}
    with (
        api_server.applied(new_manifest("KafkaCluster", "demo", spec=spec)),
        pytest.raises(CommandError, match=re.escape("set spec.pools[].replicas instead")),
    ):
        api_server.kubectl("scale", "kafkacluster/demo", "--replicas=5")


def test_kubectl_explain_describes_the_config(api_server):
    # The API server publishes a CRD's schema a moment after it has established the CRD.
    explain = ("explain", "kafkacluster.spec.config")
    assert "log.retention.hours" in wait_for(
        "it is published", lambda: api_server.kubectl(*explain)
    )
