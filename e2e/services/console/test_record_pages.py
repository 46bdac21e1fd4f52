"""Reading, searching, tailing, producing and exporting records."""

import csv
import io
import json
import random
import re
from datetime import datetime

import pytest
from harness.clients import create_topic
from harness.gateway import create_user
from harness.topic_data import write
from playwright.sync_api import expect

from .kafka_data import avro_record, framed, open_transaction, read_record, register, write_numbers

# JavaScript would round it to 9007199254740992.
LARGE = 2**53 + 1


def expect_offsets(console, offsets):
    expect(console.column("records", "Offset")).to_have_text([str(offset) for offset in offsets])


def test_newest_records_come_first(console, cluster, topic):
    console.open(f"/topics/{topic}")
    expect(console.main).to_contain_text("No records found")
    write_numbers(cluster, topic, range(80))
    console.button("Search").click()
    expect_offsets(console, range(79, 29, -1))


def test_newest_records_are_not_reordered_by_their_timestamps(console, cluster, topic):
    now_ms = int(datetime.now().timestamp() * 1000)
    write(cluster, topic, [{"value": "x", "timestamp": now_ms - age} for age in (0, 2000, 1000)])
    console.open(f"/topics/{topic}")
    expect_offsets(console, [2, 1, 0])
    console.open(f"/topics/{topic}?sort=-time")
    expect_offsets(console, [0, 2, 1])


def test_seek_by_offset_and_time_survives_a_reload(console, cluster, name):
    create_topic(cluster, name, config={"retention.ms": "-1"})
    noon_ms = int(datetime.fromisoformat("2024-05-06T12:00+09:00").timestamp() * 1000)
    write(cluster, name, ({"value": "v", "timestamp": noon_ms + n * 60_000} for n in range(10)))
    console.open(f"/topics/{name}")

    console.search({"Start at": ["Offset"], "Offset": 3, "Maximum results": 2})
    expect_offsets(console, [3, 4])
    for direction, offsets in [("Newer", [5, 6]), ("Older", [3, 4]), ("Older", [1, 2])]:
        console.button(direction).click()
        expect_offsets(console, offsets)

    console.search({"Start at": ["Time"], "Local time": "2024-05-06T12:07"})
    console.page.reload()
    expect_offsets(console, [7, 8])
    expect(console.rows("records").first).to_contain_text("2024-05-06 12:07:00.000")

    console.page.go_back()
    expect_offsets(console, [3, 4])
    expect(console.page.get_by_label("Offset", exact=True)).to_have_value("3")


@pytest.mark.parametrize(
    "label, text",
    [
        ("Key contains", "key-7."),
        ("Value contains", "note 7."),
        ("Filter", "headers.trace == 't7.'"),
        ("Filter", "value.customer.id == 7"),
    ],
)
def test_filter_finds_an_old_record(console, cluster, topic, label, text):
    def record(n):
        value = json.dumps({"customer": {"id": n}, "note": f"note {n}."})
        return {"key": f"key-{n}.", "value": value, "headers": {"trace": f"t{n}."}}

    write(cluster, topic, map(record, range(500)))
    console.open(f"/topics/{topic}")
    console.search({label: text})
    expect(console.main).to_contain_text("1 record. Scanned 500")
    expect_offsets(console, [7])


def test_slow_search_shows_progress_and_is_cancelled(open_console, gateway, cluster, topic):
    # A quota makes the search slow. It also shows that the gateway acts as the user.
    user = create_user(gateway, f"{topic}-user", ("TOPIC", topic, "READ"))
    quota = {"entity": {"user": user}, "values": {"consumer_byte_rate": 200_000}}
    gateway.rest.call("PUT", "/api/quotas", quota)
    noise = random.Random(1).randbytes(10_000)
    write(cluster, topic, [{"key": "needle"}] + [{"value": noise}] * 5000)
    console = open_console(gateway, user)

    console.open(f"/topics/{topic}?from=earliest&key=needle")
    expect_offsets(console, [0])
    progress = console.page.get_by_role("progressbar", name="Search progress")
    expect(progress).to_have_attribute("max", "5001")
    expect(progress).to_have_attribute("value", re.compile("^[1-9]"))
    with console.page.expect_event("requestfailed", lambda request: "/search" in request.url):
        console.button("Cancel").click()
    expect(console.main).to_contain_text("Stopped.")
    expect_offsets(console, [0])


def test_tail_resumes_without_a_gap_and_keeps_a_bounded_buffer(console, cluster, topic):
    write_numbers(cluster, topic, range(2))
    console.open(f"/topics/{topic}")
    expect_offsets(console, [1, 0])
    console.button("Live tail").click()
    expect(console.main).to_contain_text("0 records. Scanned 0")
    write_numbers(cluster, topic, [2, 3])
    expect_offsets(console, [3, 2])

    console.button("Pause").click()
    write_numbers(cluster, topic, [4])
    console.button("Resume").click()
    expect_offsets(console, [4, 3, 2])

    write_numbers(cluster, topic, range(5, 1502))
    expect(console.main).to_contain_text(re.compile(r"1,000 records\..* Dropped 500 "))
    expect(console.column("records", "Offset").first).to_have_text("1501")


def test_produced_json_keeps_its_digits(console, cluster, name):
    create_topic(cluster, name, partitions=2)
    value = f'{{"id":{LARGE},"tags":[],"text":"a\\",{{ b"}}'
    console.open(f"/topics/{name}")
    console.attempt("Produce record", "Produce", {"Value": "{", "Value format": ["JSON"]})
    console.expect_error("Value is not valid JSON")
    console.button("Add header").click()
    header = {"Header 1 name": "city", "Header 1": "Zürich=1"}
    console.fill({"Key": "ключ", "Value": value, "Partition": ["1"]} | header, console.dialog)
    console.button("Produce").click()
    console.wait_until_closed()

    message = read_record(cluster, name, 0, partition=1)
    assert (message.key().decode(), message.value().decode()) == ("ключ", value)
    assert message.headers() == [("city", "Zürich=1".encode())]
    console.open_record(0, partition=1)
    console.link("Link to this record").click()
    console.page.reload()
    pretty = json.dumps(json.loads(value), indent=2)
    assert console.code("Value").text_content() == pretty


def test_binary_value_and_tombstone_are_produced(console, cluster, topic):
    console.open(f"/topics/{topic}")
    console.change("Produce record", "Produce", {"Value": "/wD+", "Value format": ["Base64"]})
    console.change("Produce record", "Produce", {"Key": "gone", "Value format": ["Null"]})
    binary, tombstone = (read_record(cluster, topic, offset) for offset in (0, 1))
    assert (binary.key(), binary.value()) == (None, b"\xff\x00\xfe")
    assert (tombstone.key(), tombstone.value()) == (b"gone", None)
    expect(console.column("records", "Value")).to_have_text(["null", "/wD+"])


def test_displayed_avro_value_is_accepted(console, gateway, cluster, topic):
    decimal = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
    day = {"type": "int", "logicalType": "date"}
    fields = [{"name": "total", "type": decimal}, {"name": "day", "type": ["null", day]}]
    schema_id = register(gateway, f"{topic}-value", avro_record("Order", *fields))
    value = framed(schema_id, b"\x16" + (10**25 + 1).to_bytes(11) + b"\2\1")
    write(cluster, topic, [value])
    console.open(f"/topics/{topic}")
    console.open_record(0)
    text = console.code("Value").text_content()
    assert "100000000000000000000000.01" in text and "1969-12-31" in text

    console.attempt("Produce record", "Produce", {"Value": text.replace(".01", ".011")})
    console.expect_error("Order.total: expected a decimal")
    console.fill({"Value": text}, console.dialog)
    console.button("Produce").click()
    console.wait_until_closed()
    assert read_record(cluster, topic, 1).value() == value


def test_copy_has_the_same_bytes(console, cluster, topic):
    headers = [("null", None), ("empty", b""), ("a=b", b"\xff"), ("lines", b"a\r\nb")]
    write(cluster, topic, [{"key": b"", "value": b'{"a": 1}\r\n', "headers": headers}])
    console.open(f"/topics/{topic}")
    console.open_record(0)
    console.change("Produce a copy", "Produce")
    copy = read_record(cluster, topic, 1)
    assert (copy.key(), copy.value(), copy.headers()) == (b"", b'{"a": 1}\r\n', headers)
    expect_offsets(console, [1, 0])


def test_open_transaction_and_invalid_filter_are_explained(console, cluster, topic):
    producer = open_transaction(cluster, topic, topic)
    console.open(f"/topics/{topic}")
    expect(console.main).to_contain_text("hides up to 1 newer record in partition 0")
    console.search({"Transactions": ["Also uncommitted"]})
    expect_offsets(console, [0])
    expect(console.main).not_to_contain_text("open transaction")
    producer.abort_transaction(60)

    console.search({"Filter": "total>800"})
    expect(console.main.get_by_role("alert")).to_contain_text("column 1: expected key, value")
    console.inspect("records-invalid-filter")


def test_export_is_exact_and_holds_no_formula(console, cluster, topic):
    texts = ["=1+1", "+cmd|x", "-1+1", "@SUM(A1)", "\t=1", 'comma, "quote"\nline']
    records = [{"key": text, "value": f'{{\n "id": {LARGE}\n}}'} for text in texts]
    write(cluster, topic, records)
    console.open(f"/topics/{topic}?from=earliest")
    expect_offsets(console, range(len(texts)))

    lines = [json.loads(line) for line in console.export("JSON lines").splitlines()]
    assert [(line["key"], line["value"]) for line in lines] == [
        (text, {"id": LARGE}) for text in texts
    ]
    rows = list(csv.DictReader(io.StringIO(console.export("CSV"), newline="")))
    assert [row["key"] for row in rows] == [f"'{text}" for text in texts[:-1]] + texts[-1:]
    assert json.loads(rows[0]["value"]) == {"id": LARGE}
