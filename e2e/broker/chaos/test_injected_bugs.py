"""Checks that the chaos suite detects the bugs of broker/common/src/injected.rs.

The checker must find a violation with each bug, and none under the same faults without the bug.

Unsynced writes survive SIGKILL in the page cache, so a broker that acknowledges before it syncs
would normally pass. A broker with the cargo feature `fault-injection` keeps such writes in its own
memory, which makes a kill equivalent to a power failure. FAULT_INJECTION_BROKER can name such a
binary; by default, a fixture builds it.

A broker that ignores the order of keys needs no such build: the workload leaves the setting out.
"""

import os
from dataclasses import replace

import pytest
from harness.installed import REPOSITORY, cargo
from harness.systems import Millrace

from .scenario import Scenario
from .workloads import Queues, Transactions

# Each fault is repeated, because a single one may miss the moment or the node that exposes a bug.
SCENARIOS = {
    "power-failure": Scenario(("kill",) * 3, targets=3),
    "isolation": Scenario(("isolate",) * 3),
    "last-copy": Scenario(("last-copy",) * 3, nodes=5),
    # The delayed requests of this workload expose its bugs without a failure.
    "transactions": Scenario(("transfer",) * 10, workload=Transactions),
}
EXPOSED_BY = {
    "AckBeforeSync": "power-failure",
    "ReadAboveCommit": "isolation",
    "EmptyVoter": "last-copy",
    "SkipTransactionVerification": "transactions",
    "SkipEpochBump": "transactions",
    "LastStableOffByOne": "transactions",
}
# A broker may notice by itself that committed entries are missing.
BROKEN_INVARIANT = (
    "panic",
    '"target":"raft"',
    "taking (replica|raft worker) offline",
    "replica is corrupt; rebuilding it",
    "cannot rebuild a corrupt replica",
    "deleted the data of a replica that was replaced",
    "is an old copy",
    '"message":"stopping( this broker)?: ',
)

pytestmark = [
    pytest.mark.millrace_only("the bugs are in Millrace's code"),
    pytest.mark.expect_warnings("fault injection build, for tests only"),
    pytest.mark.timeout(1200),
]


class FaultInjectionBuild(Millrace):
    def __init__(self, broker, bug=None):
        super().__init__()
        self.broker = broker
        self._variables = [f"MILLRACE_INJECTED_BUG={bug}"] if bug else []

    def server_command(self, properties):
        return ["env", *self._variables, *super().server_command(properties)]


class QueuesWithoutOrdering(Queues):
    """The checker expects one group to be ordered by key, but the broker does not order it."""

    ORDERING_SETTINGS = {}


@pytest.fixture(scope="module")
def broker():
    if path := os.environ.get("FAULT_INJECTION_BROKER"):
        return REPOSITORY / path
    # The build shares its intermediate files with `make programs`, but has its own directory for
    # the binary. --workspace and --examples give the dependencies the features that they have in a
    # test build, so that they are not compiled again.
    target = REPOSITORY / os.environ.get("CARGO_TARGET_DIR", "target")
    cargo(
        "build --locked --workspace --examples --bin millrace -F millrace-server/fault-injection",
        CARGO_BUILD_BUILD_DIR=target,
        CARGO_TARGET_DIR=target / "fault-injection",
    )
    return target / "fault-injection" / "debug" / "millrace"


@pytest.mark.expect_warnings(*BROKEN_INVARIANT)
@pytest.mark.parametrize("bug", EXPOSED_BY)
def test_bug_is_detected(start_cluster, broker, bug):
    # After a loss of records, a producer may keep retrying until its delivery timeout.
    scenario = replace(SCENARIOS[EXPOSED_BY[bug]], producer_stop_timeout_s=15)
    report = scenario.run(start_cluster, system=FaultInjectionBuild(broker, bug))
    assert report.findings.found()


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_same_faults_pass_without_a_bug(start_cluster, broker, scenario):
    report = SCENARIOS[scenario].run(start_cluster, system=FaultInjectionBuild(broker))
    assert not report.problems(), "\n".join(report.problems())


def test_ignored_order_of_keys_is_detected(start_cluster):
    """`TestQueues` in test_chaos.py shows that the workload passes with the setting."""
    scenario = Scenario(
        ("transfer",) * 3, workload=QueuesWithoutOrdering, settings=Queues.BROKER_SETTINGS
    )
    report = scenario.run(start_cluster)
    assert set(report.findings.found()) == {"delivered_early", "delivered_late"}
