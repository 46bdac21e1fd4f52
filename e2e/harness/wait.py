"""Polling with a deadline."""

import time


def wait_until(description, condition, timeout_s=60):
    """Polls `condition` and returns its first truthy result."""
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out after {timeout_s} s waiting until {description}")
        time.sleep(0.05)
    return result
