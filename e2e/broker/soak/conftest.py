"""The fixture for the checks that need a steady state. Each test module defines its own `run`."""

import pytest

from .run import STEADY_STATE_S


@pytest.fixture
def long_run(run):
    if run.is_brief:
        pytest.skip(f"needs a run of {STEADY_STATE_S} s: set LONG=1 or SOAK_SECONDS")
    return run
