"""The file source and the file sink."""

import re

import pytest
from harness.connect import STRING_CONVERTER

from .outages import OUTAGE_WARNINGS
from .records import read_messages


@pytest.mark.expect_warnings(*OUTAGE_WARNINGS, "ends with a partial line")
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


@pytest.mark.expect_warnings("truncated or replaced")
def test_source_follows_truncation_and_rotation(start_cluster, connect_worker, tmp_path):
    cluster, path, expected = start_cluster(), tmp_path / "app.log", []
    path.touch()
    source = {"name": "source", "connector.class": "FileStreamSource", "topic": "lines"}
    worker = connect_worker(cluster, [source | {"file": path, "value.converter": STRING_CONVERTER}])

    def write(mode, count):
        lines = [f"line {len(expected) + number}" for number in range(count)]
        expected.extend(lines)
        with path.open(mode) as file:
            file.write("".join(f"{line}\r\n" for line in lines))

    def wait_for_end_of_file():
        def positions():
            offsets = worker.call("GET", "/connectors/source/offsets")["offsets"]
            return [entry["offset"]["position"] for entry in offsets]

        worker.wait_until("the end is stored", lambda: positions() == [path.stat().st_size], 20)

    def refill():
        write("w", len(expected))

    def rotate():
        write("a", 2)
        path.rename(tmp_path / f"app.log.{len(expected)}")
        write("w", len(expected))

    write("w", 10)
    wait_for_end_of_file()
    write("w", 0)
    wait_for_end_of_file()
    write("w", 5)
    for change in (refill, rotate):
        wait_for_end_of_file()
        change()
        wait_for_end_of_file()
        worker.call("PUT", "/connectors/source/stop")
        change()
        worker.call("PUT", "/connectors/source/resume")
    messages = read_messages(cluster, "lines", len(expected))
    assert [message.value().decode() for message in messages] == expected
