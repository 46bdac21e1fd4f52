"""Reads the metrics of a Millrace node."""

import re

from .server import http


def metric(node, name):
    """Returns the sum of a metric's samples. `name` may include all labels of one sample."""
    text = http(f"http://{node.settings['millrace.metrics.listener']}/metrics").decode()
    values = re.findall(rf"^{re.escape(name)}(?:\{{.*\}})? (\S+)", text, re.M)
    assert values, f"there is no metric {name}"
    return sum(map(float, values))
