"""Runs each of Kafka's test classes, and fails for any result that is not the expected one."""

import dataclasses
import shutil

import pytest
from harness.installed import REPOSITORY

from .catalog import matching


# JUnit has a timeout for each test. This one is for the largest class.
@pytest.mark.timeout(3600)
def test_class(kafka_class, chosen, worker, system, is_long, subtests, pytestconfig):
    patterns = chosen or (["*"] if is_long else kafka_class.brief)
    methods = matching(worker.methods(kafka_class), patterns)
    assert methods, f"no method of {kafka_class.name} matches {patterns}"

    if system.name == "kafka":
        kafka_class = dataclasses.replace(kafka_class, expected={})
    skipped = [] if pytestconfig.option.run_skipped else kafka_class.tests_expected_as("skipped")

    directory = REPOSITORY / pytestconfig.option.results / system.name / kafka_class.name
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)

    finished = []
    with (directory / "results.tsv").open("w") as results:
        for result in worker.run(kafka_class, methods, skipped, directory):
            print(kafka_class.name, *result, sep="\t", file=results, flush=True)
            finished.append(result.test)
            with subtests.test(result.test):
                report(kafka_class, result, directory / result.test)

    assert kafka_class.without_result(methods, finished) == []


def report(kafka_class, result, logs):
    """Ends a subtest. A lenient pass counts as an expected failure."""
    expected = kafka_class.expectation(result.test)
    if not kafka_class.is_expected(result):
        message = f"{result.outcome}: {result.details}\n{expected}\nThe logs are in {logs}"
        pytest.fail(message, pytrace=False)

    if result.outcome == "passed":
        shutil.rmtree(logs)
    elif result.outcome == "skipped":
        pytest.skip(expected.reason)
    else:
        pytest.xfail(f"{result.outcome}: {expected.reason}")
