"""kcat, with the system's librdkafka. Its first write creates each topic."""

import re
import shlex
import subprocess

import pytest
from harness.installed import ensure_installed
from harness.tools import TIMEOUT_S, run

from ..python.client import COMPRESSIONS, random_bytes

LINES = b"".join(b"key%d:value%d\n" % (number, number) for number in range(500))


class Kcat:
    """Runs kcat on partition 0 of one topic."""

    def __init__(self, bootstrap, topic):
        self._bootstrap, self.topic = bootstrap, topic

    def run(self, options, stdin=b""):
        command = ["kcat", "-b", self._bootstrap, *shlex.split(options)]
        return subprocess.check_output(command, input=stdin, timeout=TIMEOUT_S)

    def produce(self, options="", stdin=LINES):
        self.run(f"-P -t {self.topic} -p 0 -K : {options}", stdin)

    def consume(self, options="", offset="beginning"):
        return self.run(f"-C -t {self.topic} -p 0 -e -q -o {offset} {options}")


@pytest.fixture
def kcat(request, bootstrap, name):
    ensure_installed("kcat")
    version = re.search(r"Version (\S+)", run(["kcat", "-V"]).stdout)[1]
    request.node.user_properties.append(("client", f"kcat {version}"))
    return Kcat(bootstrap, name)


@pytest.mark.parametrize("codec", COMPRESSIONS)
def test_keys_values_and_order_are_preserved(kcat, codec):
    kcat.produce(f"-z {codec}")
    assert kcat.consume(r"-f '%k:%s\n'") == LINES


@pytest.mark.parametrize("codec", COMPRESSIONS)
def test_duplicate_header_keys_keep_their_order(kcat, codec):
    kcat.produce(f"-z {codec} -H name=first -H name=second")
    assert kcat.consume("-c 1 -f %h") == b"name=first,name=second"


def test_offsets_are_consecutive_from_zero(kcat):
    kcat.produce()
    assert list(map(int, kcat.consume("-f '%o '").split())) == list(range(500))


@pytest.mark.parametrize(
    "offset, options, numbers",
    [(-5, "", range(495, 500)), (100, "-c 10", range(100, 110)), ("s@1000", "", range(500))],
    ids=["from the end", "absolute", "timestamp"],
)
def test_reading_starts_at_the_given_position(kcat, offset, options, numbers):
    kcat.produce()
    assert kcat.consume(options, offset).split() == [b"value%d" % number for number in numbers]


def test_earliest_and_latest_offsets_are_queried(kcat):
    kcat.produce()
    assert kcat.run(f"-Q -t {kcat.topic}:0:-2").decode() == f"{kcat.topic} [0] offset 0\n"
    assert kcat.run(f"-Q -t {kcat.topic}:0:-1").decode() == f"{kcat.topic} [0] offset 500\n"


def test_null_value_is_read_back_as_null(kcat):
    kcat.produce("-Z", b"k:\nk:v\n")
    assert kcat.consume("-f '%S '") == b"-1 1 "


def test_large_record_is_read_back_unchanged(kcat, tmp_path):
    path = tmp_path / "value"
    path.write_bytes(random_bytes(900_000))
    kcat.run(f"-P -t {kcat.topic} -p 0 {path}")
    assert kcat.consume("-c 1 -f %s") == path.read_bytes()


def test_metadata_lists_the_broker_and_the_partition(kcat):
    kcat.produce()
    metadata = kcat.run(f"-L -t {kcat.topic}").decode()
    assert len(re.findall("broker .* at ", metadata)) == 1
    assert metadata.count("partition 0, leader") == 1


def test_idempotent_producer_writes(kcat):
    kcat.produce("-X enable.idempotence=true", b"x\n")
    assert kcat.consume() == b"x\n"
