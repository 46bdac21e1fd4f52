"""Moving a share group from Apache Kafka, whose start offset trails the acknowledgements."""

from confluent_kafka import ShareConsumer
from harness import wait_until
from harness.clients import create_topic, produce
from harness.mirror import Copier
from harness.share_groups import set_group_config, start_offsets

from .records import numbered

JOBS = 30


def drain(cluster):
    done = []

    def work():
        done.extend(worker.poll(0.2))
        return len(done) == JOBS

    with ShareConsumer(cluster.client_config() | {"group.id": "workers"}) as worker:
        worker.subscribe(["jobs"])
        wait_until("the queue is drained", work)
        assert not any(worker.commit_sync().values())


def test_queue_moves_only_if_its_finished_jobs_may_run_again(kafka, start_cluster, tmp_path):
    old = start_cluster(system=kafka)
    new = start_cluster()
    create_topic(old, "jobs")
    produce(old, "jobs", numbered(range(JOBS)))
    set_group_config(old.bootstrap, "workers", {"share.auto.offset.reset": "earliest"})
    drain(old)

    with Copier(tmp_path / "copier", old.client_config(), new.client_config()) as copier:
        copier.wait_until_mirroring("jobs")
        refused = copier.move_group("workers")
        assert refused.returncode == 1
        assert f"group-repeats:workers: it has finished up to {JOBS} records" in refused.stderr

        moved = copier.move_group("workers", "--accept", "group-repeats:workers")
        assert moved.returncode == 0, moved.stderr
        assert start_offsets(new.bootstrap, "workers") == {("jobs", 0): 0}
