"""Runs examples/testcontainers with its own requirements."""

import pytest
from harness.installed import REPOSITORY, python_environment
from harness.tools import run

EXAMPLE = REPOSITORY / "examples" / "testcontainers"


@pytest.fixture
def example_pytest():
    return python_environment(EXAMPLE) / "pytest"


def test_example_passes(image, example_pytest):
    # Ryuk is a third-party image. The example removes its containers without it.
    environment = {"BROKER_IMAGE": image, "TESTCONTAINERS_RYUK_DISABLED": "true"}
    result = run([example_pytest, "-p", "no:cacheprovider", EXAMPLE], environment)
    assert "2 passed" in result.stdout
