"""Samples a server's resource usage from /proc, and a broker's also from its metrics."""

import os
import re
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from statistics import median

from harness.server import http

MIB = 1 << 20
PRODUCED = "millrace_topic_produced_records_total"
MEMORY_USED = "millrace_memory_used_bytes"
# Count only topics that exist for the whole test, because deleting a topic removes its counter.
LONG_LIVED_TOPICS = 'topic="soak-'
# Growth is a leak if it exceeds both this fraction and the resource's absolute allowance.
GROWTH_FRACTION = 0.1
GROWTH_ALLOWANCE = {"rss_anon_mib": 32, "open_files": 64, "threads": 4, "disk_mib": 512}


def disk_mib(node):
    """Sums allocated blocks instead of file lengths, because log segments are preallocated."""
    blocks = 0
    for parent, _, names in os.walk(node.settings["log.dirs"]):
        for name in names:
            with suppress(FileNotFoundError):
                blocks += Path(parent, name).lstat().st_blocks
    return blocks * 512 / MIB


def scrape(node):
    """Returns the metrics by name, summed over all labels.

    The memory in use is also returned for each holder, under its name with the label.
    """
    text = http(f"http://{node.settings['millrace.metrics.listener']}/metrics").decode()
    sums = Counter()
    for name, labels, value in re.findall(r"^(\w+)(\{.*\})? (\S+)$", text, re.M):
        if name != PRODUCED or LONG_LIVED_TOPICS in labels:
            sums[name] += float(value)
        if name == MEMORY_USED:
            sums[name + labels] = float(value)
    return sums


class ProcessSamples:
    """A table with a row for each call of `take`, which is also written to a CSV file.

    The column `second` counts from the monotonic time `started`, which is by default now.
    """

    def __init__(self, server, path, started=None):
        self.rows, self._path = [], path
        self._server = server
        self._started = started or time.monotonic()

    @property
    def _process(self):
        return Path(f"/proc/{self._server.process.pid}")

    def take(self):
        row = self._measure()
        with self._path.open("a") as file:
            if not self.rows:
                print(*row, sep=",", file=file)
            print(*(round(value, 2) for value in row.values()), sep=",", file=file)
        self.rows.append(row)

    def column(self, name):
        return [row[name] for row in self.rows]

    def quarters(self):
        count = len(self.rows)
        return [self.rows[n * count // 4 : (n + 1) * count // 4] for n in range(4)]

    def quarter_medians(self, name):
        return [median(row[name] for row in rows) for rows in self.quarters()]

    def print_summary(self):
        print(f"The median of each quarter of {self._path.name}:")
        for name in self.rows[0]:
            print(f"{name:>20}", *(f"{value:12.2f}" for value in self.quarter_medians(name)))

    def assert_flat(self, name):
        _, second, _, last = self.quarter_medians(name)
        allowed = max(second * GROWTH_FRACTION, GROWTH_ALLOWANCE.get(name, 0))
        assert last - second <= allowed, f"{name} grew from {second:.0f} to {last:.0f}"

    def _measure(self):
        status = dict(re.findall(r"(\w+):\s+(\d+)", (self._process / "status").read_text()))
        if "RssAnon" not in status:
            raise ProcessLookupError(f"{self._process} has exited")
        return {
            "second": time.monotonic() - self._started,
            "rss_anon_mib": int(status["RssAnon"]) / 1024,
            "rss_mib": int(status["VmRSS"]) / 1024,
            "open_files": len(os.listdir(self._process / "fd")),
            "threads": int(status["Threads"]),
        }


class Samples(ProcessSamples):
    """Adds a broker's metrics and the rates of its workload."""

    def __init__(self, node, workload, path):
        super().__init__(node, path)
        self._node, self._workload = node, workload
        self._sampled_at, self._totals = self._started, self._read_totals(scrape(node))

    def _measure(self):
        metrics, now = scrape(self._node), time.monotonic()
        totals, elapsed_s = self._read_totals(metrics), now - self._sampled_at
        row = super()._measure() | {
            "accounted_mib": metrics[MEMORY_USED] / MIB,
            "disk_mib": disk_mib(self._node),
            **{f"{name}_per_s": (totals[name] - self._totals[name]) / elapsed_s for name in totals},
            "topics": metrics["millrace_topics"],
            "partitions": metrics["millrace_partitions"],
            "connections": metrics["millrace_connections"],
            "log_mib": metrics["millrace_log_size_bytes"] / MIB,
            "families_mib": metrics["millrace_column_family_size_bytes"] / MIB,
        }
        self._sampled_at, self._totals = now, totals
        return row

    def _read_totals(self, metrics):
        # Fields 14 and 15 are the CPU times. Split after the name, which may contain spaces.
        fields = (self._process / "stat").read_text().rpartition(")")[2].split()
        return {
            "cpu_s": (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"),
            "produced": metrics[PRODUCED],
            "indexed_mib": metrics["millrace_indexed_bytes_total"] / MIB,
            "consumed": sum(self._workload.consumed()),
        }
