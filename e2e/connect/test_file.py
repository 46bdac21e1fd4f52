"""The file source and the file sink."""

import re

import pytest
from harness.connect import STRING_CONVERTER

from .outages import OUTAGE_WARNINGS


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS)
@pytest.mark.quick
def test_no_line_is_lost_when_processes_are_killed(outages, tmp_path):
    outages.start_cluster("lines")
    original, copy = tmp_path / "original.txt", tmp_path / "copy.txt"
    original.touch()
    copy.touch()
    source = {
        "connector.class": "FileStreamSource",
        "topic": "lines",
        "batch.size": outages.batch_size,
    }
    sink = {"connector.class": "FileStreamSink", "topics": "lines"}
    converter = {"value.converter": STRING_CONVERTER}
    outages.start_worker(
        source | converter | {"name": "source", "file": original},
        sink | converter | {"name": "sink", "file": copy},
    )

    def feed(numbers):
        with original.open("a") as file:
            file.writelines(f"line {number}.\n" for number in numbers)

    def copied():
        # A kill may cut a line short. Such a line lacks the final dot.
        return set(map(int, re.findall(r"^line (\d+)\.$", copy.read_text(), re.M)))

    outages.run(feed, lambda: len(copied()))
    outages.assert_no_number_lost(copied())
