"""The Kafka Streams example, and kafka-streams-application-reset.sh."""

import shutil
from contextlib import closing

from confluent_kafka.admin import AdminClient
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S, create_topic
from harness.committed import CommittedReader

from .orders import PARTITIONS, increments

EXAMPLE = "kafka-streams"
INTERNAL_TOPICS = {"revenue-by-customer-repartition", "revenue-totals-changelog"}


def test_reset_application_reprocesses_from_scratch(cluster, orders, start_job, tmp_path):
    state = tmp_path / "state"
    client, admin = AdminClient(cluster.client_config()), Admin(cluster)
    reset = ["kafka-streams-application-reset.sh", "--application-id=revenue"]

    def internal_topics():
        topics = client.list_topics(timeout=TIMEOUT_S).topics
        return {name for name in topics if name.startswith("revenue-")}

    def read_totals(job, count):
        with closing(CommittedReader(cluster, "revenue", PARTITIONS, [job])) as output:
            output.wait_for(count)
            return output.read_to_the_end()

    create_topic(cluster, "revenue", PARTITIONS)
    orders.write_batch()
    job = start_job(state)
    first_run = read_totals(job, len(orders.lines))
    assert increments(first_run) == orders.amounts()
    assert internal_topics() == INTERNAL_TOPICS
    assert "still has members" in admin.error_of(*reset, "--input-topics=orders")

    job.process.terminate()
    job.process.wait(TIMEOUT_S)
    # Kafka Streams does not leave its group when it stops.
    admin.run(*reset, "--input-topics=orders", "--force")
    wait_until("the internal topics are deleted", lambda: not internal_topics())
    shutil.rmtree(state)

    both_runs = read_totals(start_job(state), 2 * len(orders.lines))
    second_run = {key: totals[len(first_run[key]) :] for key, totals in both_runs.items()}
    assert increments(second_run) == orders.amounts()
