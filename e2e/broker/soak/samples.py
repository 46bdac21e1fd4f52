"""Samples the broker's resource usage from /proc and from its metrics."""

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
# Count only topics that exist for the whole test, because deleting a topic removes its counter.
LONG_LIVED_TOPICS = 'topic="soak-'


def disk_mib(node):
    """Sums allocated blocks instead of file lengths, because log segments are preallocated."""
    blocks = 0
    for parent, _, names in os.walk(node.settings["log.dirs"]):
        for name in names:
            with suppress(FileNotFoundError):
                blocks += Path(parent, name).lstat().st_blocks
    return blocks * 512 / MIB


def scrape(node):
    """Returns the metrics by name, summed over all labels."""
    text = http(f"http://{node.settings['millrace.metrics.listener']}/metrics").decode()
    sums = Counter()
    for name, labels, value in re.findall(r"^(\w+)(\{.*\})? (\S+)$", text, re.M):
        if name != PRODUCED or LONG_LIVED_TOPICS in labels:
            sums[name] += float(value)
    return sums


class Samples:
    """A table with a row for each call of `take`, which is also written to a CSV file."""

    def __init__(self, node, workload, path):
        self.rows = []
        self._node, self._workload, self._path = node, workload, path
        self._process = Path(f"/proc/{node.process.pid}")
        self._started = self._sampled_at = time.monotonic()
        self._totals = self._read_totals(scrape(node))

    def take(self):
        metrics, now = scrape(self._node), time.monotonic()
        totals, elapsed_s = self._read_totals(metrics), now - self._sampled_at
        status = dict(re.findall(r"(\w+):\s+(\d+)", (self._process / "status").read_text()))
        row = {
            "second": now - self._started,
            "rss_anon_mib": int(status["RssAnon"]) / 1024,
            "rss_mib": int(status["VmRSS"]) / 1024,
            "open_files": len(os.listdir(self._process / "fd")),
            "threads": int(status["Threads"]),
            "disk_mib": disk_mib(self._node),
            **{f"{name}_per_s": (totals[name] - self._totals[name]) / elapsed_s for name in totals},
            "topics": metrics["millrace_topics"],
            "partitions": metrics["millrace_partitions"],
            "connections": metrics["millrace_connections"],
            "log_mib": metrics["millrace_log_size_bytes"] / MIB,
            "families_mib": metrics["millrace_column_family_size_bytes"] / MIB,
        }
        with self._path.open("a") as file:
            if not self.rows:
                print(*row, sep=",", file=file)
            print(*(round(value, 2) for value in row.values()), sep=",", file=file)
        self.rows.append(row)
        self._sampled_at, self._totals = now, totals

    def column(self, name):
        return [row[name] for row in self.rows]

    def quarter_medians(self, name):
        values, count = self.column(name), len(self.rows)
        return [median(values[n * count // 4 : (n + 1) * count // 4]) for n in range(4)]

    def print_summary(self):
        print("The median of each quarter of the run:")
        for name in self.rows[0]:
            print(f"{name:>18}", *(f"{value:12.2f}" for value in self.quarter_medians(name)))

    def _read_totals(self, metrics):
        # Fields 14 and 15 are the CPU times. Split after the name, which may contain spaces.
        fields = (self._process / "stat").read_text().rpartition(")")[2].split()
        return {
            "cpu_s": (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"),
            "produced": metrics[PRODUCED],
            "indexed_mib": metrics["millrace_indexed_bytes_total"] / MIB,
            "consumed": sum(self._workload.consumed()),
        }
