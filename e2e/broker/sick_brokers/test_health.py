"""`cluster health`, the console's API and a metric name the sick broker and its symptom."""

import re

import pytest
from harness import wait_until
from harness.gateway import BROKER_UNREACHABLE, Gateway
from harness.sickness.probes import Probe, start_probe_on, wait_for_progress

from .faults import (
    CANNOT_SEND,
    CLOCK_AHEAD,
    CLOCK_BEHIND,
    HUNG_DISK,
    HUNG_READS,
    MARKS,
    MAY_DEMOTE_ITSELF,
    REPEATED_PAUSES,
    SLOW_LINKS,
    SLOW_SYNCS,
    STARVED,
    each_fault,
    write_backlog,
)
from .observe import (
    POLL_INTERVAL_S,
    has_symptom,
    health,
    peers,
    pick_broker,
    wait_until_healthy,
)

pytestmark = [*MARKS, MAY_DEMOTE_ITSELF, pytest.mark.expect_warnings(*BROKER_UNREACHABLE)]


def wait_for_problem(source, read_problems, pattern):
    def is_reported():
        return any(re.match(pattern, problem) for problem in read_problems())

    try:
        wait_until(f"{source} reports `{pattern}`", is_reported, 45, POLL_INTERVAL_S)
    except TimeoutError as error:
        raise TimeoutError(f"{error}: {read_problems()}") from None


@each_fault(
    SLOW_SYNCS,
    STARVED,
    REPEATED_PAUSES,
    CANNOT_SEND,
    HUNG_DISK,
    HUNG_READS,
    SLOW_LINKS,
    CLOCK_AHEAD,
    long=[CLOCK_BEHIND],
)
def test_every_source_names_the_broker_and_its_symptom(start_cluster, enter, tmp_path, fault):
    cluster = fault.start_cluster(start_cluster)
    sick = pick_broker(cluster)
    healthy = peers(cluster, sick)

    # The gateway knows only the sick broker at first, and the probe keeps the disks busy.
    config = {"bootstrap.servers": sick.address}
    gateway = enter(Gateway(cluster, tmp_path / "gateway", registry=False, config=config))
    wait_for_progress([enter(start_probe_on(cluster, sick, "librdkafka", "orders"))])
    if fault is HUNG_READS:
        write_backlog(cluster, sick, "backlog")
    wait_until_healthy(cluster, sick)

    with fault.inject(cluster, sick):
        if fault is HUNG_READS:
            enter(Probe(cluster, "librdkafka", "backlog", "backlog"))

        pattern = rf"Broker {sick.id}\b.*{fault.description}"
        for node in [*healthy, sick]:
            wait_for_problem(
                f"`cluster health` through broker {node.id}",
                lambda node=node: [each["problem"] for each in health(cluster, node)["findings"]],
                pattern,
            )
        assert health(cluster, healthy[0])["status"] != "healthy"
        wait_for_problem(
            "the console", lambda: gateway.rest.get("/api/health")["symptoms"], pattern
        )

        # The alert MillraceBrokerSick is this metric.
        wait_until("the metric has the symptom", lambda: has_symptom(sick, fault.symptom))
        assert not any(has_symptom(node, fault.symptom) for node in healthy)
