"""Drives Kafka's Java admin client, which runs as a subprocess (java/Administrator.java).

The Java client is used because it retries while the broker is down and supports both group
protocols.
"""

import subprocess
from dataclasses import dataclass


class AdminError(Exception):
    """A failed admin request. The message starts with the class name of the Java exception."""


@dataclass
class Commit:
    offset: int
    metadata: str


@dataclass
class MemberDescription:
    """A member as the coordinator reports it. Only consumer-protocol groups set `protocol`."""

    client_id: str
    member_id: str
    instance: str | None
    epoch: int | None
    protocol: str | None
    owned: set
    target: set


@dataclass
class GroupDescription:
    state: str
    type: str
    epoch: int | None
    assignor: str | None
    members: list


def parse_partitions(text):
    return set() if text == "-" else set(text.split(","))


def optional_string(text):
    return None if text == "-" else text


def optional_int(text):
    return None if text == "-" else int(text)


class AdminClient:
    def __init__(self, command, bootstrap):
        self._process = subprocess.Popen(
            [*command, bootstrap], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def _request(self, *words):
        print(*words, file=self._process.stdin, flush=True)
        rows = []
        for line in self._process.stdout:
            if line == ".\n":
                return rows
            if line.startswith("! "):
                raise AdminError(line[2:])
            rows.append(line.split())
        raise AssertionError("the admin client exited unexpectedly")

    def describe(self, group):
        (_, state, group_type, epoch, assignor), *members = self._request("describe", group)
        return GroupDescription(
            state,
            group_type,
            optional_int(epoch),
            optional_string(assignor),
            [
                MemberDescription(
                    client,
                    member,
                    optional_string(instance),
                    optional_int(member_epoch),
                    optional_string(protocol),
                    parse_partitions(owned),
                    parse_partitions(target),
                )
                for _, client, member, instance, member_epoch, protocol, owned, target in members
            ],
        )

    def offsets(self, group):
        """Returns the group's committed offsets, keyed by `topic:number`."""
        return {
            f"{topic}:{p}": Commit(int(offset), " ".join(metadata))
            for _, topic, p, offset, *metadata in self._request("offsets", group)
        }

    def create(self, topic, count):
        self._request("create", topic, count)

    def grow(self, topic, count):
        self._request("grow", topic, count)

    def delete(self, topic):
        self._request("delete", topic)

    def configure(self, group, **settings):
        self._request(
            "configure",
            group,
            *(f"{key.replace('_', '.')}={value}" for key, value in settings.items()),
        )

    def close(self):
        with self._process:
            self._process.kill()
