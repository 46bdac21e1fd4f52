"""The tools that write, read and delete records without a group, and kafka-transactions.sh."""

import pytest

from ..python.client import COMPRESSIONS, numbered_records

CONSUMER = "console-consumer --partition 0 --timeout-ms 60000"
PERF_TEST = "producer-perf-test --record-size 200 --throughput -1"
LINES = "".join(f"k{number}:v{number}\n" for number in range(200))


@pytest.fixture
def delete_records(json_file, filled_topic):
    """Returns a function from an offset to the command line that deletes the records before it."""

    def line(offset):
        path = json_file(partitions=[{"topic": filled_topic, "partition": 0, "offset": offset}])
        return f"delete-records --offset-json-file {path}"

    return line


@pytest.fixture
def transactional_id(client, topic, name):
    """The ID of a producer that has committed a transaction."""
    producer = client.producer(transactional_id=name)
    producer.begin_transaction()
    client.write(producer, topic, numbered_records(1))
    producer.commit_transaction()
    producer.close()
    client.read(topic, 1, isolation_level="read_committed")
    return name


@pytest.mark.parametrize("codec", COMPRESSIONS)
def test_console_producer_sends_lines_with_keys(tools, client, codec):
    topic = client.new_topic()
    options = "--reader-property parse.key=true --reader-property key.separator=:"
    line = f"console-producer --topic {topic} --compression-codec {codec} {options}"
    tools.succeeds(line, stdin=LINES)
    lines = [b"%s:%s\n" % (record.key, record.value) for record in client.read(topic, 200)]
    assert b"".join(lines).decode() == LINES


def test_console_consumer_prints_the_records_of_every_codec_in_order(tools, client, topic):
    for codec in COMPRESSIONS:
        client.send(topic, numbered_records(200), compression_type=codec)
    options = "--formatter-property print.key=true --formatter-property key.separator=:"
    line = f"{CONSUMER} --topic {topic} --offset earliest --max-messages 1000 {options}"
    assert tools.succeeds(line) == LINES * 5 + "Processed a total of 1000 messages\n"


def test_console_consumer_starts_at_an_offset_and_prints_metadata(tools, filled_topic):
    fields = ("timestamp", "partition", "offset", "headers")
    options = " ".join(f"--formatter-property print.{field}=true" for field in fields)
    tools.succeeds(
        f"{CONSUMER} --topic {filled_topic} --offset 500 --max-messages 1 {options}",
        r"CreateTime:\d+\tPartition:0\tOffset:500\tNO_HEADERS\tv500$",
        "Processed a total of 1 messages",
    )


def test_console_producer_creates_a_missing_topic(tools, name):
    tools.succeeds(f"console-producer --topic {name} --sync", stdin="first\n")
    tools.succeeds(f"{CONSUMER} --topic {name} --offset earliest --max-messages 1", "^first$")


def test_producer_perf_test_sends_the_requested_records(tools, topic):
    summary = "^5000 records sent, .* records/sec .* ms avg latency.* ms 99th"
    tools.succeeds(f"{PERF_TEST} --topic {topic} --num-records 5000", summary)


def test_verifiable_producer_reports_the_acknowledged_records(tools, topic):
    options = "--max-messages 100 --value-prefix 7 --repeating-keys 10"
    tools.succeeds(
        f"verifiable-producer --topic {topic} {options}",
        r'"name":"producer_send_success","key":"1","value":"7\.1",.*"offset":\d+',
        '"name":"tool_data","sent":100,"acked":100',
    )


def test_end_to_end_latency_reports_the_average_and_percentiles(tools, name):
    line = f"e2e-latency --topic {name} --num-records 50 --producer-acks all --record-size 100"
    tools.succeeds(line, "^Avg latency: ", "^Percentiles: ")


@pytest.mark.parametrize(
    "time, offset",
    [(None, 1000), ("earliest", 0), ("max-timestamp", "[0-9]+"), (1000, 0), ("earliest-local", 0)],
)
def test_get_offsets_finds_the_offset_for_a_time(tools, filled_topic, time, offset):
    option = f"--time {time}" if time else ""
    tools.succeeds(f"get-offsets --topic {filled_topic} {option}", f"^{filled_topic}:0:{offset}$")


def test_delete_records_reports_the_low_watermark(tools, filled_topic, delete_records):
    tools.succeeds(delete_records(600), f"^partition: {filled_topic}-0\tlow_watermark: 600$")


def test_earliest_offset_follows_a_deletion(tools, filled_topic, delete_records):
    tools.succeeds(delete_records(600))
    tools.succeeds(f"get-offsets --topic {filled_topic} --time earliest", f"^{filled_topic}:0:600$")


def test_delete_records_rejects_an_offset_beyond_the_end(tools, filled_topic, delete_records):
    error = f"partition: {filled_topic}-0\terror: .*OffsetOutOfRangeException"
    tools.succeeds(delete_records(5000), error)


def test_producers_of_a_partition_are_described(tools, filled_topic):
    header = "ProducerId.*ProducerEpoch.*LatestCoordinatorEpoch.*LastSequence"
    line = f"transactions describe-producers --topic {filled_topic} --partition 0"
    tools.succeeds(line, header, r"^\d+ *\t0")


def test_producer_perf_test_sends_in_transactions(tools, topic, name):
    line = f"{PERF_TEST} --topic {topic} --num-records 100 --transactional-id {name}"
    tools.succeeds(line, "^100 records sent")
    tools.succeeds("transactions list", f"^{name} *\t.*\tCompleteCommit")


def test_transactional_id_is_listed_by_a_pattern(tools, transactional_id, broker_id):
    row = rf"^{transactional_id}\t{broker_id} *\t\d+ *\tCompleteCommit"
    tools.succeeds(f"transactions list --transactional-id-pattern {transactional_id[:-1]}.*", row)


@pytest.mark.usefixtures("transactional_id")
def test_broker_is_searched_for_hanging_transactions(tools, broker_id):
    tools.succeeds(f"transactions find-hanging --broker-id {broker_id}", "^Topic.*StartOffset")


def test_terminated_transactional_id_is_described_as_empty(tools, transactional_id):
    tools.succeeds(f"transactions forceTerminateTransaction --transactionalId {transactional_id}")
    row = f"{transactional_id}\t.*\tEmpty"
    tools.succeeds(f"transactions describe --transactional-id {transactional_id}", row)
