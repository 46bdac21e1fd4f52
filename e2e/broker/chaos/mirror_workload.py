"""The workload in which the faults hit the target of a mirror."""

from contextlib import closing, contextmanager

from harness import logs
from harness.clients import create_topic
from harness.faults import COPIER_INTERRUPTED
from harness.mirror import Copier

from .workloads import TOPIC_CONFIG, Transactions


class MirroredTransactions(Transactions):
    """The writers of `Transactions` use a healthy source, and its readers use the mirror.

    The checker does not know that there are two clusters. It therefore requires the mirror to have
    each record at the offset that the source acknowledged, and the group's final offsets as well.
    """

    INTERNAL_TOPICS = ("__consumer_offsets",)
    SOURCE_CLIENTS = ("producer", "copier", "raw", "settle-source")
    DISTURB_INTERVAL_S = (8, 20)

    @contextmanager
    def servers(self, start_cluster):
        directory = self.pool.directory / "mirror"
        target = {"bootstrap.servers": self._bootstrap}
        with (
            logs.expecting(*COPIER_INTERRUPTED),
            closing(start_cluster()) as self._source,
            Copier(directory, self._source.client_config(), target) as self._mirror,
        ):
            yield

    def create_topics(self, is_tiered=False):
        config = TOPIC_CONFIG | {"min.insync.replicas": 1}
        for topic, partitions in (part.split(":") for part in self.TOPICS.split(",")):
            create_topic(self._source, topic, int(partitions), config)
            self.topics.append(topic)
        self._mirror.wait_until_mirroring(*self.topics)

    def disturb_client(self):
        """Kills `mirror run`, and starts it again."""
        if self._mirror.process.poll() is not None:
            self.pool.problems.append(f"`mirror run` exited:\n{self._mirror.log()[-1000:]}")
        self._mirror.kill()
        self._mirror.start()

    def read_to_the_end(self):
        self._await_settled("settle-source")
        self.pool.stop("copier")
        self._mirror.promote()

        # The journals are read in the order of their names, so the checker sees the target's state.
        self._await_settled("settle-target")
        self._start_final_reader("committed")
        self.pool.stop("last")
        self._mirror.verify()

    def _bootstrap_of(self, client):
        return self._source.bootstrap if client.startswith(self.SOURCE_CLIENTS) else self._bootstrap
