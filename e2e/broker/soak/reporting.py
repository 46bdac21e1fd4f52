"""Runs the programs of clients/, and collects the events that they report."""

import json
from collections import Counter

from harness import wait_until
from harness.client_pool import python_module
from harness.logs import FileLog

from .clients.worker import TIMEOUT_S

POLL_INTERVAL_S = 0.2


class ReportingClients:
    """The base class of a workload, which adds a ledger before it starts a group's members."""

    def __init__(self, pool, bootstrap):
        self.pool = pool
        self.violations, self.event_counts = [], Counter()
        # The ledger of each assignor's group, and each producer's number of records per partition.
        self.ledgers, self.sent = {}, {}
        # The last event of the producer of the compacted topic.
        self.keyed = None
        self._bootstrap = bootstrap
        self._events_path = pool.directory / "events.jsonl"
        self._events_path.touch()
        self._events = FileLog(self._events_path)

    def stop(self, *prefixes):
        self.pool.stop(*prefixes)
        self._poll()

    def _start(self, name, *arguments):
        """Starts a client. The first word of its name is its module in clients/."""
        module = f"broker.soak.clients.{name.split('-')[0]}"
        environment = {"SOAK_CLIENT": name, "SOAK_EVENTS": str(self._events_path)}
        self.pool.start(name, python_module(module, self._bootstrap, *arguments), environment)

    def _await_ledgers(self, description, condition, timeout_s=TIMEOUT_S):
        def holds_for_all():
            self._poll()
            return all(map(condition, self.ledgers.values()))

        wait_until(description, holds_for_all, timeout_s, POLL_INTERVAL_S)

    def _poll(self):
        self.pool.reap()
        for event in map(json.loads, self._events.read_new_lines()):
            match event["kind"]:
                case "range":
                    self.ledgers[event["assignor"]].add_range(event["client"], event)
                case "violation":
                    self.violations.append(f"{event['client']}: {event['description']}")
                case "sent":
                    self.sent[str(event["producer"])] = event["records"]
                case "newest":
                    self.keyed = event
                case kind:
                    self.event_counts[f"{kind} {event.get('error', '')}".strip()] += 1
