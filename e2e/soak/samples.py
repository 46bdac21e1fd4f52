"""Samples the broker's resource usage from /proc and its metrics, and writes samples.csv."""

import csv
import os
import re
import time
import urllib.request

COLUMNS = [
    "second",
    "rss_anon_mib",
    "rss_mib",
    "fds",
    "threads",
    "disk_mib",
    "cpu_cores",
    "produced_per_s",
    "consumed_per_s",
    "topics",
    "partitions",
    "connections",
    "log_mib",
    "families_mib",
]
MIB = 1 << 20
SERIES = re.compile(r"(\w+)(\{.*\})? (\S+)")
PRODUCED = "millrace_topic_produced_records_total"
# Count only topics that exist for the whole test, because deleting a topic removes its counter.
LONG_LIVED_TOPICS = 'topic="soak-'


def disk_bytes(directory):
    """Sums allocated blocks instead of file lengths, because log segments are preallocated."""
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            try:
                total += os.lstat(os.path.join(parent, name)).st_blocks * 512
            except FileNotFoundError:
                pass  # The file was deleted during the walk.
    return total


class Broker:
    def __init__(self, process_id, metrics, data):
        self.process_id, self.metrics, self.data = process_id, metrics, data

    def status(self):
        with open(f"/proc/{self.process_id}/status") as lines:
            return dict(line.rstrip("\n").split(":\t", 1) for line in lines if ":\t" in line)

    def cpu_s(self):
        with open(f"/proc/{self.process_id}/stat") as line:
            # Fields 14 and 15 are the CPU times. Split after the name, which may contain spaces.
            fields = line.read().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def scrape(self):
        """Returns the metrics by name, summed over all labels."""
        sums = {}
        with urllib.request.urlopen(f"http://{self.metrics}/metrics", timeout=30) as response:
            for line in response.read().decode().splitlines():
                series = SERIES.fullmatch(line)
                if series and (series[1] != PRODUCED or LONG_LIVED_TOPICS in series[2]):
                    sums[series[1]] = sums.get(series[1], 0) + float(series[3])
        return sums

    def produced(self):
        return self.scrape().get(PRODUCED, 0)


class Samples:
    def __init__(self, broker, path):
        self.broker, self.file = broker, open(path, "w", newline="")
        self.rows, self.writer = [], csv.DictWriter(self.file, COLUMNS)
        self.writer.writeheader()
        self.started = self.sampled_at = time.monotonic()
        self.cpu_s, self.produced, self.consumed = broker.cpu_s(), broker.produced(), None

    def take(self, consumed):
        """Records one sample. `consumed` is the total number of records read so far."""
        now, cpu_s, metrics, status = (
            time.monotonic(),
            self.broker.cpu_s(),
            self.broker.scrape(),
            self.broker.status(),
        )
        produced, elapsed = metrics.get(PRODUCED, 0), now - self.sampled_at
        before = consumed if self.consumed is None else self.consumed
        row = {
            "second": round(now - self.started),
            "rss_anon_mib": int(status["RssAnon"].split()[0]) / 1024,
            "rss_mib": int(status["VmRSS"].split()[0]) / 1024,
            "fds": len(os.listdir(f"/proc/{self.broker.process_id}/fd")),
            "threads": int(status["Threads"]),
            "disk_mib": disk_bytes(self.broker.data) / MIB,
            "cpu_cores": (cpu_s - self.cpu_s) / elapsed,
            # The counter drops when the topics are deleted at the end of the test.
            "produced_per_s": max(0, produced - self.produced) / elapsed,
            "consumed_per_s": (consumed - before) / elapsed,
            "topics": metrics.get("millrace_topics"),
            "partitions": metrics.get("millrace_partitions"),
            "connections": metrics.get("millrace_connections"),
            "log_mib": metrics.get("millrace_log_size_bytes", 0) / MIB,
            "families_mib": metrics.get("millrace_column_family_size_bytes", 0) / MIB,
        }
        self.sampled_at, self.cpu_s, self.produced, self.consumed = now, cpu_s, produced, consumed
        self.rows.append(row)
        self.writer.writerow(
            {k: round(v, 2) if isinstance(v, float) else v for k, v in row.items()}
        )
        self.file.flush()
