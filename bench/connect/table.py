"""Usage: table.py RESULTS. Prints the medians of the results of measure.py as a Markdown table."""

import json
import sys
from statistics import median

NAMES = {"native": "Native PostgreSQL sink", "debezium": "Debezium JDBC sink"}
# The title and the format of each column.
COLUMNS = {
    "records_per_s": ("Records/s", ",.0f"),
    "warm_records_per_s": ("Records/s, warm", ",.0f"),
    "peak_rss_mib": ("Peak RSS, MiB", ",.0f"),
    "first_row_s": ("Start to first row, s", ".2f"),
}

with open(sys.argv[1], encoding="utf-8") as lines:
    results = [json.loads(line) for line in lines]


def print_row(title, cells):
    print(f"| {title} | {' | '.join(cells)} |")


print_row("Sink", [title for title, _ in COLUMNS.values()])
print("|---|" + "---:|" * len(COLUMNS))
medians = {}
for sink, name in NAMES.items():
    if runs := [result for result in results if result["sink"] == sink]:
        medians[sink] = {column: median(run[column] for run in runs) for column in COLUMNS}
        print_row(name, [format(medians[sink][it], style) for it, (_, style) in COLUMNS.items()])
if medians.keys() == NAMES.keys():
    ratios = [medians["native"][it] / medians["debezium"][it] for it in COLUMNS]
    print_row("Native to Debezium", [f"{ratio:.2f}x" for ratio in ratios])
