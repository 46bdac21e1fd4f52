"""Waits for state that cannot always be read, such as an object that does not exist yet."""

from harness import wait_until

TIMEOUT_S = 240
# Shorter than the periodic reconcile of topics and users, which would hide a missed event.
EVENT_TIMEOUT_S = 60


def wait_for(
    description, probe, accept=bool, timeout_s=TIMEOUT_S, interval_s=0.25, ignoring=OSError
):
    """Polls `probe` until `accept` is true of its result, and returns that result.

    An exception of a type in `ignoring` means "not yet". A timeout reports the last result.
    """
    last = None

    def is_accepted():
        nonlocal last
        try:
            last = probe()
        except ignoring as error:
            last = error
            return False
        return accept(last)

    try:
        wait_until(description, is_accepted, timeout_s, interval_s)
    except TimeoutError as timeout:
        raise AssertionError(f"{timeout}; the last result was {last!r:.3000}") from None
    return last


def wait_for_value(subject, probe, expected, **options):
    wait_for(f"{subject} = {expected!r:.300}", probe, lambda value: value == expected, **options)
