"""Late rows and idle partitions."""

import re

from confluent_kafka import Producer
from harness.clients import TIMEOUT_S, create_topic
from harness.tables import encode, write_rows

from .batch import SECOND, START

IDLE_TIMEOUT = "table.exec.source.idle-timeout"
COUNTS = """
    CREATE TABLE clicks (ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
    WITH ('scan.watermark.emit.strategy' = '{emit_strategy}');
    CREATE TABLE counts (window_start TIMESTAMP(3), click_count BIGINT);
    INSERT INTO counts
    SELECT window_start, COUNT(*)
    FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(ts), INTERVAL '10' SECOND))
    GROUP BY window_start, window_end;
"""


def at(second):
    return START + second * SECOND


def clicks(*seconds):
    return [{"ts": at(second)} for second in seconds]


def test_late_rows_are_counted_and_left_out(cluster, sql):
    create_topic(cluster, "clicks")
    # Second 30 moves the watermark to 25, which closes the windows that end at 10 and 20.
    # Second 22 is behind the watermark too, but its window is still open.
    write_rows(cluster, "clicks", clicks(1, 2, 30, 3, 4, 22, 12, 31))

    # A periodic watermark would make the result depend on the job's speed.
    summary = sql.start(COUNTS.format(emit_strategy="on-event"), "--bounded").finish()

    assert (summary.read, summary.late) == (8, 3)
    assert sql.reader("counts").rows() == [(at(0), 2), (at(20), 1), (at(30), 2)]


def test_idle_partition_does_not_stop_windows(cluster, sql, is_long):
    create_topic(cluster, "clicks", partitions=2)
    producer = Producer(cluster.client_config() | {"enable.idempotence": True})
    for row in clicks(1, 2, 11, 30):
        producer.produce("clicks", encode(row), partition=0)
    assert producer.flush(TIMEOUT_S) == 0

    # The first statement prints the default settings.
    settings = "SET;" if is_long else f"SET; SET '{IDLE_TIMEOUT}' = '5s';"
    job = sql.start(settings + COUNTS.format(emit_strategy="on-periodic"))
    counts = sql.reader("counts")
    counts.wait_for(2)
    job.stop()

    # Stopping does not close the last window.
    assert counts.rows() == [(at(0), 2), (at(10), 1)]
    assert re.search(rf"{IDLE_TIMEOUT}\W+30s", job.output_path.read_text())
