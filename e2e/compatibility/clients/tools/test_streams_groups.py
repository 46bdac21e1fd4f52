"""kafka-streams-groups.sh. Apache Kafka's and Millrace's must pass the same checks."""

import pytest
from harness import wait_until
from harness.clients import TIMEOUT_S
from harness.streams_groups import running_word_count

from .kafka_tools import MillraceTools


@pytest.fixture
def our_tools(bootstrap):
    return MillraceTools(bootstrap)


@pytest.fixture(params=["tools", "our_tools"], ids=["apache", "millrace"])
def streams_tools(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def app(our_tools, filled_topic):
    """The name of a topic with 1,000 records, and of a classic group that has read 400 of them."""
    target = f"--topic {filled_topic} --to-offset 400 --execute"
    our_tools.succeeds(f"consumer-groups --reset-offsets --group {filled_topic} {target}")
    return filled_topic


@pytest.fixture
def stopped_app(bootstrap, app):
    """The same group after its conversion to a streams group."""
    with running_word_count(bootstrap, app, app):
        return app


def wait_for_topics(client, app, *internal):
    """Waits until only the input topic and the internal topics with these suffixes are left."""
    expected = {app, *(f"{app}-{suffix}" for suffix in internal)}

    def topics():
        names = client.admin.list_topics(timeout=TIMEOUT_S).topics
        return {name for name in names if name.startswith(app)}

    wait_until(f"the topics are {expected}", lambda: topics() == expected)


@pytest.mark.parametrize(
    ("options", "row"),
    [
        ("--list --state stable", "Stable"),
        ("--describe --group APP", "APP +0 +600"),
        ("--describe --group APP --verbose", "APP-words-repartition +1 +- +- +0 +0"),
        ("--describe --group APP --state", r"\S+ \(\d+\) .*Stable +1"),
        (
            "--describe --group APP --members",
            r"thread +thread-process +e2e +ACTIVE: 0:\[0,1\]; 1:\[0,1\];",
        ),
    ],
)
def test_running_application_is_described(streams_tools, bootstrap, app, options, row):
    line = f"streams-groups {options}".replace("APP", app)
    with running_word_count(bootstrap, app, app):
        streams_tools.succeeds(line, f"^APP +{row} *$".replace("APP", app))


def test_offsets_are_reset_and_deleted(streams_tools, our_tools, client, stopped_app):
    app = stopped_app
    line = f"streams-groups --group {app}"
    reset = f"{line} --reset-offsets --all-input-topics --shift-by -100"
    streams_tools.succeeds(f"{reset} --dry-run", f"^{app} +{app} +0 +300 *$")

    streams_tools.succeeds(f"{reset} --execute --delete-internal-topic {app}-counts-changelog")
    our_tools.succeeds(f"{line} --describe", f"^{app} +{app} +0 +700$")
    wait_for_topics(client, app, "words-repartition")

    streams_tools.succeeds(f"{line} --delete-offsets --all-input-topics", f"^{app} +0 +Successful")
    assert f"\n{app}" not in our_tools.succeeds(f"{line} --describe")


def test_group_is_deleted_with_its_internal_topics(streams_tools, our_tools, client, stopped_app):
    line = f"streams-groups --delete --group {stopped_app} --delete-all-internal-topics"
    streams_tools.succeeds(line, "was successful")
    assert stopped_app not in our_tools.succeeds("groups --list")
    wait_for_topics(client, stopped_app)


def test_refused_command_changes_nothing(our_tools, bootstrap, client, app):
    line = f"streams-groups --group {app}"
    reset = f"{line} --reset-offsets --all-input-topics --to-earliest --execute"
    our_tools.fails(f"{line} --delete", "no streams group")

    with running_word_count(bootstrap, app, app):
        our_tools.fails(f"{reset} --delete-all-internal-topics", "is not empty")
        our_tools.fails(f"{line} --delete --delete-all-internal-topics", "GroupNotEmpty")
        our_tools.fails(f"streams-application-reset --application-id {app} --force", "has members")
    our_tools.fails(f"{reset} --delete-internal-topic {app}", "not an internal topic")

    our_tools.succeeds(f"{line} --describe", f"^{app} +{app} +0 +600$")
    wait_for_topics(client, app, "words-repartition", "counts-changelog")
