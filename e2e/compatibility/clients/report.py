"""Writes the table of docs/reference/clients.md from JUnit reports. That page has the commands.

The table has a row for each value of the property "client", which the tests' fixtures record.
"""

import sys
from collections import Counter, defaultdict
from xml.etree import ElementTree

from harness.installed import REPOSITORY

PAGE = REPOSITORY / "docs" / "reference" / "clients.md"
MARKER = "<!-- e2e/compatibility/clients/report.py writes the rest of this page. -->"


def table(cases):
    passed, gaps = Counter(), defaultdict(list)
    for case in cases:
        if case.find("failure") is not None or case.find("error") is not None:
            sys.exit(f"{PAGE} is unchanged, because {case.get('name')} failed")
        client = case.find("properties/property[@name='client']")
        if client is None or "millrace" not in case.get("name"):
            continue
        if (xfail := case.find("skipped")) is None:
            passed[client.get("value")] += 1
        else:
            gaps[client.get("value")].append(xfail.get("message"))
    yield "| Client | Checks | Passed | Known gaps |\n|---|--:|--:|---|"
    for client in sorted(passed, key=str.lower):
        total = passed[client] + len(gaps[client])
        yield f"| {client} | {total} | {passed[client]} | {', '.join(sorted(set(gaps[client])))} |"
    yield f"| Total | {passed.total() + sum(map(len, gaps.values()))} | {passed.total()} | |"


if __name__ == "__main__":
    introduction, _ = PAGE.read_text().split(MARKER)
    cases = [case for path in sys.argv[1:] for case in ElementTree.parse(path).iter("testcase")]
    PAGE.write_text("\n".join([introduction + MARKER, *table(cases), ""]))
