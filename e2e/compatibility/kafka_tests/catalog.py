"""Reads classes.toml and expected.toml, and compares results with the latter."""

import re
import tomllib
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

HERE = Path(__file__).parent


@dataclass(frozen=True)
class Expectation:
    """An entry of expected.toml, which explains the fields."""

    outcome: str
    reason: str
    details: str = ""


PASS = Expectation("passed", "the test is not in expected.toml")


@dataclass
class KafkaClass:
    """One of Kafka's test classes. `expected` maps the name of a test to its `Expectation`."""

    name: str
    package: str
    brief: list
    expected: dict

    @property
    def full_name(self):
        return f"{self.package}.{self.name}"

    def tests_expected_as(self, outcome):
        return [test for test, entry in self.expected.items() if entry.outcome == outcome]

    def expectation(self, test):
        return self.expected.get(test) or self.expected.get(method_of(test), PASS)

    def is_expected(self, result):
        entry = self.expectation(result.test)
        return result.outcome == entry.outcome and bool(re.search(entry.details, result.details))

    def unknown_names(self, methods):
        """Returns the names in both lists that match none of the class's methods."""
        unknown_tests = [test for test in self.expected if method_of(test) not in methods]
        return unknown_tests + [name for name in self.brief if not matching(methods, [name])]

    def without_result(self, methods, tests):
        """Returns the selected methods, and their listed invocations, that `tests` lacks."""
        due = {*methods, *(test for test in self.expected if method_of(test) in methods)}
        return sorted(due - {*tests, *map(method_of, tests)})


def method_of(test):
    """Removes the number of the invocation from a test's name."""
    return test.partition(".")[0]


def matching(names, patterns):
    return [name for name in names if any(fnmatchcase(name, pattern) for pattern in patterns)]


def load_classes():
    classes = {}
    for package, members in tomllib.loads((HERE / "classes.toml").read_text()).items():
        for name, brief in members.items():
            assert name not in classes, f"two classes are named {name}"
            classes[name] = KafkaClass(name, package, brief, expected={})

    for entry in tomllib.loads((HERE / "expected.toml").read_text())["expected"]:
        tests_by_class = entry.pop("tests")
        expectation = Expectation(**entry)
        assert expectation.outcome in ("failed", "lenient", "skipped"), f"invalid: {expectation}"
        for name, tests in tests_by_class.items():
            assert name in classes, f"{name} is in expected.toml, but not in classes.toml"
            for test in tests:
                assert test not in classes[name].expected, f"{name}.{test} is listed twice"
                classes[name].expected[test] = expectation
    return list(classes.values())
