"""Selects Kafka's test classes and methods, and provides the JVM that runs them."""

from fnmatch import fnmatchcase

import pytest

from .catalog import load_classes
from .worker import Worker


def pytest_addoption(parser):
    add = parser.getgroup("Apache Kafka's tests").addoption
    add("--only", action="append", metavar="CLASS[.METHOD]", help="may contain * and be repeated")
    add("--run-skipped", action="store_true", help="run the tests that expected.toml skips")
    add("--results", default="target/kafka-tests", help="the directory for results and logs")


def pytest_generate_tests(metafunc):
    if "kafka_class" not in metafunc.fixturenames:
        return

    only = metafunc.config.getoption("only")
    cases = []
    for kafka_class in load_classes():
        chosen = chosen_methods(kafka_class, only or [])
        if chosen or not only:
            marks = [] if chosen or kafka_class.brief else [pytest.mark.long]
            cases.append(pytest.param(kafka_class, chosen, id=kafka_class.name, marks=marks))
    assert cases, f"no class in classes.toml matches {only}"
    metafunc.parametrize(("kafka_class", "chosen"), cases)


def chosen_methods(kafka_class, only):
    """Returns the patterns that the --only options have for the methods of one class."""
    options = [option.partition(".") for option in only]
    return [method or "*" for name, _, method in options if fnmatchcase(kafka_class.name, name)]


def pytest_ignore_collect(collection_path, config):
    if collection_path.name == "test_catalog.py" and config.getoption("only"):
        return True
    return None


@pytest.fixture(scope="session")
def worker(system, tmp_path_factory):
    worker = Worker(system, tmp_path_factory.mktemp("kafka-tests"))
    yield worker
    worker.kill()
