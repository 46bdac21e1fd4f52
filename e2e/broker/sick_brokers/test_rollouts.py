"""A restart neither hides a slow broker, nor leaves the writes waiting for it."""

from broker.data_safety.test_cluster_health import get
from harness import wait_until
from harness.sickness.probes import start_probe_on, wait_for_progress
from services.millracectl.runner import Millracectl

from .faults import MARKS, MAY_DEMOTE_ITSELF, SLOW_SYNCS
from .observe import POLL_INTERVAL_S, has_symptom, wait_until_others_lead

pytestmark = [*MARKS, MAY_DEMOTE_ITSELF]

# Slow enough for a symptom, and fast enough to stay in sync.
SYNC_DELAY_MS = 250


def test_restarted_slow_broker_is_found_and_blocks_other_restarts(start_cluster, enter):
    cluster = SLOW_SYNCS.start_cluster(start_cluster)
    healthy, sick = cluster.nodes[1], cluster.nodes[3]
    wait_for_progress([enter(start_probe_on(cluster, healthy, "librdkafka", "orders"))])

    def restartable():
        return get(healthy, "/restart-impact?brokers=1,2,3")["restartableAlone"]

    # The demotion keeps the broker from leading after its restart.
    Millracectl(cluster.directory).run(f"broker demote 3 -b {cluster.bootstrap}")
    wait_until_others_lead(cluster, sick)
    assert sick.stop() == 0

    with cluster.injecting(sick, sync_delay_ms=SYNC_DELAY_MS):
        sick.start()
        wait_until(
            "the symptom appears", lambda: has_symptom(sick, "slow_syncs"), 45, POLL_INTERVAL_S
        )
        assert restartable() == [3]
