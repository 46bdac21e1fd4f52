"""Runs `millracectl mirror` between two clusters, and configures MirrorMaker 2."""

import json

from .cluster import write_properties
from .server import Server
from .systems import Millrace
from .tools import java_properties, run
from .wait import wait_until


class Copier(Server):
    """A `mirror run` process, and the other commands for the same clusters and topics.

    `source` and `target` are librdkafka's client settings, and `options` apply to `mirror run`.
    """

    is_log_checked = True

    def __init__(self, directory, source, target, topics=".*", options=()):
        super().__init__(directory)
        source_file = write_properties(directory / "source.properties", java_properties(source))
        target_file = write_properties(directory / "target.properties", java_properties(target))
        self._source = ["--source-command-config", source_file]
        self._target = ["--command-config", target_file]
        self._common = [*self._target, "--topics", topics]
        self.command = self._command("run", *self._source, *options)

    def probe(self):
        # A test may start the copier during an outage, so this does not wait for readiness.
        if not self.log():
            raise OSError("the copier has not logged its start")

    def status(self):
        """Maps each mirror topic to its row. The result is empty if the target does not respond."""
        result = run(self._command("status", "-o", "json"), check=False)
        return {row["topic"]: row for row in json.loads(result.stdout or "[]")}

    def wait_until_mirroring(self, *topics):
        def are_mirroring():
            assert self.process.poll() is None, f"the copier exited:\n{self.log()[-4000:]}"
            states = {topic: row["state"] for topic, row in self.status().items()}
            return all(states.get(topic) == "Mirroring" for topic in topics)

        wait_until(f"{topics} are mirrored", are_mirroring, interval_s=0.5)

    def promote(self, *options):
        run(self._command("promote", *self._source, "--yes", *options))

    def move_group(self, *arguments):
        """Returns the result of `mirror move-group`, which selects the topics by itself."""
        command = [Millrace().program("millracectl"), "mirror", "move-group", *arguments]
        return run([*command, *self._source, *self._target], check=False)

    def verify(self):
        """Fails unless the target has all records of the source. Returns the compared topics."""
        rows = json.loads(run(self._command("verify", *self._source, "-o", "json")).stdout)
        assert sum(row["records"] for row in rows) > 0
        assert [row for row in rows if row["difference"] or row["not_copied"]] == []
        return {row["topic"] for row in rows}

    def _command(self, name, *options):
        return [Millrace().program("millracectl"), "mirror", name, *self._common, *options]


class BackCopier(Copier):
    """A `mirror copy-back` process. The clusters are named as for the copier that it reverses."""

    def __init__(self, directory, source, target, topics=".*", options=()):
        super().__init__(directory, source, target, topics)
        self.command = self._command("copy-back", *self._source, *options)

    def catch_up(self, *options):
        """Runs a second process with `--until-caught-up`, and returns its result."""
        return run([*self.command, "--until-caught-up", *options], check=False)

    def check(self):
        """Returns the findings of `mirror check`."""
        result = run(self._command("check", *self._source, "-o", "json"), check=False)
        return json.loads(result.stdout)


def mirror_maker_settings(source, target, topics):
    """Returns the settings with which MirrorMaker 2 copies between the brokers "old" and "new"."""
    internal_topics = ["checkpoints.topic", "heartbeats.topic", "offset-syncs.topic"]
    internal_topics += ["config.storage", "offset.storage", "status.storage"]
    return {
        "clusters": "old,new",
        "old.bootstrap.servers": source.bootstrap,
        "new.bootstrap.servers": target.bootstrap,
        "old->new.enabled": "true",
        "old->new.topics": topics,
        "old->new.sync.group.offsets.enabled": "true",
        # Heartbeats would start a second worker, for the opposite direction.
        "emit.heartbeats.enabled": "false",
        "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
        # The default also scans every class for plugins, which is slow.
        "plugin.discovery": "service_load",
        "replication.factor": 1,
        "offset.storage.partitions": 1,
        **{f"{topic}.replication.factor": 1 for topic in internal_topics},
    }
