"""The Kafka cluster that all tests of this package share."""

import pytest

from ..support.examples import start_secure_example
from ..support.images import load_images
from ..support.namespace import Namespace


@pytest.fixture(scope="package")
def kafka(kind, operator):
    load_images(kind, "connect", "connect-jvm")
    with Namespace(kind, "connect") as namespace:
        yield start_secure_example(namespace)
        # The connectors' finalizers must not block an ordinary deletion of their namespace.
        namespace.delete(is_graceful=True)
