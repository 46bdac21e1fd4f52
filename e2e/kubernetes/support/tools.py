"""Produces and consumes with the command-line tools, and runs programs in pods of their own."""

import json
import secrets

from .images import image_name
from .namespace import manifest
from .wait import TIMEOUT_S, wait_for

# The mount point of a KafkaUser's Secret.
USER_DIRECTORY = "/etc/kafka-user"
ACKNOWLEDGED, FAILED = "producer_send_success", "producer_send_error"


def numbers(count):
    """Returns the values of the first `count` records of a verifiable producer."""
    return set(map(str, range(count)))


def producer_events(output, name):
    """Returns a verifiable producer's events of one kind, without an incomplete last line."""
    return [json.loads(line) for line in output.split("\n")[:-1] if f'"{name}"' in line]


class ConsoleClients:
    """`run_tool` takes the name and the arguments of a tool, and returns the tool's output."""

    def __init__(self, run_tool):
        self._run_tool = run_tool

    def produce(self, topic, count):
        """Writes `numbers(count)` with acks=all, and fails unless all are acknowledged."""
        # Each record gets its own key, so that a compacted topic accepts and keeps it.
        options = ["--max-messages", count, "--repeating-keys", count, "--acks", -1]
        output = self._run_tool("kafka-verifiable-producer", "--topic", topic, *options)
        assert len(producer_events(output, ACKNOWLEDGED)) == count, output[-2000:]

    def consume(self, topic, count, group=None):
        """Returns the set of the first `count` values in a topic."""
        options = ["--from-beginning", "--max-messages", count, "--timeout-ms", 60_000]
        options += ["--group", group] if group else []
        lines = self._run_tool("kafka-console-consumer", "--topic", topic, *options).splitlines()
        # A pod's log mixes the summary on the standard error with the records.
        return {line for line in lines if not line.startswith("Processed a total of ")}

    def assert_round_trip(self, topic, count, group=None):
        self.produce(topic, count)
        assert self.consume(topic, count, group) == numbers(count)


class ClientPod:
    """A context manager for a pod that runs one command and can write only to /tmp."""

    def __init__(self, namespace, command, image=image_name("broker"), node=None, secret=None):
        self.namespace, self.name = namespace, f"client-{secrets.token_hex(4)}"
        volumes, mounts = [{"name": "tmp", "emptyDir": {}}], [{"name": "tmp", "mountPath": "/tmp"}]
        if secret:
            volumes.append({"name": "user", "secret": {"secretName": secret}})
            mounts.append({"name": "user", "mountPath": USER_DIRECTORY})
        container = {
            "name": "client",
            "image": image,
            "command": list(map(str, command)),
            "volumeMounts": mounts,
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "runAsNonRoot": True,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }
        self._spec = {
            "nodeName": node,
            "restartPolicy": "Never",
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 1,
            "volumes": volumes,
            "containers": [container],
        }

    def __enter__(self):
        self.namespace.apply(manifest("Pod", self.name, spec=self._spec))
        return self

    def __exit__(self, *_):
        self.namespace.kubectl("delete", "pod", self.name, "--wait=false")

    def output(self):
        return self.namespace.output(self.name)

    def phase(self):
        return self.namespace.status("pods", self.name)["phase"]

    def wait(self, timeout_s=TIMEOUT_S):
        """Waits until the command has succeeded, and returns its output."""
        ended = ("Succeeded", "Failed")
        phase = wait_for(f"{self.name} ends", self.phase, lambda phase: phase in ended, timeout_s)
        assert phase == "Succeeded", self.output()[-8000:]
        return self.output()


def tool_pod(namespace, bootstrap, name, *arguments, node=None, user=None):
    """Returns the `ClientPod` of a tool, which takes its settings from the Secret of a `user`."""
    config = ["--command-config", f"{USER_DIRECTORY}/client.properties"] if user else []
    command = [f"{name}.sh", "--bootstrap-server", bootstrap, *arguments, *config]
    return ClientPod(namespace, command, node=node, secret=user)


def pod_clients(namespace, bootstrap=None, user=None):
    """Returns `ConsoleClients` that run in pods, given an address or the name of a KafkaUser."""
    bootstrap = bootstrap or namespace.secret(user)["bootstrap.servers"].decode()

    def run_tool(*command):
        with tool_pod(namespace, bootstrap, *command, user=user) as pod:
            return pod.wait()

    return ConsoleClients(run_tool)
