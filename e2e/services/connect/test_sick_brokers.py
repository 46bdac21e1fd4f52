"""A sink whose bootstrap broker is sick, or whose group's coordinator moves."""

import pytest
from broker.data_safety.peer_proxy import ProxiedCluster
from harness import Cluster
from harness.bootstrap_faults import RECOVERY_TIMEOUT_S, TOPIC, BootstrapFaults
from harness.clients import continuous_writes
from harness.connect import STRING_CONVERTER
from harness.faults import BROKER_CUT_OFF
from harness.topic_data import write

from .outages import OUTAGE_WARNINGS

pytestmark = pytest.mark.millrace_only("the faults depend on Millrace's elections")

GROUP = "connect-sink"


class FileSink:
    """A worker with a sink that has copied one record of `TOPIC` to a file."""

    def __init__(self, faults, connect_worker, path, bootstrap):
        self._faults, self._path = faults, path
        path.touch()
        sink = {"name": "sink", "connector.class": "FileStreamSink", "topics": TOPIC, "file": path}
        sink["value.converter"] = STRING_CONVERTER
        self.worker = connect_worker(faults.cluster, [sink], config=faults.config(*bootstrap))
        self.assert_copies("first", faults.leader)

    def lines(self):
        return self._path.read_text().splitlines()

    def assert_copies(self, value, healthy_broker):
        write(self._faults.cluster, TOPIC, [value], self._faults.config(healthy_broker))
        self.worker.wait_until(
            f"{value} is copied", lambda: value in self.lines(), RECOVERY_TIMEOUT_S
        )


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS, *BROKER_CUT_OFF)
def test_sink_leaves_a_bootstrap_broker_that_is_cut_off(start_cluster, connect_worker, tmp_path):
    faults = BootstrapFaults(start_cluster, ProxiedCluster, GROUP)
    sink = FileSink(faults, connect_worker, tmp_path / "copy", [faults.leader, *faults.followers])

    faults.cut_off_leader()
    # The second record arrives only after the commit of the first one.
    for value in ("second", "third"):
        sink.assert_copies(value, faults.followers[0])

    def is_caught_up():
        return sink.worker.lag("sink") == 0 and "trace" not in sink.worker.tasks("sink")[0]

    sink.worker.wait_until("the status shows no outage", is_caught_up)


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
def test_sink_leaves_a_bootstrap_broker_that_hangs(start_cluster, connect_worker, tmp_path):
    faults = BootstrapFaults(start_cluster, Cluster, GROUP)
    follower = faults.followers[0]
    sink = FileSink(faults, connect_worker, tmp_path / "copy", [follower, faults.leader])

    with follower.hanging():
        sink.assert_copies("second", faults.leader)
    assert sink.worker.metric("retries_total", "sink") == 0


def test_move_of_the_coordinator_does_not_restart_the_task(start_cluster, connect_worker, tmp_path):
    faults = BootstrapFaults(start_cluster, Cluster, GROUP)
    sink = FileSink(faults, connect_worker, tmp_path / "copy", [faults.leader])

    # A busy sink commits more often than it sends heartbeats, so a commit finds the move first.
    with continuous_writes(faults.cluster, TOPIC, 1):
        for target in (*faults.followers, faults.leader):
            faults.move_coordinator(target)
            sink.assert_copies(f"after the move to {target.id}", faults.leader)

    assert sink.worker.metric("retries_total", "sink") == 0
    lines = sink.lines()
    assert len(lines) == len(set(lines))
