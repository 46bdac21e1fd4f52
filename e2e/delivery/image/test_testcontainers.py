"""Runs examples/testcontainers with its own requirements."""

import pytest
from harness.installed import REPOSITORY, maven_jars, python_environment
from harness.tools import run

EXAMPLE = REPOSITORY / "examples" / "testcontainers"
# Ryuk and Java's startup checks need third-party images. The examples remove their own containers.
OFFLINE = {"TESTCONTAINERS_RYUK_DISABLED": "true", "TESTCONTAINERS_CHECKS_DISABLE": "true"}


@pytest.fixture
def example_pytest():
    return [python_environment(EXAMPLE) / "pytest", "-p", "no:cacheprovider"]


@pytest.fixture
def example_java():
    return ["java", "-cp", f"{maven_jars(EXAMPLE / 'pom.xml')}/*"]


def test_generic_container_runs_the_broker_image(image, example_pytest):
    result = run([*example_pytest, EXAMPLE / "test_orders.py"], OFFLINE | {"BROKER_IMAGE": image})
    assert "2 passed" in result.stdout


def test_python_module_runs_the_dev_image(dev_image, example_pytest):
    command = [*example_pytest, EXAMPLE / "test_kafka_module.py"]
    assert "2 passed" in run(command, OFFLINE | {"DEV_IMAGE": dev_image}).stdout


def test_java_module_runs_the_dev_image(dev_image, example_java):
    # If the tests run in a container, the module would pull an image to find the Docker host.
    environment = OFFLINE | {"DEV_IMAGE": dev_image, "TESTCONTAINERS_HOST_OVERRIDE": "localhost"}
    result = run([*example_java, EXAMPLE / "Orders.java"], environment)
    assert result.stdout.splitlines() == ["subjects: []", "received: two coffees"]
