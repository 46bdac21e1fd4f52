"""Seeded random changes, which go both to topics and to the tables of PostgreSQL."""

import random
from datetime import timedelta

from confluent_kafka import Producer
from harness.clients import TIMEOUT_S, create_topic
from harness.tables import encode

from .batch import SECOND, START

PARTITIONS = 4
CHANGES = 150
KEYS = 25
# Event times are out of order by less than the five seconds that the watermark allows.
DISORDER_MS = 4000
END = START + timedelta(days=1)

TOPIC_TABLES = """
    CREATE TABLE orders (id INT, customer INT, amount INT);
    CREATE TABLE customers (
      id INT PRIMARY KEY NOT ENFORCED, region STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts
    );
    CREATE TABLE accounts (id INT PRIMARY KEY NOT ENFORCED, customer INT, amount INT);
    CREATE TABLE stock (id INT PRIMARY KEY NOT ENFORCED, customer INT, amount INT)
    WITH ('format' = 'debezium-json');
    CREATE TABLE clicks (
      id INT, page STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
    );
    CREATE TABLE all_clicks (id INT, page STRING, ts TIMESTAMP(3)) WITH ('topic' = 'clicks');
"""
POSTGRES_TABLES = """
    CREATE TABLE orders (id INT, customer INT, amount INT);
    CREATE TABLE customers (id INT PRIMARY KEY, region TEXT, ts TIMESTAMP);
    CREATE TABLE accounts (id INT PRIMARY KEY, customer INT, amount INT);
    CREATE TABLE stock (id INT PRIMARY KEY, customer INT, amount INT);
    CREATE TABLE clicks (id INT, page TEXT, ts TIMESTAMP);
    CREATE VIEW all_clicks AS SELECT * FROM clicks;
"""


class Workload:
    def __init__(self, cluster, postgres, seed):
        self.postgres, self.random = postgres, random.Random(seed)
        self.next_id, self.time, self.stock, self.statements = 0, START, {}, []
        for topic in ("orders", "customers", "accounts", "stock", "clicks"):
            create_topic(cluster, topic, PARTITIONS)
        postgres.execute(POSTGRES_TABLES)
        self.producer = Producer(cluster.client_config() | {"enable.idempotence": True})

    def change_tables(self):
        for _ in range(CHANGES):
            self._order()
            region = self._or_null(self.random.choice("abc"))
            self._upsert("customers", {"region": region, "ts": START})
            self._upsert("accounts", self._amount())
            self._change_stock()
        self._flush()

    def click(self, partitions):
        """Writes clicks, and returns a time that the watermarks of these partitions will pass."""
        latest = dict.fromkeys(partitions, START)
        for _ in range(CHANGES):
            self.time += self.random.random() * SECOND
            time = self.time - timedelta(milliseconds=self.random.randrange(DISORDER_MS))
            time = self._or_null(time.replace(microsecond=time.microsecond // 1000 * 1000))
            row = {"id": self._id(), "page": self._or_null(self.random.choice("xyz")), "ts": time}
            partition = self.random.choice(partitions)
            latest[partition] = max(latest[partition], time or START)
            self._append("clicks", row, partition=partition)
        self._flush()
        return min(latest.values()) - 6 * SECOND

    def close_windows(self):
        """Writes a click at END, whose own window stays open."""
        self._append("clicks", {"id": self._id(), "page": "x", "ts": END}, partition=0)
        self._flush()

    def _order(self):
        row = {"id": self._id()} | self._amount()
        self._append("orders", row, key=str(row["id"]))
        if self.random.random() < 0.1:
            # A table without a primary key ignores tombstones.
            self.producer.produce("orders", None, str(row["id"]))

    def _upsert(self, table, columns):
        row = self._replace(table, key := self.random.randrange(KEYS), columns)
        self.producer.produce(table, row and encode(row), encode({"id": key}))

    def _change_stock(self):
        """Writes a change as Debezium does, with a tombstone after a delete."""
        key = self.random.randrange(KEYS)
        before, after = self.stock.get(key), self._replace("stock", key, self._amount())
        self.stock[key] = after
        if before or after:
            operation = "d" if not after else "u" if before else "c"
            event = {"before": before, "after": after, "op": operation}
            self.producer.produce("stock", encode(event), encode({"id": key}))
        if not after:
            self.producer.produce("stock", None, encode({"id": key}))

    def _replace(self, table, key, columns):
        """Replaces or deletes a row in PostgreSQL, and returns the new row or None."""
        self.statements.append(f"DELETE FROM {table} WHERE id = {key};")
        if self.random.random() < 0.25:
            return None
        return self._insert(table, {"id": key} | columns)

    def _append(self, table, row, **placement):
        self.producer.produce(table, encode(self._insert(table, row)), **placement)

    def _insert(self, table, row):
        record = f"json_populate_record(NULL::{table}, '{encode(row)}')"
        self.statements.append(f"INSERT INTO {table} SELECT * FROM {record};")
        return row

    def _flush(self):
        assert self.producer.flush(TIMEOUT_S) == 0
        self.postgres.execute("\n".join(self.statements))
        self.statements.clear()

    def _amount(self):
        # The sum of two large amounts does not fit an INT.
        amount = self.random.choice([self.random.randint(-100, 100)] * 4 + [2**31 - 1])
        customer = self.random.randrange(KEYS)
        return {"customer": self._or_null(customer), "amount": self._or_null(amount)}

    def _id(self):
        self.next_id += 1
        return self.next_id

    def _or_null(self, value):
        return None if self.random.random() < 0.15 else value
