"""Detects leaks by comparing the medians of the samples in each quarter of the run."""

from statistics import median

# The allowed deviation from the target rate, as a fraction.
RATE_TOLERANCE = 0.2
# Growth from the second quarter to the last is a leak if it exceeds both this fraction and the
# column's absolute allowance.
GROWTH_FRACTION = 0.1
GROWTH_ALLOWANCE = {"rss_anon_mib": 32, "fds": 64, "threads": 4, "disk_mib": 512}
# Shorter runs are not checked for trends, because caches and the allocator are still warming up.
MIN_TREND_DURATION_S = 600
TABLE_COLUMNS = [
    "rss_anon_mib",
    "rss_mib",
    "fds",
    "threads",
    "disk_mib",
    "cpu_cores",
    "produced_per_s",
    "consumed_per_s",
]


def quarters(rows):
    size = len(rows) / 4
    return [rows[round(i * size) : round((i + 1) * size)] for i in range(4)]


def medians(rows):
    """Returns the median of each quarter for every column."""
    return {
        column: [median(row[column] for row in quarter) for quarter in quarters(rows)]
        for column in TABLE_COLUMNS
    }


def print_table(by_quarter):
    print(f"{'median of quarter':>18}" + "".join(f"{i:>12}" for i in (1, 2, 3, 4)))
    for column, values in by_quarter.items():
        digits = 2 if column == "cpu_cores" else 0
        print(f"{column:>18}" + "".join(f"{value:>12.{digits}f}" for value in values), flush=True)


def growth(by_quarter, column):
    """Describes the growth of a column, or returns None if the column is flat."""
    second, last = by_quarter[column][1], by_quarter[column][3]
    if last > second * (1 + GROWTH_FRACTION) and last - second > GROWTH_ALLOWANCE[column]:
        return f"{column}: {second:.0f} in the second quarter and {last:.0f} in the last"
    return None


def assert_flat(rows, by_quarter, column):
    """Raises AssertionError if the column grew or there are too few samples."""
    if len(rows) < 8:
        raise AssertionError(f"only {len(rows)} samples were taken")
    if reason := growth(by_quarter, column):
        raise AssertionError(reason)
