"""Runs millracectl with its own configuration directory."""

import json
import os
import shlex
from contextlib import closing

import pytest
from harness.security import PASSWORD_SUFFIX, password
from harness.systems import Millrace
from harness.terminal import Terminal
from harness.tools import run

# Only the xdist process that runs this group starts Apache Kafka.
ON_KAFKA = pytest.param("kafka", marks=pytest.mark.xdist_group("kafka"))
also_on_kafka = pytest.mark.parametrize("cluster", ["secured", ON_KAFKA], indirect=True)


def assert_no_secret(text):
    assert PASSWORD_SUFFIX not in text and "PRIVATE KEY" not in text, text


def row(rows, **fields):
    """Returns the only row that has these fields."""
    found = [each for each in rows if each.items() >= fields.items()]
    assert len(found) == 1, f"expected one row with {fields} in {rows}"
    return found[0]


class Millracectl:
    """Each method takes the arguments as one string, which is split as in a shell."""

    def __init__(self, directory):
        self.directory, self.program = directory, Millrace().program("millracectl")
        self.contexts = directory / "config" / "millracectl"
        self.environment = {
            "XDG_CONFIG_HOME": self.contexts.parent,
            "MILLRACECTL_CONTEXT": "",
            "NO_PROXY": "127.0.0.1",
            "PATH": f"{self.program.parent}:{os.environ['PATH']}",
        }

    def log_in(self, cluster, user="admin"):
        """Saves a context with the user's name. The first context becomes the current one."""
        options = f"-b {cluster.bootstrap} --ca-file {cluster.ca.certificate} --user {user}"
        self.run(f"context set {user} {options} --for kafka,registry", password(user))
        return self

    def in_environment(self, *command):
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        return ["env", f"--chdir={self.directory}", *variables, *map(str, command)]

    def command(self, arguments):
        return self.in_environment(self.program, *shlex.split(arguments))

    def attempt(self, arguments, stdin=""):
        result = run(self.command(arguments), stdin=stdin, check=False)
        assert_no_secret(result.stdout + result.stderr)
        return result

    def run(self, arguments, stdin="", code=0):
        result = self.attempt(arguments, stdin)
        assert result.returncode == code, f"{arguments}:\n{result.stdout}{result.stderr}"
        return result

    def json(self, arguments, stdin="", code=0):
        return json.loads(self.run(f"{arguments} -o json", stdin, code).stdout)

    def records(self, arguments):
        return list(map(json.loads, self.run(f"{arguments} -o json").stdout.splitlines()))

    def error_of(self, arguments, stdin=""):
        return self.run(arguments, stdin, code=1).stderr

    def confirm(self, arguments):
        """Runs a destructive command, after checking that it fails without --yes."""
        assert "add --yes" in self.error_of(arguments, stdin="y\n")
        return self.json(f"{arguments} --yes")

    def terminal(self, arguments):
        return closing(Terminal(self.command(arguments)))
