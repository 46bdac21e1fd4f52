"""The form of a differential test.

    @differential
    def test_metadata(broker):
        yield Case("no topics", broker.request("Metadata", 12, {"Topics": []}), codes("NONE"))

The generator runs twice, with a `BrokerClient` for each broker, and the two runs must yield cases
with equal responses.
"""

import functools
import importlib
import inspect
import pkgutil
from typing import NamedTuple

import pytest

from .errors import codes


class Case(NamedTuple):
    name: str
    response: dict | str
    # The error codes that Kafka must return, or CLOSED, or the principals that Kafka must allow.
    # With them, a case fails when it no longer triggers the behavior that it was written for.
    expected: list | str | None = None


class ByPrincipal(dict):
    """The responses to one request, by principal. `allowed` lists those that were not denied."""

    def __init__(self, responses, allowed):
        super().__init__(responses)
        self.allowed = allowed


def cases_of(prefix):
    """Returns a function that builds a case from a name, a response and Kafka's error names."""
    return lambda name, response, *errors: Case(f"{prefix}: {name}", response, codes(*errors))


def differential(generate_cases):
    """Turns a generator of cases into a test that uses the fixture `compare_brokers`."""

    def test(compare_brokers):
        compare_brokers(generate_cases)

    # Otherwise pytest would take the generator's parameter for a fixture.
    test.__signature__ = inspect.signature(test)
    return functools.update_wrapper(test, generate_cases)


def closes_connections(reason):
    """Marks a test whose requests make Millrace close a connection, and log a matching reason."""
    return pytest.mark.expect_warnings(f'"message":"connection closed".*"reason":".*({reason})')


def find_tests(package):
    """Returns the test functions of a package, whether or not they are selected in this run."""
    tests = []
    for entry in pkgutil.iter_modules(importlib.import_module(package).__path__):
        if entry.name.startswith("test_"):
            module = importlib.import_module(f"{package}.{entry.name}")
            tests += [value for name, value in vars(module).items() if name.startswith("test_")]
    return tests
