"""The result of a run."""

from collections import Counter

from . import availability
from .checker import check


class Report:
    def __init__(self, history, workload, cluster_problems=(), broker_logs=""):
        self.history, self.findings = history, check(history)
        self.client_problems, self.cluster_problems = workload.pool.problems, cluster_problems
        self.broker_logs = broker_logs
        self._acknowledged = sum(len(p.acknowledged_at) for p in history.partitions.values())
        self._reads = sum(
            len(reads.offsets)
            for session in history.sessions.values()
            for reads in session.partitions.values()
        )
        self._outcomes = {client: Counter() for client in workload.TRANSACTIONAL_CLIENTS}
        for transaction in history.transactions.values():
            self._outcomes[transaction.client][transaction.outcome] += 1

    def missing_activity(self):
        """Returns the reasons why a history without violations would prove nothing."""
        reasons = [
            f"{client} did not both commit and abort a transaction"
            for client, outcomes in self._outcomes.items()
            if not outcomes["committed"] or not outcomes["aborted"]
        ]
        if not self._acknowledged or not self._reads:
            reasons.append("no record was acknowledged, or none was read")
        return reasons

    def problems(self):
        return [
            *map(self.findings.describe, self.findings.found()),
            *self.cluster_problems,
            *self.client_problems,
            *self.missing_activity(),
        ]

    def summary(self):
        history, findings = self.history, self.findings
        queues = history.queues.values()
        figures = {
            "acknowledged records": self._acknowledged,
            "sends with an unknown outcome": sum(p.unknown for p in history.partitions.values()),
            "send errors": history.failures,
            "records read": self._reads,
            "commits": sum(map(len, history.commits.values())),
            "offset fetches": sum(map(len, history.offset_fetches.values())),
            **{f"transactions of {name}": dict(count) for name, count in self._outcomes.items()},
            "deliveries in share groups": sum(len(queue.deliveries) for queue in queues),
            "confirmed acknowledgements": sum(len(queue.confirmations) for queue in queues),
            "dead letters": sum(len(queue.dead_letters) for queue in queues),
            "error codes of stale requests": dict(sorted(history.stale_requests.items())),
            "tolerated duplicates and reorderings": findings.excused_after_delivery_failure,
            "tolerated late commits": findings.late_commits,
            "violations": findings.found(),
        }
        lines = [f"{name}: {value}" for name, value in figures.items() if value]
        if history.faults:
            lines += availability.table(availability.gaps(history))
        return "\n".join(lines)
