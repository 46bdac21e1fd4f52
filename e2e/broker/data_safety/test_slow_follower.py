"""The ISR and the leadership of a partition whose follower is always about a second behind."""

import pytest
from harness import wait_until
from harness.clients import create_topic
from harness.faults import CLUSTER_STARTING
from harness.tools import run
from harness.wait import assert_stays
from harness.wire_admin import WireAdmin

from .test_catch_up import sustained_load

pytestmark = pytest.mark.millrace_only("Apache Kafka does not sync before it acknowledges")

MAX_LAG_S = 8
PREFERRED_LEADER_NOT_AVAILABLE = 80
# While the file SLOW_FLAG exists, each sync takes longer than the interval of the ISR check, but
# less than the second after which the broker would report its disk as stalled.
SLOW_SYNC = r"""
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int descriptor) {
    if (access(getenv("SLOW_FLAG"), F_OK) == 0) usleep(750000);
    return syscall(SYS_fdatasync, descriptor);
}
"""


# If the test takes long enough, the follower notices that it is slow.
@pytest.mark.expect_warnings(*CLUSTER_STARTING, "broker is sick.*slow_syncs", "has demoted itself")
def test_slow_follower_stays_in_the_isr_but_leads_only_after_catching_up(start_cluster, tmp_path):
    source, library, flag = tmp_path / "slow.c", tmp_path / "slow.so", tmp_path / "slow"
    source.write_text(SLOW_SYNC)
    run(["cc", "-std=gnu23", "-shared", "-fPIC", source, "-o", library])

    def slow_down_third(node):
        if node.id == 3:
            node.environment |= {"LD_PRELOAD": str(library), "SLOW_FLAG": str(flag)}
        return {}

    settings = {"replica.lag.time.max.ms": MAX_LAG_S * 1000, "millrace.balancer.enabled": "false"}
    cluster = start_cluster(nodes=3, settings=settings, node_settings=slow_down_third)
    create_topic(cluster, "t", replica_assignment=[[1, 2, 3]])
    admin = WireAdmin(cluster)
    admin.wait_until_in_sync(["t"])

    def state():
        return admin.partitions(["t"])["t", 0]

    def elects(leader):
        admin.elect_preferred()
        return state().leader == leader

    wait_until("broker 1 leads", lambda: elects(1))
    assert admin.reassign({("t", 0): [3, 1, 2]}) == []
    wait_until("broker 3 is preferred", lambda: state().replicas == [3, 1, 2])
    with sustained_load(cluster, b"value"):
        flag.touch()
        assert_stays("the ISR is full", lambda: state().in_sync == [1, 2, 3], MAX_LAG_S + 3)
        # Broker 1 gets the request. An attempt would stall the writes, and then time out.
        (refusal,) = admin.elect_preferred()
        assert f"'ErrorCode': {PREFERRED_LEADER_NOT_AVAILABLE}" in refusal
    flag.unlink()
    wait_until("broker 3 leads", lambda: elects(3))
