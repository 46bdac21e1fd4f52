"""A Prometheus server on loopback that evaluates the alert rules."""

import json
import math
import subprocess
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

from harness import wait_until
from harness.ports import PortPool

from .definitions import JOB, NAMESPACE, RULES, queries

TIMEOUT_S = 30


def pod_target(node):
    """Returns a scrape target with the labels that the operator's PodMonitor produces."""
    labels = {
        "namespace": NAMESPACE,
        "pod": f"demo-broker-{node.id - 1}",
        "container": "broker",
        "endpoint": "admin",
    }
    return {"targets": [node.settings["millrace.metrics.listener"]], "labels": labels}


def broker_jobs(cluster):
    return {JOB: [pod_target(node) for node in cluster.nodes.values()]}


class Prometheus:
    """A context manager that scrapes `jobs`, which maps job names to static targets."""

    def __init__(self, programs, directory, jobs=None, interval_s=1):
        self._program = programs / "prometheus"
        self._directory = directory
        self._config = {
            "global": {"scrape_interval": f"{interval_s}s", "evaluation_interval": "1s"},
            "rule_files": [str(RULES)],
            "scrape_configs": [
                {"job_name": job, "static_configs": targets}
                for job, targets in (jobs or {}).items()
            ],
        }

    def __enter__(self):
        self._ports = PortPool()
        self._address = f"127.0.0.1:{self._ports.take()}"
        # JSON is a subset of YAML.
        (self._directory / "prometheus.yml").write_text(json.dumps(self._config))
        options = [
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=prometheus-data",
            f"--web.listen-address={self._address}",
        ]
        self._process = subprocess.Popen(
            [self._program, *options], cwd=self._directory, stdin=subprocess.DEVNULL
        )
        try:
            wait_until("Prometheus has loaded the rules", self._has_rules, TIMEOUT_S)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self._process.kill()
        self._process.wait(TIMEOUT_S)
        self._ports.close()

    def query(self, query):
        try:
            return self._get("query", query=query)["result"]
        except HTTPError as error:
            raise AssertionError(f"{query} failed: {error.read().decode()}") from None

    def queries_without_data(self, dashboards):
        """Returns the queries that yield no number with all the labels that their legend names."""
        return [
            f"{name}: {title}: {query}"
            for name, dashboard in dashboards.items()
            for title, query, legend in queries(dashboard)
            if not any(
                math.isfinite(float(sample["value"][1])) and sample["metric"].keys() >= set(legend)
                for sample in self.query(query)
            )
        ]

    def rules(self):
        return [rule for group in self._get("rules")["groups"] for rule in group["rules"]]

    def alerts(self):
        """Returns one pending or firing alert for each alert name."""
        return {alert["labels"]["alertname"]: alert for alert in self._get("alerts")["alerts"]}

    def _has_rules(self):
        if (code := self._process.poll()) is not None:
            raise RuntimeError(f"Prometheus exited with {code}")
        try:
            return self.rules()
        except OSError:
            return False

    def _get(self, path, **parameters):
        url = f"http://{self._address}/api/v1/{path}?{urlencode(parameters)}"
        with build_opener(ProxyHandler({})).open(url, timeout=TIMEOUT_S) as response:
            return json.load(response)["data"]
