"""The stages of a soak run."""

import math
from contextlib import suppress

from confluent_kafka.admin import AdminClient
from harness import wait_until

from .clients.worker import TIMEOUT_S
from .samples import PRODUCED, Samples, disk_mib, scrape
from .workload import ASSIGNORS, COMPACTED, DELETED, JAVA, PEAK, Workload

# In a shorter run, caches and the allocator are still warming up.
STEADY_STATE_S = 600
# A brief run may share the machine with other tests, so its peak says little about the next minute.
BRIEF_MAX_RATE = 4000
SAMPLES_PER_MEMBERSHIP_CHANGE = 2
# On a slow machine, a brief run goes on until it has written enough for indexed runs.
MAX_EXTRA_SAMPLES = 30
# Without topics, only the recycled segments of the shared log remain.
EMPTY_DISK_MIB = 1024
# The next retention and log maintenance cycles, and the minute that it takes to release disk space.
RELEASE_TIMEOUT_S = 75


class SoakRun:
    """Each stage keeps its observations in attributes, because later stages delete the data."""

    def __init__(self, cluster, pool, seconds):
        self.node, self.workload = cluster.nodes[1], Workload(cluster, pool)
        self.is_brief = seconds < STEADY_STATE_S
        self._seconds, self._cluster = seconds, cluster

    def choose_rate(self):
        """Runs unthrottled. The peak is the rate of the producers or of the slowest group."""

        def totals():
            return [scrape(self.node)[PRODUCED], *self.workload.consumed()]

        warmup_s, measured_s = (0, 5) if self.is_brief else (10, 20)
        self.workload.start_producers_and_groups(PEAK, math.inf)
        self.workload.run_for(warmup_s)
        before = totals()
        self.workload.run_for(measured_s)
        peak = min(end - start for start, end in zip(before, totals())) / measured_s
        self.workload.stop("producer", "member")
        self.workload.delete_topics_and_groups(PEAK)
        self.rate = min(peak / 2, BRIEF_MAX_RATE) if self.is_brief else peak / 2
        print(f"the peak is {peak:.0f} records/s; sustaining {self.rate:.0f}")

    def sustain_load(self):
        self.workload.start_mixed(self.rate, self._seconds)
        self.samples = Samples(self.node, self.workload, self._cluster.directory / "samples.csv")
        count = max(10, self._seconds // 10)
        for number in range(count + MAX_EXTRA_SAMPLES):
            if number >= count and any(self.samples.column("indexed_mib_per_s")):
                break
            if number % SAMPLES_PER_MEMBERSHIP_CHANGE == 0:
                self.workload.change_membership()
            self.workload.run_for(self._seconds / count)
            self.samples.take()
        self.workload.finish()
        self.samples.print_summary()
        print(f"events: {dict(self.workload.event_counts)}")

    def read_final_state(self):
        self.watermarks = {topic: self.workload.watermarks(topic) for topic in (DELETED, JAVA)}
        self.committed = {name: self.workload.committed_offsets(name) for name in ASSIGNORS}
        self.compacted = self.workload.read_compacted()

    def delete_everything(self):
        self.workload.delete_topics_and_groups(DELETED, JAVA, COMPACTED)
        with suppress(TimeoutError):
            wait_until(
                "the disk space is released",
                lambda: disk_mib(self.node) <= EMPTY_DISK_MIB,
                RELEASE_TIMEOUT_S,
                interval_s=1,
            )
        admin = AdminClient(self._cluster.client_config())
        self.remaining_disk_mib = disk_mib(self.node)
        self.remaining_topics = list(admin.list_topics(timeout=TIMEOUT_S).topics)
        self.remaining_groups = admin.list_consumer_groups().result(TIMEOUT_S).valid
