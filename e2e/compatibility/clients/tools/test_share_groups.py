"""The share group tools. Apache Kafka's and Millrace's must pass the same checks."""

import re

import pytest
from harness import wait_until
from harness.program import Program

from .kafka_tools import MillraceTools


@pytest.fixture(params=["apache", "millrace"])
def share_tools(request, bootstrap):
    if request.param == "apache":
        return request.getfixturevalue("tools")
    return MillraceTools(bootstrap)


@pytest.fixture
def queue(share_tools, filled_topic):
    """The name of a topic with 1,000 records, and of a share group that starts before them."""
    name = filled_topic
    share_tools.succeeds(
        f"share-groups --reset-offsets --group {name} --topic {name} --to-earliest --execute",
        "^GROUP +TOPIC +PARTITION +NEW-OFFSET",
        f"^{name} +{name} +0 +0 *$",
    )
    return name


def wait_for_description(tools, options, pattern):
    wait_until(
        f"the group's description matches {pattern}",
        lambda: re.search(pattern, tools.succeeds(f"share-groups --describe {options}"), re.M),
    )


def test_console_consumer_accepts_its_records(share_tools, queue):
    options = "--max-messages 1000 --timeout-ms 60000 --formatter-property print.delivery=true"
    share_tools.succeeds(
        f"console-share-consumer --topic {queue} --group {queue} {options}",
        "^Delivery:1\tv999$",
        "Processed a total of 1000 messages",
    )
    # Kafka's start offset is one write behind, so only the lag is checked.
    wait_for_description(share_tools, f"--group {queue}", rf"^{queue} +{queue} +0 +\d+ +0$")


def test_perf_test_reads_all_records(share_tools, queue):
    options = "--num-records 1000 --threads 2 --show-consumer-stats --timeout 60000"
    share_tools.succeeds(
        f"share-consumer-perf-test --topic {queue} --group {queue} {options}",
        "^start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, ",
        "^Share consumer 2 ",
        r"^[-0-9: ,.]+, 1000, \d+$",
    )


def test_verifiable_consumer_reports_its_acknowledgements(share_tools, filled_topic, group_id):
    options = "--max-messages 100 --acknowledgement-mode sync --offset-reset-strategy earliest"
    share_tools.succeeds(
        f"verifiable-share-consumer --topic {filled_topic} --group-id {group_id} {options}",
        '"name":"offset_reset_strategy_set","offsetResetStrategy":"earliest"',
        r'"name":"records_consumed","count":\d+.*"offsets":\[0[],]',
        '"name":"offsets_acknowledged".*"success":true',
    )


def test_active_group_is_described_but_not_reset(request, share_tools, queue, tmp_path):
    group = f"--group {queue}"
    command = share_tools.command(f"console-share-consumer --topic {queue} {group}")
    request.addfinalizer(Program(command, tmp_path / "consumer").kill)

    member = f" console-share-consumer +2 +{queue}:0,1$"
    wait_for_description(share_tools, f"{group} --members", member)
    state = r"\(\d+\) +Stable +\d+ +\d+ +1$"
    share_tools.succeeds(f"share-groups --describe {group} --state --verbose", state)
    reset = f"share-groups --reset-offsets {group} --all-topics --to-latest --execute"
    share_tools.fails(reset, "is not empty")


def test_empty_group_is_listed_and_deleted(share_tools, queue):
    line = f"share-groups --group {queue}"
    share_tools.succeeds("share-groups --list --state empty", f"^{queue} +Empty$")
    share_tools.succeeds(
        f"{line} --describe",
        "^GROUP +TOPIC +PARTITION  START-OFFSET  LAG$",
        f"^{queue} +{queue} +0 +0 +1000$",
    )

    share_tools.succeeds(f"{line} --delete-offsets --topic {queue}", f"^{queue} +Successful$")
    share_tools.succeeds(f"{line} --describe", "has no offset information")
    share_tools.succeeds(f"{line} --delete", "was successful")
    assert queue not in share_tools.succeeds("share-groups --list")
