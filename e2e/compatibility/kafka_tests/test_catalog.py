"""Checks the two lists, and the comparison of results with them."""

import pytest

from .catalog import Expectation, KafkaClass, load_classes
from .worker import Result

EXAMPLE = KafkaClass(
    name="ExampleTest",
    package="kafka",
    brief=["testPass*"],
    expected={
        "testFailure": Expectation("failed", "a reason", details="known"),
        "testWording.2": Expectation("lenient", "a reason"),
    },
)


def test_every_listed_class_and_method_exists(worker):
    unknown = [
        f"{kafka_class.name}.{name}"
        for kafka_class in load_classes()
        for name in kafka_class.unknown_names(worker.methods(kafka_class))
    ]
    assert unknown == []


@pytest.mark.parametrize(
    ("test", "outcome", "details", "is_expected"),
    [
        ("testPass", "passed", "", True),
        ("testPass", "failed", "known", False),
        ("testPass", "skipped", "", False),
        ("testFailure.1", "failed", "the known error", True),
        ("testFailure.1", "failed", "another error", False),
        ("testFailure.1", "crashed", "known", False),
        ("testFailure.1", "passed", "", False),
        ("testWording.1", "lenient", "", False),
        ("testWording.2", "lenient", "", True),
        ("testWording.2", "passed", "", False),
    ],
)
def test_only_the_listed_outcome_is_expected(test, outcome, details, is_expected):
    assert EXAMPLE.is_expected(Result(test, outcome, "0", details)) == is_expected


def test_name_of_a_removed_method_is_reported():
    assert EXAMPLE.unknown_names(["testWording"]) == ["testFailure", "testPass*"]


def test_method_or_listed_invocation_that_did_not_run_is_reported():
    missing = EXAMPLE.without_result(["testPass", "testWording"], ["testWording.1"])
    assert missing == ["testPass", "testWording.2"]
