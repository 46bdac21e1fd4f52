"""Runs millracectl against a cluster, and waits for the findings of `cluster health`."""

import json
import re

from harness import wait_until
from services.millracectl.runner import Millracectl

# Each poll starts a process.
POLL_INTERVAL_S = 0.5


def millracectl(cluster):
    ctl = Millracectl(cluster.directory)
    ctl.run(f"context set test -b {cluster.bootstrap}")
    return ctl


def wait_for_finding(ctl, pattern):
    """Returns the first finding whose problem matches a regular expression."""

    def find(report):
        matching = (each for each in report["findings"] if re.search(pattern, each["problem"]))
        return next(matching, None)

    return _wait_for_report(ctl, f"a finding matches `{pattern}`", find)


def wait_until_healthy(ctl):
    _wait_for_report(ctl, "the cluster is healthy", lambda report: report["status"] == "healthy")


def _wait_for_report(ctl, description, condition):
    reports = []

    def check():
        reports.append(json.loads(ctl.attempt("cluster health --timeout 10s -o json").stdout))
        return condition(reports[-1])

    try:
        return wait_until(description, check, interval_s=POLL_INTERVAL_S)
    except TimeoutError as error:
        raise TimeoutError(f"{error}: {reports[-1]}") from None
