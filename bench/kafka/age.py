"""age.py: reads `CreateTime:MS` lines of a console consumer as they come; prints how old they were, in ms: the mean and the 99th percentile."""

import sys
import time

ages = sorted(int(time.time() * 1000) - int(line.partition(":")[2]) for line in sys.stdin)
if ages:
    print(f"{sum(ages) / len(ages):.2f} {ages[len(ages) * 99 // 100]}")
