"""`produce` and `consume` without schemas, and `transaction`."""

from datetime import UTC, datetime, timedelta

import pytest
import yaml
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import NewPartitions
from harness import wait_until
from harness.clients import TIMEOUT_S, create_topic, produce
from harness.topic_data import committed, messages, write

from .runner import also_on_kafka, row


def values(ctl, arguments):
    return ctl.run(f"consume {arguments} --values").stdout.split()


@also_on_kafka
def test_produce_writes_keys_headers_and_tombstones(ctl, cluster, topic):
    options = "--key-separator = --tombstones -H source=shell -z zstd"
    assert ctl.json(f"produce {topic} {options}", "a=1=2\r\nb=")["written"] == 2
    headers = [("source", b"shell")]
    written = [(each.key(), each.value(), each.headers()) for each in messages(cluster, topic)]
    assert written == [(b"a", b"1=2", headers), (b"b", None, headers)]


def test_key_selects_the_partition_as_in_the_java_client(ctl, cluster, name):
    create_topic(cluster, name, 3)
    keys = "abcdefghij"
    produce(cluster, name, [(key, "") for key in keys], {"partitioner": "murmur2"})
    ctl.run(f"produce {name} --key-separator =", "".join(f"{key}=\n" for key in keys))
    records = ctl.records(f"consume {name} --until end")
    assert len(records) == 20
    assert len({(record["key"], record["partition"]) for record in records}) == 10

    ctl.run(f"produce {name} -p 2", "last")
    assert messages(cluster, name, 2)[-1].value() == b"last"
    assert values(ctl, f"{name} -p 2 --from -1 --until end") == ["last"]


@also_on_kafka
def test_produce_names_the_first_line_that_fails(ctl, cluster, name):
    create_topic(cluster, name, config={"max.message.bytes": "1000"})
    assert "line 2" in ctl.error_of(f"produce {name} --key-separator =", "a=1\nb\nc=3\n")
    assert "line 1" in ctl.error_of(f"produce {name}", "x" * 2000)
    assert [message.key() for message in messages(cluster, name)] == [b"a"]


@also_on_kafka
def test_consume_takes_offsets_and_times(ctl, cluster, topic):
    assert values(ctl, f"{topic} --until end") == []
    now = datetime.now(UTC).replace(microsecond=0)
    times = [now - timedelta(hours=hours) for hours in (5, 4, 3, 2, 1)]
    stamps = [int(time.timestamp()) * 1000 for time in times]
    write(cluster, topic, [{"value": str(n), "timestamp": ms} for n, ms in enumerate(stamps)])
    for options, expected in {
        "--from 1 --until 3": "12",
        "--from 2 --count 1": "2",
        "--from -2 --until 100": "34",
        "--from 210m --until 90m": "23",
        f"--from {times[1].isoformat()} --until {times[3].isoformat()}": "12",
        f"--from {stamps[1]} --until {stamps[3]}": "12",
        "--from 1m --until end": "",
    }.items():
        assert values(ctl, f"{topic} {options}") == list(expected), options
    assert "ends at offset 5" in ctl.error_of(f"consume {topic} --from 9")
    assert "milliseconds" in ctl.error_of(f"consume {topic} --from 1700000000 --until end")


def test_every_format_shows_nulls_and_binary_data_safely(ctl, cluster, topic):
    first = {"key": "k", "value": "two\nlines: é", "headers": {"trace": "7"}}
    write(cluster, topic, [first, b"\xff\x00", None, "\x1b[2J"])
    command = f"consume {topic} --until end"
    records = ctl.records(command)
    assert row(records, offset=0, key="k", value=first["value"])["headers"][0]["value"] == "7"
    assert row(records, offset=1, value="/wA=", value_encoding="base64")
    assert row(records, offset=2, value=None)
    assert list(yaml.safe_load_all(ctl.run(f"{command} -o yaml").stdout)) == records
    table = ctl.run(command).stdout
    assert r"two\nlines" in table and "base64:/wA=" in table and "\x1b" not in table


@also_on_kafka
def test_group_commits_only_the_printed_records(ctl, cluster, topic):
    write(cluster, topic, list("abcde"))
    assert values(ctl, f"{topic} --group {topic} -n 2") == ["a", "b"]
    assert committed(cluster, topic, topic) == 2
    with ctl.terminal(f"consume {topic} --group {topic} --values") as terminal:
        terminal.expect(r"record\.\nc\nd\ne$")
        terminal.press_ctrl_c()
        assert terminal.wait_for_exit() == 0
    assert committed(cluster, topic, topic) == 5


def test_consume_follows_new_partitions_and_fails_with_the_topic(ctl, cluster, admin, topic):
    write(cluster, topic, ["first"])
    with ctl.terminal(f"consume {topic} --values --timeout 5s") as terminal:
        terminal.expect("^first$")
        admin.create_partitions([NewPartitions(topic, 2)])[topic].result(TIMEOUT_S)
        write(cluster, topic, [{"value": "second", "partition": 1}])
        assert "first" not in terminal.read_until("^second$")
        admin.delete_topics([topic])[topic].result(TIMEOUT_S)
        assert terminal.wait_for_exit() == 1


@also_on_kafka
def test_open_transaction_hides_records_until_it_is_aborted(ctl, cluster, topic):
    producer = Producer(cluster.client_config() | {"transactional.id": topic})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce(topic, "committed")
    producer.commit_transaction(TIMEOUT_S)
    producer.begin_transaction()
    producer.produce(topic, "open")
    assert producer.flush(TIMEOUT_S) == 0
    write(cluster, topic, ["later"])

    result = ctl.run(f"consume {topic} --until end --values")
    assert result.stdout == "committed\n" and "an open transaction hides" in result.stderr
    assert values(ctl, f"{topic} --until end --uncommitted") == ["committed", "open", "later"]
    assert row(ctl.json("transaction list"), id=topic, state="Ongoing")
    assert ctl.json(f"transaction describe {topic}")["partitions"] == [f"{topic}-0"]
    # The coordinator knows this transaction, so it does not hang.
    assert ctl.json(f"transaction hanging --topic {topic} --idle 1ms") == []

    ctl.confirm(f"transaction abort {topic}")
    with pytest.raises(KafkaException, match="(?i)fenced"):
        producer.commit_transaction(TIMEOUT_S)
    wait_until(
        "the later record is readable",
        lambda: values(ctl, f"{topic} --until end") == ["committed", "later"],
    )
    assert "no open transaction" in ctl.error_of(f"transaction abort {topic} --yes")
