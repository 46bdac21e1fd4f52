"""Runs franz-go's own tests of share groups, unedited."""

import os

import pytest
from harness.installed import execute

from .programs import franz_go_tests_command

TESTS = ("ShareGroup", "ShareGroupAckOnClose", "ShareGroupETL", "ShareGroupOffsetsAdmin")


@pytest.fixture(scope="module")
def command():
    return [*franz_go_tests_command(), "-test.v", "-test.timeout=280s"]


@pytest.mark.parametrize("test", TESTS)
def test_upstream_test_passes(command, bootstrap, is_long, test):
    variables = {"KGO_SEEDS": bootstrap, "KGO_TEST_RF": "1", "KGO_LOG_LEVEL": "warn"}
    if not is_long:
        variables["KGO_TEST_RECORDS"] = "50000"

    output = execute(*command, f"-test.run=^Test{test}$", env=os.environ | variables)

    # A test skips itself, and exits with 0, if the broker lacks version 2 of ShareFetch.
    assert f"--- PASS: Test{test} " in output
