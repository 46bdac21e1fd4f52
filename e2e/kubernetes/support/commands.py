"""Runs kubectl, helm and other programs against the kind cluster."""

import functools
import os
import re
import select
import subprocess
from contextlib import contextmanager

from harness.installed import E2E, REPOSITORY, execute

CLUSTER_SCRIPT = E2E / "kubernetes" / "cluster.sh"
CHART = REPOSITORY / "charts" / "millrace"
EXAMPLES = REPOSITORY / "manifests" / "examples"
TIMEOUT_S = 180


class CommandError(OSError):
    """A command or a request to the API server has failed. The message includes its output."""


@functools.cache
def environment():
    """Returns the environment in which kubectl and helm exist and use the kind cluster."""
    script = 'exports=$("$0" env) && eval "$exports" && printenv KUBECONFIG PATH'
    kubeconfig, path = execute("bash", "-c", script, CLUSTER_SCRIPT).splitlines()
    # These short-lived Go programs otherwise spend much of their time collecting garbage.
    return os.environ | {"KUBECONFIG": kubeconfig, "PATH": path, "GOGC": "800"}


def run(*command, stdin="", timeout_s=TIMEOUT_S):
    """Returns the standard output of a command that must succeed."""
    command = list(map(str, command))
    result = subprocess.run(
        command, env=environment(), input=stdin, capture_output=True, text=True, timeout=timeout_s
    )
    if result.returncode:
        # The message omits the arguments, which could match the error that a test expects.
        raise CommandError(f"{command[0]}: {result.stdout[-2000:]}{result.stderr}")
    return result.stdout


kubectl = functools.partial(run, "kubectl")
helm = functools.partial(run, "helm")
docker = functools.partial(run, "docker")


@contextmanager
def kubectl_listener(*arguments):
    """Runs `kubectl proxy` or `kubectl port-forward`, and yields the address that it listens on."""
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with subprocess.Popen(["kubectl", *arguments], env=environment(), **options) as process:
        try:
            has_output = select.select([process.stdout], [], [], TIMEOUT_S)[0]
            line = process.stdout.readline() if has_output else f"no output in {TIMEOUT_S} s"
            if not (address := re.search(r"127\.0\.0\.1:\d+", line)):
                raise CommandError(f"kubectl {' '.join(arguments)}: {line}")
            yield address[0]
        finally:
            process.kill()
