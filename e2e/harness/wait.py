"""Polling with a deadline."""

import time


def wait_until(description, condition, timeout_s=60, interval_s=0.05):
    """Polls `condition` and returns its first truthy result."""
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out after {timeout_s} s waiting until {description}")
        time.sleep(interval_s)
    return result


def assert_stays(description, condition, duration_s):
    """Fails if `condition` is false at any poll during `duration_s`, or right after it."""
    deadline = time.monotonic() + duration_s

    def has_held():
        is_last_poll = time.monotonic() > deadline
        assert condition(), f"it is no longer true that {description}"
        return is_last_poll

    wait_until(description, has_held, duration_s + 60, interval_s=0.25)
