"""Reads `CreateTime:MS` lines from a console consumer and prints the mean and p99 age in ms."""

import sys
import time

ages = sorted(int(time.time() * 1000) - int(line.partition(":")[2]) for line in sys.stdin)
if ages:
    print(f"{sum(ages) / len(ages):.2f} {ages[len(ages) * 99 // 100]}")
