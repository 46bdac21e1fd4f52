"""A pytest plugin that fails a test for unexpected lines in its processes' logs. See logs.py.

A test's processes are those that it or one of its fixtures has started. The logs are checked after
the test function and again after its teardown, so no line counts for two tests.
"""

import re
from collections import defaultdict

import pytest

from . import logs

MAX_KINDS_SHOWN = 30
MAX_LINE_LENGTH = 600
REQUEST = pytest.StashKey()


def pytest_configure(config):
    description = "regular expressions for the warnings that the test's faults cause"
    config.addinivalue_line("markers", f"expect_warnings(*patterns): {description}")


@pytest.fixture(autouse=True)
def _remember_request(request):
    # Unlike the test item, the request also lists the fixtures that a test asks for at run time.
    request.node.stash[REQUEST] = request


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef):
    logs.fixtures_in_setup.append(fixturedef)
    try:
        return (yield)
    finally:
        logs.fixtures_in_setup.pop()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    return (yield from _check_after(item, "call"))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item):
    return (yield from _check_after(item, "teardown"))


def _check_after(item, phase):
    try:
        result = yield
    except Exception, pytest.fail.Exception:
        if phase == "call" and item.get_closest_marker("xfail"):
            # An expected failure would hide the warnings, so the teardown's check reports them.
            raise
        # The warnings may explain the failure, but must not replace it.
        item.add_report_section(phase, "unexpected log lines", _describe_problems(item))
        raise
    if description := _describe_problems(item):
        pytest.fail(f"unexpected log lines:\n{description}", pytrace=False)
    return result


def _describe_problems(item):
    """Returns the first line of each kind, with the number of such lines."""
    expected = [pattern for mark in item.iter_markers("expect_warnings") for pattern in mark.args]
    kinds = defaultdict(list)
    for log, line in logs.take_problems():
        if _belongs_to(log, item) and not logs.matches(line, expected):
            message = re.search(r'"message":"(?:[^"\\]|\\.)*"', line)
            kind = re.sub(r"\d+", "", message[0] if message else line)
            kinds[kind].append(f"{log.name}\n    {line[:MAX_LINE_LENGTH]}")
    shown = list(kinds.values())[:MAX_KINDS_SHOWN]
    return "\n".join(f"{len(lines)} like this one in {lines[0]}" for lines in shown)


def _belongs_to(log, item):
    if log.fixture is None:
        return True
    # Different suites have fixtures of the same name.
    is_visible = item.nodeid.startswith(log.fixture.baseid.removeprefix("."))
    return is_visible and log.fixture.argname in item.stash.get(REQUEST, item).fixturenames
