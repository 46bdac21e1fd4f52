"""Extreme values through the file, S3, search and AMQP connectors, read by the targets' clients.

Each value must arrive as the table of types in docs/guides/connectors.md says, or be a bad record whose
reason names the setting that helps.
"""

from decimal import Decimal
from urllib.parse import unquote

import pytest
from harness.clients import create_topic
from harness.connect import BYTES_CONVERTER, JSON_CONVERTER, STRING_CONVERTER
from harness.gateway import Gateway
from harness.server import http

from . import extremes, jms_types, test_amqp, test_s3, test_search
from .records import ERROR_PREFIX, read_messages, send, wait_for_commit
from .task_warnings import RECORD_SKIPPED, task_failed
from .typed_records import (
    CASES,
    TYPES,
    WITH_SCHEMAS,
    date_text,
    dumps,
    enveloped,
    fill_topics,
    loads,
    nest,
    struct,
    to_base64,
)

pytestmark = pytest.mark.expect_warnings(RECORD_SKIPPED)

ALL_BYTES = bytes(range(256))
KEYS_AS_BYTES = {"key.converter": BYTES_CONVERTER}


@pytest.fixture(scope="module")
def cluster(start_module_cluster):
    return start_module_cluster()


@pytest.fixture(scope="module")
def topics(cluster, tmp_path_factory):
    with Gateway(cluster, tmp_path_factory.mktemp("gateway")) as gateway:
        yield fill_topics(cluster, gateway)


@pytest.fixture
def fill(cluster):
    """Returns a function that creates a topic with some records."""

    def create(topic, values, keys=None):
        create_topic(cluster, topic)
        send(cluster, topic, values, keys)

    return create


@pytest.fixture
def drain(cluster, connect_worker, request):
    """Returns a function that runs a sink over `count` records, and returns why some were bad.

    The result has the reasons by offset.
    """
    names = (f"{request.node.originalname}-{number}" for number in range(100))

    def run(connector, count):
        name = next(names)
        tolerant = {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": name}
        worker = connect_worker(cluster, [connector | tolerant | {"name": name}])
        wait_for_commit(worker, name, count)
        letters = read_messages(cluster, name, worker.metric("records_rejected_total", name))
        details = [dict(letter.headers()) for letter in letters]
        offset, reason = f"{ERROR_PREFIX}offset", f"{ERROR_PREFIX}exception.message"
        return {int(headers[offset]): headers[reason].decode() for headers in details}

    return run


def assert_reasons(reasons, expected):
    """`expected` has a part of each reason, by the offset of the bad record."""
    assert reasons.keys() == expected.keys(), reasons
    for offset, part in expected.items():
        assert part in reasons[offset]


def json_lines(content):
    return [loads(line) for line in content.split(b"\n")[:-1]]


def file_sink(topic, path):
    return {"connector.class": "FileStreamSink", "topics": topic, "file": path}


def test_file_has_every_value(topics, drain, tmp_path):
    for topic in topics:
        path = tmp_path / topic.name
        assert drain(file_sink(topic.name, path) | topic.converter, len(CASES)) == {}
        assert json_lines(path.read_bytes()) == topic.expected


def test_file_has_one_line_for_each_record(fill, drain, tmp_path):
    values = [("bytes", b"\xff\0"), ("string", "a\nb"), ("string", "null"), ("date", -1)]
    fill("lines", [*(enveloped(*value) for value in values), None])

    def write(name, settings):
        reasons = drain(file_sink("lines", tmp_path / name) | WITH_SCHEMAS | settings, 5)
        return (tmp_path / name).read_bytes(), reasons

    content, reasons = write("text", {})
    assert content == b"\xff\0\nnull\n1969-12-31\nnull\n"
    assert_reasons(reasons, {1: "format=json"})
    content, _ = write("json", {"format": "json"})
    assert json_lines(content) == ["/wA=", "a\nb", "null", "1969-12-31", None]
    content, _ = write("split", {"behavior.on.embedded.separator": "write"})
    assert content == b"\xff\0\na\nb\nnull\n1969-12-31\nnull\n"


@pytest.mark.expect_warnings(task_failed("not UTF-8"))
def test_file_source_replaces_no_byte(cluster, connect_worker, tmp_path):
    (tmp_path / "latin1").write_bytes(b"caf\xe9\r\n\n")
    source = {"connector.class": "FileStreamSource", "file": tmp_path / "latin1"}
    worker = connect_worker(cluster, [source | {"name": "string", "topic": "unused"}])
    assert "line.type=bytes" in worker.wait_for_failure("string")
    settings = {"line.type": "bytes", "value.converter": BYTES_CONVERTER}
    connect_worker(cluster, [source | settings | {"name": "bytes", "topic": "latin1"}])
    assert [line.value() for line in read_messages(cluster, "latin1", 2)] == [b"caf\xe9\r", b""]


@pytest.fixture
def upload(s3, drain):
    """Returns a function that uploads a topic, and returns the objects and the bad records."""

    def run(topic, count, settings):
        reasons = drain(test_s3.sink(s3, topic, settings | {"flush.size": count}), count)
        objects = test_s3.objects(s3, topic)
        return {key.rpartition("/")[0]: content for key, content in objects.items()}, reasons

    return run


def test_s3_has_every_value(topics, upload):
    for topic in topics:
        objects, _ = upload(topic.name, len(CASES), topic.converter)
        assert json_lines(objects["partition=0"]) == topic.expected


def test_s3_keeps_the_encoding_of_logical_types_on_request(fill, upload):
    fill("encoded", [enveloped("date", -1), enveloped("decimal", extremes.DECIMALS[3])])
    objects, _ = upload("encoded", 2, WITH_SCHEMAS | {"json.logical.types": "encoded"})
    assert objects == {"partition=0": b'-1\n"AQ=="\n'}


def test_s3_stores_only_values_that_can_be_split_again(fill, upload):
    values = [enveloped("bytes", value) for value in (b"\xff\0", b"", ALL_BYTES)] + [None]
    settings = WITH_SCHEMAS | {"format.class": "ByteArrayFormat"}
    fill("strict", values)
    objects, reasons = upload("strict", 4, settings)
    assert objects == {"partition=0": b"\xff\0\n\n"}
    assert_reasons(reasons, {2: "separator=write", 3: "behavior.on.null.values=ignore"})
    fill("lenient", values)
    settings |= {"behavior.on.embedded.separator": "write", "behavior.on.null.values": "ignore"}
    assert upload("lenient", 4, settings) == (
        {"partition=0": b"\xff\0\n\n" + ALL_BYTES + b"\n"},
        {},
    )


def test_s3_directory_names_the_value_of_its_field(fill, upload):
    texts = [*extremes.STRINGS, "a/b", "a_b", "a%2Fb", "a=b", "..", "__HIVE_DEFAULT_PARTITION__"]
    fill("fields", [{"f": text} for text in [*texts, None]])
    settings = {"partitioner.class": "FieldPartitioner", "partition.field.name": "f"}
    objects, _ = upload("fields", len(texts) + 1, settings)
    assert objects.pop("f=__HIVE_DEFAULT_PARTITION__") == b'{"f":null}\n'
    found = {unquote(directory): json_lines(content) for directory, content in objects.items()}
    assert found == {f"f={text}": [{"f": text}] for text in texts}


def test_s3_directory_has_the_day_of_a_time_in_any_unit(fill, upload):
    units_per_day = {
        "date": 1,
        "timestamp_ms": extremes.DAY_MS,
        "timestamp_us": extremes.DAY_MS * 1000,
    }
    times = [(name, count) for name, count in CASES if name in units_per_day]
    values, expected, bad = [], {}, {}
    for offset, (name, count) in enumerate(times):
        schema = struct(timestamp=TYPES[name].schema, offset={"type": "int32"})
        values.append({"schema": schema, "payload": {"timestamp": count, "offset": offset}})
        days = count // units_per_day[name]
        if days in extremes.DAYS_BEYOND_FOUR_DIGITS:
            bad[offset] = "years 0 to 9999"
        else:
            expected[offset] = "year={}/month={}/day={}".format(*date_text(days).split("-"))
    fill("days", values)
    settings = {"partitioner.class": "DailyPartitioner", "timestamp.extractor": "RecordField"}
    objects, reasons = upload("days", len(times), WITH_SCHEMAS | settings)
    found = {line["offset"]: day for day in objects for line in json_lines(objects[day])}
    assert found == expected
    assert_reasons(reasons, bad)


@pytest.fixture
def index(opensearch, drain):
    """Returns a function that fills a new index, and returns its documents and the bad records."""

    def run(topic, count, settings, mappings=None):
        http(f"{opensearch.url}/{topic}?ignore_unavailable=true", "DELETE")
        opensearch.call("PUT", f"/{topic}", {"mappings": mappings or {}})
        reasons = drain(test_search.sink(opensearch, topic, settings), count)
        opensearch.call("POST", f"/{topic}/_refresh")
        hits = loads(http(f"{opensearch.url}/{topic}/_search?size={count}"))["hits"]["hits"]
        return {hit["_id"]: hit["_source"] for hit in hits}, reasons

    return run


def by_id(topic, without=()):
    documents = enumerate(topic.expected)
    return {f"{topic.name}+0+{at}": document for at, document in documents if at not in without}


def test_search_source_has_every_value(topics, index):
    for topic in topics:
        documents, _ = index(topic.name, len(CASES), topic.converter, {"dynamic": False})
        assert documents == by_id(topic)


def test_search_rejects_what_a_dynamic_mapping_cannot_hold(topics, index):
    documents, reasons = index("enveloped", len(CASES), WITH_SCHEMAS)
    assert documents == by_id(topics[0], without=reasons)
    # The index maps every fraction to a finite 32-bit float.
    rejected = [CASES[offset] for offset in reasons]
    assert ("double", extremes.DOUBLES[0]) in rejected
    assert {name for name, _ in rejected} <= {"float", "double", "date"}
    assert all("failed to parse field" in reason for reason in reasons.values())


def test_search_upsert_rounds_no_number(cluster, topics, fill, index):
    # Only a record with a key is merged.
    values = [message.value() for message in read_messages(cluster, "plain", len(CASES))]
    fill("upserts", values, list(by_id(topics[1])))
    settings = {"write.method": "upsert"}
    documents, reasons = index("upserts", len(CASES), settings, {"dynamic": False})
    # The server prints the smallest double as Java does.
    smallest = f"plain+0+{CASES.index(('double', 5e-324))}"
    respelled = {smallest: loads(dumps(nest("double", Decimal("4.9e-324"))))}
    assert documents == by_id(topics[1], without=reasons) | respelled
    too_long = [CASES.index(("decimal", number)) for number in extremes.DECIMALS[:3]]
    assert_reasons(reasons, dict.fromkeys(too_long, "write.method=insert"))


def test_search_keeps_the_digits_of_json_in_a_string(fill, index):
    text = dumps({"number": extremes.DECIMALS[0]})
    fill("texts", [text], ["a"])
    assert index("texts", 1, {"value.converter": STRING_CONVERTER}) == ({"a": loads(text)}, {})


def test_search_id_is_the_exact_key(fill, index):
    keys = [
        *(("string", text) for text in extremes.STRINGS),
        ("int64", 2**53 + 1),
        ("decimal", extremes.DECIMALS[0]),
        ("date", extremes.DAYS[-1]),
    ]
    fill("typed", [{}] * len(keys), [enveloped(*key) for key in keys])
    documents, reasons = index("typed", len(keys), {"key.converter": JSON_CONVERTER})
    ids = {str(key if name == "date" else TYPES[name].written(key)) for name, key in keys[1:]}
    assert documents.keys() == ids
    assert_reasons(reasons, {0: "1 to 512 bytes"})

    keys = [b"text", b"\xfe", b"\xff"]
    fill("binary", [{}, {}, {}, None], [*keys, None])
    documents, reasons = index("binary", 4, KEYS_AS_BYTES)
    assert documents.keys() == {"text"}
    assert_reasons(reasons, {1: "format=base64", 2: "format=base64", 3: "null.values=ignore"})
    documents, _ = index("binary", 4, KEYS_AS_BYTES | {"key.bytes.format": "base64"})
    assert documents.keys() == set(map(to_base64, keys))


def test_search_id_of_a_struct_has_decimals_as_numbers(fill, index):
    price = extremes.DECIMALS[0]
    schema = struct(price=TYPES["decimal"].schema)
    key = dumps({"schema": schema, "payload": {"price": TYPES["decimal"].payload(price)}})
    fill("priced", [{}], [key])
    documents, _ = index("priced", 1, {"key.converter": JSON_CONVERTER})
    assert list(documents) == [f'{{"price":{price}}}']


def test_binary_key_is_a_bad_string_only_for_a_sink_that_uses_it(
    fill, drain, upload, index, tmp_path
):
    fill("keyed", [{"id": 1}], [b"\xff\0"])
    settings = {"key.converter": STRING_CONVERTER}
    assert drain(file_sink("keyed", tmp_path / "out") | settings, 1) == {}
    assert json_lines((tmp_path / "out").read_bytes()) == [{"id": 1}]
    assert upload("keyed", 1, settings) == ({"partition=0": b'{"id":1}\n'}, {})
    assert index("keyed", 1, settings | {"key.ignore": "true"}) == ({"keyed+0+0": {"id": 1}}, {})
    documents, reasons = index("keyed", 1, settings)
    assert documents == {}
    assert_reasons(reasons, {0: "ByteArrayConverter"})


def amqp_sink(artemis, topic, settings):
    sink = test_amqp.connector(artemis, "Sink", topic)
    # The worker's JsonConverter applies instead.
    del sink["value.converter"]
    return sink | settings


def test_binary_key_is_a_bad_string_only_if_it_is_forwarded_to_jms(fill, drain, artemis):
    fill("forwarded", [{"id": 1}], [b"\xff\0"])
    sink = amqp_sink(artemis, "forwarded", {"key.converter": STRING_CONVERTER})
    assert_reasons(drain(sink, 1), {0: "ByteArrayConverter"})
    assert drain(sink | {"jms.forward.kafka.key": "false"}, 1) == {}


def test_jms_consumer_gets_every_value(topics, drain, artemis):
    for topic in topics:
        sink = amqp_sink(artemis, topic.name, topic.converter)
        assert drain(sink | {"jms.destination.name": "values"}, len(CASES)) == {}
    expected = [value for topic in topics for value in topic.expected]
    messages = jms_types.receive(artemis, "values", len(expected))
    assert [loads(message["body"]) for message in messages] == expected


def test_jms_consumer_gets_exact_bodies_keys_and_headers(cluster, fill, drain, artemis):
    bodies = [("bytes", data) for data in extremes.BYTES]
    bodies += [("string", text) for text in extremes.STRINGS]
    bodies += [("decimal", extremes.DECIMALS[0]), ("double", -extremes.NOT_FINITE[1])]
    fill("parts", [enveloped(*body) for body in bodies])
    headers = {"text": "é😀".encode(), "binary": b"\xff\0", "empty": b"", "absent": None}
    send(cluster, "parts", [None] * 3, ["é😀".encode(), b"\xff\0", b""], headers=headers)
    send(cluster, "parts", [None], headers=[("twice", b"1"), ("twice", b"2")])
    sink = amqp_sink(artemis, "parts", WITH_SCHEMAS | KEYS_AS_BYTES)
    count = len(bodies) + 4
    assert_reasons(drain(sink, count), {count - 1: "behavior.on.repeated.headers=last"})
    assert drain(sink | {"behavior.on.repeated.headers": "last"}, count) == {}

    expected = [*extremes.BYTES, *extremes.STRINGS, "1234.123456789012345678", "-Infinity"]
    expected = [{"body": body} for body in expected]
    properties = {"body": None, "text": "é😀", "binary": b"\xff\0", "empty": "", "absent": None}
    keys = ["é😀", "ID:AMQP_BINARY:FF00", ""]
    expected += [properties | {"JMSCorrelationID": key} for key in keys]
    expected = [*expected, *expected, {"body": None, "twice": "2"}]
    assert jms_types.receive(artemis, "parts", len(expected)) == expected


def test_jms_source_keeps_every_amqp_type(cluster, connect_worker, artemis):
    create_topic(cluster, "types")
    jms_types.send(artemis, "types")
    settings = KEYS_AS_BYTES | {"value.converter": BYTES_CONVERTER}
    connect_worker(cluster, [test_amqp.connector(artemis, "Source", "types", settings)])
    typed, nested, *others = read_messages(cluster, "types", 7)

    scalars = jms_types.SCALARS
    assert loads(typed.value()) == loads(dumps(scalars | {"binary": "/wA="}))
    headers = dict(typed.headers())
    del headers["JMSMessageID"]
    assert (headers.pop("binary"), headers.pop("null")) == (b"\xff\0", None)
    for name, value in scalars.items():
        if isinstance(value, float):
            assert Decimal(headers.pop(name).decode()) == Decimal(repr(value))
        elif value is not None:
            text = value if isinstance(value, str) else dumps(value)
            assert headers.pop(name) == text.encode()
    assert headers == {}

    pairs = [[1, "number"], ["1", ["a", None]], ["/w==", {"array": ["a", "b"]}]]
    assert loads(nested.value()) == pairs
    assert [(message.key(), message.value()) for message in others] == [
        (None, None),
        (None, b""),
        (None, b""),
        (b"\xff\0", ALL_BYTES),
        (b"group", "é\0😀".encode()),
    ]
    assert dict(others[-1].headers())["JMSCorrelationID"] == b"request"
