"""Input topics that lose records, gain partitions, are created again, or have transactions."""

import signal

import pytest
from confluent_kafka import OFFSET_END, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic
from harness.tables import encode, write_rows

from .batch import SECOND, START

COPY = """
    CREATE TABLE numbers (n INT) {options};
    CREATE TABLE copies (n INT);
    INSERT INTO copies SELECT n FROM numbers;
"""
PLAIN_COPY = COPY.format(options="")
COUNTS = """
    CREATE TABLE {0} (ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND);
    CREATE TABLE {0}_counts AS SELECT COUNT(*) AS n
    FROM TABLE(TUMBLE(TABLE {0}, DESCRIPTOR(ts), INTERVAL '10' SECOND))
    GROUP BY window_start, window_end;
"""


def write(cluster, *numbers):
    write_rows(cluster, "numbers", [{"n": number} for number in numbers])


def send(producer, topic, partition, rows):
    for row in rows:
        producer.produce(topic, encode(row), partition=partition)
    assert producer.flush(TIMEOUT_S) == 0


def times(*seconds):
    return [{"ts": START + second * SECOND} for second in seconds]


def begin_transaction(cluster):
    settings = {"transactional.id": "input", "transaction.timeout.ms": 600_000}
    producer = Producer(cluster.client_config() | settings)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    return producer


def delete_records(cluster, topic, partition, offset=OFFSET_END):
    admin = AdminClient(cluster.client_config())
    (result,) = admin.delete_records([TopicPartition(topic, partition, offset)]).values()
    result.result(TIMEOUT_S)


def delete_topic(cluster, topic):
    admin = AdminClient(cluster.client_config())
    admin.delete_topics([topic])[topic].result(TIMEOUT_S)


def run_until(sql, reader, count, script, *options):
    job = sql.start(script, *options)
    reader.wait_for(count)
    return job.stop()


def copy_one_number(cluster, sql):
    """Runs the job until it has copied the number 1, and returns a reader of its output."""
    create_topic(cluster, "numbers")
    create_topic(cluster, "copies")
    write(cluster, 1)
    copies = sql.reader("copies")
    run_until(sql, copies, 1, PLAIN_COPY)
    return copies


def test_deleted_input_stops_the_job_until_the_table_accepts_the_loss(cluster, sql):
    copies = copy_one_number(cluster, sql)
    write(cluster, 2, 3)
    delete_records(cluster, "numbers", 0, offset=2)

    job = sql.start(PLAIN_COPY)
    job.must_succeed = False
    wait_until("the job fails or copies", lambda: job.process.poll() or copies.count() > 1, 120)
    assert copies.rows() == [(1,)]
    option = "'properties.auto.offset.reset' = 'earliest'"
    assert "topic numbers, partition 0 no longer has offset 1" in job.fail()
    assert option in job.log()

    run_until(sql, copies, 2, COPY.format(options=f"WITH ({option})"))
    assert copies.rows() == [(1,), (3,)]


def test_recreated_topic_is_not_read_from_the_old_offsets(cluster, sql):
    copies = copy_one_number(cluster, sql)
    delete_topic(cluster, "numbers")
    create_topic(cluster, "numbers")
    write(cluster, 2, 3)

    messages = sql.start(PLAIN_COPY, "--validate").fail()
    assert "topic numbers was deleted and created again" in messages
    run_until(sql, copies, 3, PLAIN_COPY, "--allow-state-loss")

    # The job now needs no option, and also finds a partition that is added while it runs.
    write(cluster, 4)
    job = sql.start(PLAIN_COPY)
    copies.wait_for(4)
    admin = AdminClient(cluster.client_config())
    admin.create_partitions([NewPartitions("numbers", 2)])["numbers"].result(TIMEOUT_S)
    send(Producer(cluster.client_config()), "numbers", 1, [{"n": 5}])
    copies.wait_for(5)
    job.stop()

    assert copies.rows() == [(1,), (2,), (3,), (4,), (5,)]


def test_running_job_stops_for_a_recreated_topic_that_is_longer_than_its_offset(cluster, sql):
    create_topic(cluster, "numbers")
    write(cluster, 1)
    job = sql.start(PLAIN_COPY)
    job.must_succeed = False
    copies = sql.reader("copies")
    copies.wait_for(1)

    # The job must not see the new topic while its offset is out of range.
    job.process.send_signal(signal.SIGSTOP)
    try:
        delete_topic(cluster, "numbers")
        create_topic(cluster, "numbers")
        write(cluster, 2, 3)
    finally:
        job.process.send_signal(signal.SIGCONT)

    wait_until("the job fails or copies", lambda: job.process.poll() or copies.count() > 1, 120)
    # The failed job may leave a transaction open, so the topic cannot be read to its end.
    assert copies.count() == 1
    assert "topic numbers was deleted and created again" in job.fail()


@pytest.mark.long
def test_only_the_recreated_topic_of_a_table_is_read_again(cluster, sql):
    # Without discovery, the job does not restart while the topic is missing.
    options = """WITH (
        'topic' = 'numbers;others', 'properties.auto.offset.reset' = 'earliest',
        'scan.topic-partition-discovery.interval' = '0s', 'scan.startup.mode' = '{}'
    )"""
    create_topic(cluster, "numbers", partitions=2)
    create_topic(cluster, "others")
    send(Producer(cluster.client_config()), "numbers", 0, [{"n": 1}, {"n": 2}])
    write_rows(cluster, "others", [{"n": 100}])
    job = sql.start(COPY.format(options=options.format("earliest-offset")))
    copies = sql.reader("copies")
    copies.wait_for(3)

    job.must_succeed = False
    delete_topic(cluster, "numbers")
    create_topic(cluster, "numbers")
    write(cluster, 3)
    assert "topic numbers was deleted and created again" in job.fail()

    write_rows(cluster, "others", [{"n": 200}])
    script = COPY.format(options=options.format("latest-offset"))
    run_until(sql, copies, 5, script, "--allow-state-loss")
    assert sorted(copies.rows()) == [(1,), (2,), (3,), (100,), (200,)]


def test_deleted_topic_of_a_pattern_does_not_hold_back_windows(cluster, sql):
    producer = Producer(cluster.client_config())
    for topic in ("clicks-old", "clicks-new"):
        create_topic(cluster, topic, partitions=2)
        send(producer, topic, 0, times(1, 30))
    script = "SET 'table.exec.source.idle-timeout' = '2s';"
    script += COUNTS.format("clicks").replace(";", " WITH ('topic-pattern' = 'clicks-.*');", 1)
    job = sql.start(script)
    counts = sql.reader("clicks_counts")
    counts.wait_for(1)

    delete_topic(cluster, "clicks-old")
    # Each window needs the other partitions to be idle. The second follows a wake-up.
    send(producer, "clicks-new", 1, times(50))
    counts.wait_for(2)
    send(producer, "clicks-new", 0, times(70))
    counts.wait_for(3)
    job.stop()

    assert counts.rows() == [(2,), (2,), (1,)]


def test_partition_is_idle_only_if_it_has_nothing_to_read(cluster, sql):
    producer = Producer(cluster.client_config() | {"enable.idempotence": True})
    for topic in ("clicks", "visits"):
        create_topic(cluster, topic, partitions=2)
        send(producer, topic, 0, times(1, 2, 11, 30))
    transaction = begin_transaction(cluster)
    send(transaction, "clicks", 1, times(3, 4))
    script = "SET 'table.exec.source.idle-timeout' = '2s';"
    script += COUNTS.format("clicks") + COUNTS.format("visits")

    job = sql.start(script)
    # The empty partition of `visits` shows that the idle timeout has passed.
    sql.reader("visits_counts").wait_for(2)
    transaction.commit_transaction(TIMEOUT_S)
    counts = sql.reader("clicks_counts")
    counts.wait_for(2)
    assert job.stop().late == 0
    assert counts.rows() == [(4,), (1,)]

    # The job has read no record after the marker, but its deletion is no loss.
    delete_records(cluster, "clicks", 1)
    send(producer, "clicks", 0, times(50))
    run_until(sql, counts, 3, script)


def test_bounded_job_ends_on_a_partition_whose_last_offsets_have_no_records(cluster, sql):
    create_topic(cluster, "numbers", partitions=3)
    producer = begin_transaction(cluster)
    send(producer, "numbers", 0, [{"n": 1}])
    producer.commit_transaction(TIMEOUT_S)
    producer.begin_transaction()
    for partition in (0, 1):
        send(producer, "numbers", partition, [{"n": -1}])
    producer.abort_transaction(TIMEOUT_S)

    sql.start(PLAIN_COPY, "--bounded", "--parallelism", 2).finish()

    assert sql.reader("copies").rows() == [(1,)]
