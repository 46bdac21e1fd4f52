"""cert-manager's CRDs and controllers, built from its Go module."""

from functools import partial
from pathlib import Path

import pytest
from harness.installed import go, go_program
from harness.program import Program

from ..support.commands import environment, kubectl
from ..support.wait import wait_for

CONTROLLERS = Path(__file__).parent / "controllers"
MODULE = "github.com/cert-manager/cert-manager"


@pytest.fixture(scope="package")
def controllers(kind):
    """Installs the CRDs, and returns the program."""
    program = go_program(CONTROLLERS)
    go("mod", "download", MODULE, cwd=CONTROLLERS)
    sources = go("list", "-m", "-f", "{{.Dir}}", MODULE, cwd=CONTROLLERS)

    crds = f"--filename={sources}/deploy/crds"
    kubectl("apply", "--server-side", crds)
    yield program
    kubectl("delete", crds)


@pytest.fixture(scope="module")
def namespace(controllers, module_namespace, tmp_path_factory):
    """A namespace that cert-manager serves."""
    for plural in ("certificates", "certificaterequests", "issuers"):
        resource = f"{plural}.cert-manager.io"
        wait_for(f"{resource} are served", partial(kubectl, "get", resource, "--output=json"))

    command = [controllers, environment()["KUBECONFIG"], module_namespace.name]
    program = Program(command, tmp_path_factory.mktemp("cert-manager") / "controllers")
    try:
        yield module_namespace
        program.assert_no_failure()
    finally:
        program.kill()
