"""A gateway whose bootstrap broker is sick."""

import pytest
from broker.data_safety.peer_proxy import ProxiedCluster
from harness import wait_until
from harness.bootstrap_faults import RECOVERY_TIMEOUT_S, TOPIC, BootstrapFaults
from harness.faults import BROKER_CUT_OFF
from harness.gateway import BROKER_UNREACHABLE

from .rest_proxy import Instance, post_records, post_values

pytestmark = pytest.mark.millrace_only("the faults depend on Millrace's elections")

GROUP = "readers"


@pytest.mark.expect_warnings(*BROKER_CUT_OFF, *BROKER_UNREACHABLE)
def test_gateway_leaves_its_only_bootstrap_broker_when_it_is_cut_off(start_cluster, start_gateway):
    faults = BootstrapFaults(start_cluster, ProxiedCluster, GROUP)
    rest = start_gateway(faults.cluster, config=faults.config(faults.leader)).rest
    instance = Instance(rest, GROUP).subscribe(TOPIC)
    post_values(rest, TOPIC, ["first"])
    assert instance.values(1) == ["first"]

    faults.cut_off_leader()

    def is_written():
        response = post_records(rest, TOPIC, [{"value": "second", "partition": 0}])
        return response.status == 200 and response.json["offsets"][0]["error_code"] is None

    def is_read():
        return "second" in [record["value"] for record in instance.poll()]

    wait_until("a record is written", is_written, RECOVERY_TIMEOUT_S)
    wait_until("the record is read", is_read, RECOVERY_TIMEOUT_S)
    instance.commit()
