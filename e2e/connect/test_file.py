"""The file source and the file sink."""

import re

from harness.clients import create_topic
from harness.connect import STRING_CONVERTER

from .outages import BATCH_SIZE, PARTITIONS, assert_no_number_lost, run_with_kills


def test_no_line_is_lost_when_processes_are_killed(start_cluster, connect_worker, tmp_path):
    cluster = start_cluster(nodes=3)
    create_topic(cluster, "lines", PARTITIONS)
    original, copy = tmp_path / "original.txt", tmp_path / "copy.txt"
    original.touch()
    copy.touch()
    source = {"connector.class": "FileStreamSource", "topic": "lines", "batch.size": BATCH_SIZE}
    sink = {"connector.class": "FileStreamSink", "topics": "lines"}
    connectors = [
        source | {"name": "source", "file": original},
        sink | {"name": "sink", "file": copy},
    ]
    worker = connect_worker(cluster, connectors, {"value.converter": STRING_CONVERTER})

    def feed(numbers):
        with original.open("a") as file:
            file.writelines(f"line {number}.\n" for number in numbers)

    def copied():
        # A kill may cut a line short. Such a line lacks the final dot.
        return set(map(int, re.findall(r"^line (\d+)\.$", copy.read_text(), re.M)))

    run_with_kills(cluster, worker, "lines", feed, lambda: len(copied()))
    assert_no_number_lost(copied())
