from contextlib import ExitStack

import pytest


@pytest.fixture
def enter(start_cluster):
    """Returns a function that enters a context manager until the test ends.

    The dependency on `start_cluster` stops the clients before the brokers are killed.
    """
    with ExitStack() as cleanup:
        yield cleanup.enter_context
