"""Usage: table.py RESULTS. Prints the medians of the results of measure.py as a Markdown table."""

import json
import sys
from statistics import median

# The title, the format and the target of each row.
ROWS = {
    "produce_native": ("Produce, native protocol", "{:,.0f} MB/s", ""),
    "produce_json": ("Produce over HTTP, JSON", "{:,.0f} MB/s", ""),
    "produce_binary": ("Produce over HTTP, base64", "{:,.0f} MB/s", ""),
    "ratio_json": ("HTTP to native, JSON", "{:.2f}x", "at least 0.5x"),
    "ratio_binary": ("HTTP to native, base64", "{:.2f}x", "at least 0.5x"),
    "search_text": ("Search for a substring", "{:,.0f} MB/s", "at least 100 MB/s"),
    "search_field": ("Search for a JSON field", "{:,.0f} MB/s", "at least 100 MB/s"),
    "idle_rss": ("Idle RSS", "{:.1f} MiB", "under 30 MiB"),
    "register": ("Schema registrations", "{:,.0f}/s", ""),
    "lookup": ("Schema lookups by id", "{:,.0f}/s", "at least 20,000/s"),
    "start": ("Start with all schemas", "{:.2f} s", "under 2 s with 10,000"),
    "registry_rss": ("RSS with all schemas", "{:.1f} MiB", ""),
}

with open(sys.argv[1], encoding="utf-8") as lines:
    results = [json.loads(line) for line in lines]
names = {result["name"] for result in results}
medians = {name: median(it["value"] for it in results if it["name"] == name) for name in names}
for data_format in ("json", "binary"):
    medians[f"ratio_{data_format}"] = medians[f"produce_{data_format}"] / medians["produce_native"]

print("| Measurement | Result | Target |\n|---|---:|---|")
for name, (title, style, target) in ROWS.items():
    print(f"| {title} | {style.format(medians[name])} | {target} |")
