"""Measures unavailability per fault as the longest gap between two produce acknowledgments."""

from bisect import bisect_right
from statistics import median


def gaps(history):
    """Returns one row per fault, in order.

    A row has the fault's name and targets, the longest gap in the whole cluster and in any single
    partition, and the time until all replicas were in sync again.
    """
    by_partition = {
        name: sorted(p.acknowledged_at)
        for name, p in history.partitions.items()
        if p.acknowledged_at
    }
    all_times = sorted(time for times in by_partition.values() for time in times)
    rows = []
    for fault, following in zip(history.faults, [*history.faults[1:], None]):
        until = following.began if following else all_times[-1] if all_times else fault.began
        worst, worst_partition = max(
            ((longest(times, fault.began, until), name) for name, times in by_partition.items()),
            default=(0.0, ""),
        )
        rows.append(
            {
                "fault": fault.name,
                "targets": fault.targets,
                "lasted_s": round(fault.ended - fault.began, 3) if fault.ended else None,
                "in_sync_after_s": round(fault.healed - fault.ended, 3)
                if fault.healed and fault.ended
                else None,
                "longest_gap_s": round(longest(all_times, fault.began, until), 3),
                "longest_gap_of_a_partition_s": round(worst, 3),
                "partition": worst_partition,
            }
        )
    return rows


def longest(times, begin, end):
    """Returns the longest gap between consecutive `times`, clipped to the range [begin, end]."""
    first = max(0, bisect_right(times, begin) - 1)
    longest_gap = 0.0
    for before, after in zip(times[first:], times[first + 1 :]):
        if before >= end:
            break
        longest_gap = max(longest_gap, min(after, end) - max(before, begin))
    if times and times[-1] < end:
        longest_gap = max(longest_gap, end - max(times[-1], begin))
    return longest_gap


def table(rows):
    yield f"{'fault':<16}{'times':>6}{'cluster gap':>20}{'partition gap':>20}{'in sync again':>20}"
    yield " " * 22 + f"{'median, worst, s':>20}" * 3
    for name in sorted({row["fault"] for row in rows}):
        fault_rows = [row for row in rows if row["fault"] == name]
        yield (
            f"{name:<16}{len(fault_rows):>6}"
            + median_and_max(fault_rows, "longest_gap_s")
            + median_and_max(fault_rows, "longest_gap_of_a_partition_s")
            + median_and_max(fault_rows, "in_sync_after_s")
        )


def median_and_max(rows, key):
    values = [row[key] for row in rows if row[key] is not None]
    return (f"{median(values):.1f}  {max(values):.1f}" if values else "-").rjust(20)
