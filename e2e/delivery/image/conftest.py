"""Builds the broker image from the binaries under test."""

import pytest

from .build import built_images


@pytest.fixture(scope="session")
def image():
    with built_images("broker") as tag:
        yield f"millrace/broker:{tag}"
