"""Runs a compose file as a project with a unique name, and removes the project afterwards."""

import functools
import secrets

from harness.installed import conda_prefix
from harness.tools import run

COMPOSE_VERSION = "5.5.1"


@functools.cache
def compose_program():
    return f"{conda_prefix('docker-compose', COMPOSE_VERSION)}/bin/docker-compose"


class Compose:
    """A context manager for one project. `variables` are interpolated into the `files`."""

    def __init__(self, *files, variables=None):
        self.name = f"millrace-test-{secrets.token_hex(4)}"
        self.variables = {name: str(value) for name, value in (variables or {}).items()}
        self.command = [compose_program(), f"--project-name={self.name}"]
        self.command += [f"--file={file}" for file in files]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # pytest shows the output if the test has failed.
        print(self.run("logs", "--no-color", "--tail=100", check=False).stdout)
        self.run("down", "--volumes", "--remove-orphans", "--timeout=0")

    def run(self, *arguments, stdin="", check=True):
        return run([*self.command, *arguments], self.variables, stdin, check)

    def up(self, *arguments):
        """Starts the services from local images, and waits for their health checks."""
        self.run("up", "--wait", "--pull=never", *arguments)

    def exec(self, service, *command, stdin=""):
        """Runs a command in a service's container, and returns its output."""
        return self.run("exec", "-T", service, *command, stdin=stdin).stdout

    def logs(self, *services):
        return self.run("logs", "--no-color", *services).stdout
