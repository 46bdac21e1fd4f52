"""No record is lost, duplicated, reordered or skipped while brokers and their nodes fail."""

import sys

import pytest
from harness import wait_until
from harness.faults import BROKER_DOWN, DISK_REPLACED
from harness.program import Program

from ..support.commands import run
from ..support.kafka import NO_REBALANCE_DELAY, KafkaCluster
from ..support.kind import NODE_STOPPED
from ..support.operator import OPERATOR_KILLED
from ..support.wait import wait_for

pytestmark = pytest.mark.timeout(600)

# The checker reads all records twice before it reports.
CHECKER_TIMEOUT_S = 300


@pytest.fixture(scope="module")
def kafka(module_namespace, in_pod, tmp_path_factory):
    """A cluster with the chaos clients. Their checker judges the history after the last test."""

    def are_clients_working():
        checker.assert_no_failure()
        return "clients work" in checker.output_path.read_text()

    kafka = KafkaCluster(module_namespace, "faulty").create(config=NO_REBALANCE_DELAY)
    command = [*in_pod, sys.executable, "-m", "broker.chaos.external", kafka.bootstrap]
    options = ["--results=results", "--seconds=1800", "--rate=20"]
    checker = Program([*command, *options], tmp_path_factory.mktemp("chaos") / "checker")
    try:
        wait_until("the clients are working", are_clients_working, CHECKER_TIMEOUT_S)
        yield kafka
        run(*in_pod, "touch", "results/enough")
        checker.wait(CHECKER_TIMEOUT_S)
    finally:
        checker.kill()
        print(checker.output_path.read_text(), checker.log_path.read_text())


@pytest.mark.expect_warnings(*BROKER_DOWN)
def test_broker_is_killed(kafka):
    kafka.replace_pod(1, "--grace-period=0", "--force")


@pytest.mark.expect_warnings(*BROKER_DOWN, *OPERATOR_KILLED)
def test_operator_is_killed_during_a_rolling_restart(operator, kafka):
    before = kafka.incarnations()
    kafka.change_static_setting()
    wait_for("the first broker restarts", lambda: kafka.restarted_since(before))
    operator.force_delete_pod()
    kafka.wait_for_rolling_restart(before)


@pytest.mark.expect_warnings(*DISK_REPLACED)
def test_broker_loses_its_volume(kafka):
    kafka.replace_volume(2)


@pytest.mark.expect_warnings(*NODE_STOPPED)
def test_node_stops_and_restarts(kind, kafka, client_node):
    (node,) = set(kind.workers) - {client_node}
    kafka.restart_node(node)
