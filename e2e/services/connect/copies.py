"""Copies tables with the settings in manifests/examples/connect, and compares the copies.

Each table has two copies, in schemas of these names: the sink creates the tables in `created`, and
those in `existing` have the source's own types. Only addresses and names differ from the examples.
"""

import re

import pytest
from confluent_kafka.admin import AdminClient
from harness.clients import TIMEOUT_S
from harness.connect import JSON_CONVERTER
from harness.installed import REPOSITORY
from harness.postgres import PASSWORD, USER

COPIES = ("created", "existing")
TOPIC_PREFIX = "shop.public."
# The operator's defaults, which the examples rely on.
CONVERTERS = {"key.converter": JSON_CONVERTER, "value.converter.schemas.enable": "true"}


def example_settings(name):
    """Returns the class and the settings of an example's KafkaConnector."""
    text = (REPOSITORY / "manifests/examples/connect" / f"{name}.yaml").read_text()
    connector = text.partition("\nkind: KafkaConnector\n")[2]
    found = re.search(r"^  class: (\S+)\n  config:\n((?:    .*\n)+)", connector, re.M)
    lines = [line.strip() for line in found[2].splitlines()]
    settings = dict(line.split(": ", 1) for line in lines if not line.startswith("#"))
    return {"connector.class": found[1]} | settings


def source_settings(database, name, tables):
    return example_settings("debezium") | {
        "database.hostname": database.host,
        "database.port": str(database.port),
        "database.user": USER,
        "database.password": PASSWORD,
        "table.include.list": ",".join(f"public.{table.name}" for table in tables),
        "slot.name": name,
        "publication.name": name,
    }


def sink_settings(database, copy, tables):
    name = f"{copy}-{tables[0].name}"
    return example_settings("postgres-sink") | {
        "name": name,
        "consumer.override.group.id": name,
        "topics": ",".join(TOPIC_PREFIX + table.name for table in tables),
        "connection.url": database.jdbc_url,
        "connection.user": USER,
        "connection.password": PASSWORD,
        "table.name.format": copy + ".${topic}",
    }


def copy_name(copy, table):
    return f"{copy}.{TOPIC_PREFIX.replace('.', '_')}{table.name}"


def create_existing_copy(table):
    return f"CREATE TABLE {copy_name('existing', table)} (LIKE {table.name} INCLUDING ALL);"


def wait_for_topics(cluster, source, tables):
    admin = AdminClient(cluster.client_config())
    topics = {TOPIC_PREFIX + table.name for table in tables}
    source.wait_until(
        "Debezium has created the topics",
        lambda: topics <= admin.list_topics(timeout=TIMEOUT_S).topics.keys(),
    )


def wait_until_equal(database, source, sink, tables):
    """Fails with the differing cells, or as soon as a task of either worker fails."""
    pending = [(table, copy) for table in tables for copy in COPIES]

    def are_equal():
        source.wait_until("Debezium has not failed", lambda: True)
        while pending and not differences(database, *pending[-1]):
            pending.pop()
        return not pending

    try:
        sink.wait_until("the copies are equal", are_equal)
    except TimeoutError:
        lines = (
            f"{copy_name(copy, table)}: {difference}"
            for table, copy in pending
            for difference in differences(database, table, copy)
        )
        pytest.fail("the copies differ:\n" + "\n".join(lines))


def differences(database, table, copy):
    """Compares the text of all cells, so that a scale, the sign of zero and JSON's null count."""

    def cell(name, kind):
        has_source_type = copy == "existing" and name in table.initial_columns
        value = name if has_source_type else kind.common_form.format(name)
        return f"('{name} {kind.name}', format('%L', {value}))"

    values = ", ".join(cell(name, kind) for name, kind in table.columns.items())
    source, target = (
        f"(SELECT id::text, cell.* FROM {name}, LATERAL (VALUES {values}) cell (name, value))"
        for name in (table.name, copy_name(copy, table))
    )
    query = f"""
        SELECT id, name, left(source.value, 200) source, left(copy.value, 200) copy
        FROM {source} source FULL JOIN {target} copy USING (id, name)
        WHERE source.value IS DISTINCT FROM copy.value LIMIT 10
    """
    try:
        return database.rows(query)
    except AssertionError as error:
        # The sink has not created the table or a column yet.
        return [str(error).strip()]
