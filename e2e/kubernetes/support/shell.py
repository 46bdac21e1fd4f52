"""Runs the commands of a guide as a reader would."""

from harness.installed import REPOSITORY

from .commands import kubectl, run


class Shell:
    """A directory with the repository's manifests, in which kubectl has a default namespace."""

    def __init__(self, directory, namespace):
        self.directory, self.kubeconfig = directory, directory / "kubeconfig"
        self.kubeconfig.write_text(kubectl("config", "view", "--raw"))
        context = "--current", "--namespace", namespace, "--kubeconfig", self.kubeconfig
        kubectl("config", "set-context", *context)
        (directory / "manifests").symlink_to(REPOSITORY / "manifests")

    def run(self, script):
        shell = ["env", "-C", self.directory, f"KUBECONFIG={self.kubeconfig}", "bash"]
        return run(*shell, "-eo", "pipefail", "-c", script, timeout_s=300)
