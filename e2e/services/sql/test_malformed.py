"""Records that do not match their table."""

import re

from confluent_kafka import Producer
from harness.clients import TIMEOUT_S, create_topic, produce

ORDERS = """
    CREATE TABLE orders (id INT, amount INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
    CREATE TABLE order_copies (id INT, amount INT);
    INSERT INTO order_copies SELECT id, amount FROM orders;
"""
# The ID comes only from the key, so a value that is paired with the wrong key changes the result.
USERS = """
    CREATE TABLE users (id INT PRIMARY KEY NOT ENFORCED, age INT)
    WITH ('value.fields-include' = 'EXCEPT_KEY');
    CREATE TABLE user_copies (id INT PRIMARY KEY NOT ENFORCED, age INT);
    INSERT INTO user_copies SELECT id, age FROM users;
"""


def order(number, amount="10"):
    return f'{{"id": {number}, "amount": {amount}, "ts": "2026-01-01T00:00:00"}}'


def test_malformed_record_fails_the_job_and_is_named(cluster, sql):
    create_topic(cluster, "orders", partitions=2)
    producer = Producer(cluster.client_config() | {"enable.idempotence": True})
    for value in (order(1), order(2), "not JSON", order(3)):
        producer.produce("orders", value, partition=1)
    assert producer.flush(TIMEOUT_S) == 0

    messages = sql.start(ORDERS).fail()

    assert "malformed record in topic orders, partition 1, offset 2" in messages
    assert "--on-malformed skip" in messages


def test_malformed_records_are_skipped_and_counted(cluster, sql):
    for topic in ("orders", "users"):
        create_topic(cluster, topic)
    orders = [order(1), '{"id": 2,', order(3, "19.99"), '{"id": 4, "amount": 10}', order(5)]
    produce(cluster, "orders", [(None, value) for value in orders])
    users = [
        ('{"id": 1}', '{"age": 10}'),
        ('{"id": 2}', '{"age": "old"}'),
        ('{"id": 3}', '{"age": 30}'),
        ("not JSON", '{"age": 40}'),
        ('{"id": 5}', '{"age": 50}'),
        # A tombstone is not malformed.
        ('{"id": 1}', None),
    ]
    produce(cluster, "users", users)

    job = sql.start(ORDERS + USERS, "--bounded", "--on-malformed", "skip")
    summary = job.finish()

    named = re.findall(r"skipped a malformed .* topic (\w+), partition 0, offset (\d+)", job.log())
    assert sorted(map(" ".join, named)) == [
        "orders 1",
        "orders 2",
        "orders 3",
        "users 1",
        "users 3",
    ]
    assert (summary.read, summary.skipped, summary.restarts) == (11, 5, 0)
    assert sql.reader("order_copies").rows() == [(1, 10), (5, 10)]
    assert sorted(sql.reader("user_copies").latest_rows()) == [(3, 30), (5, 50)]


def test_failed_bounded_job_resumes_and_finishes(cluster, sql):
    # Enough records for a checkpoint to complete before the last one fails the job.
    count = 80_000
    create_topic(cluster, "orders")
    produce(cluster, "orders", [(None, order(n)) for n in range(count)] + [(None, "not JSON")])
    script = "SET 'execution.checkpointing.interval' = '50ms';" + ORDERS
    assert f"offset {count}" in sql.start(script, "--bounded").fail()

    job = sql.start(script, "--bounded", "--on-malformed", "skip")

    assert job.finish().skipped == 1
    assert "resumes from checkpoint" in job.log()
    assert sql.reader("order_copies").rows() == [(n, 10) for n in range(count)]
