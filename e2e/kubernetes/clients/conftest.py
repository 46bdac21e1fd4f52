"""An idle pod in which the tests execute the clients."""

import pytest
from harness.installed import E2E

from ..support.commands import environment
from ..support.tools import ClientPod
from ..support.wait import wait_for_value
from .image import IMAGE, load_client_image

PYTHON_SOURCES = ("broker", "compatibility", "harness", "conftest.py", "pyproject.toml")


@pytest.fixture(scope="package")
def client_node(kind):
    """The only node that has the clients' image, which is large."""
    load_client_image(kind, kind.workers[0])
    return kind.workers[0]


@pytest.fixture(scope="module")
def in_pod(client_node, module_namespace):
    """The prefix of a command line that runs in the pod, in a copy of e2e/."""
    with ClientPod(module_namespace, ["sleep", "infinity"], IMAGE, client_node) as pod:
        wait_for_value("the pod's phase", pod.phase, "Running")
        for name in PYTHON_SOURCES:
            module_namespace.kubectl("cp", E2E / name, f"{pod.name}:/tmp/{name}")
        variables = [f"{name}={environment()[name]}" for name in ("KUBECONFIG", "PATH")]
        target = ["--namespace", module_namespace.name, pod.name]
        yield ["env", *variables, "kubectl", "exec", "--stdin", *target, "--"]
