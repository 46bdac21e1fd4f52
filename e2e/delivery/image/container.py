"""Runs the broker and the bundled tools from the image."""

import json
import secrets
import socket

from harness.server import Server
from harness.tools import TIMEOUT_S, run

USER = "10001:10001"
STOP_TIMEOUT_S = 10
DOCKER_RUN = (
    *("docker", "run", "--rm", "--network=host", "--read-only", f"--user={USER}"),
    *("--cap-drop=ALL", "--security-opt=no-new-privileges"),
)


def inspect(kind, name):
    return json.loads(run(["docker", kind, "inspect", name]).stdout)[0]


class BrokerContainer(Server):
    """A broker with the image's own configuration, and `settings` from the environment."""

    is_log_checked = True

    def __init__(self, image, directory, settings, user=USER):
        super().__init__(directory)
        self.image, self.name = image, f"millrace-image-test-{secrets.token_hex(4)}"
        self.port = self.ports.take()
        self.address = f"{self.host}:{self.port}"
        variables = {
            "MILLRACE_LISTENERS": f"PLAINTEXT://{self.address}",
            "MILLRACE_ADVERTISED_LISTENERS": f"PLAINTEXT://{self.address}",
            "MILLRACE_METRICS_LISTENER": "",
            "MILLRACE_CONTROL_LISTENER": "",
        }
        options = [f"--env={name}={value}" for name, value in (variables | settings).items()]
        # A new named volume, as in README.md. It gets the mode of the directory in the image.
        options += [f"--volume={self.name}:/var/lib/millrace", f"--name={self.name}"]
        self.command = [*DOCKER_RUN, *options, f"--user={user}", image]

    def __exit__(self, *_):
        super().__exit__()
        run(["docker", "volume", "rm", "--force", self.name])

    def probe(self):
        socket.create_connection((self.host, self.port), timeout=2).close()
        self.tool("kafka-broker-api-versions.sh")

    def stop(self):
        """Sends the image's stop signal, and SIGKILL after a timeout. Returns the exit code."""
        run(["docker", "stop", "-t", STOP_TIMEOUT_S, self.name])
        return self.process.wait(TIMEOUT_S)

    def kill(self):
        # The container would outlive `docker run`, which exits when it has been removed.
        if run(["docker", "kill", self.name], check=False).returncode == 0:
            self.process.wait(TIMEOUT_S)
        super().kill()

    def tool(self, name, *arguments, stdin=""):
        """Runs a bundled tool in another container, and returns its output."""
        command = [*DOCKER_RUN, "--interactive", f"--entrypoint=/opt/millrace/bin/{name}"]
        command += [self.image, "--bootstrap-server", self.address, *arguments]
        return run(command, stdin=stdin).stdout
