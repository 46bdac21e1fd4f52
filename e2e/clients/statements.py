"""Helpers shared by the Python client suites.

Each check prints one line, `ok <description>` or `FAIL <description>: <reason>`, which run.sh reads.
"""

import os
import random
import socket
import sys
import time

TIMEOUT_S = 60
COMPRESSIONS = ["none", "gzip", "snappy", "lz4", "zstd"]
# Only checks whose description starts with this prefix run.
_prefix = os.environ.get("CHECKS", "")
_run_id = format(time.time_ns(), "x")
_passed = _failed = _name_counter = 0


def states(description):
    """Returns a decorator that runs a check immediately. The check passes unless it raises."""

    def run_check(body):
        global _passed, _failed
        if not description.startswith(_prefix):
            return body
        try:
            body()
            _passed += 1
            print(f"ok {description}", flush=True)
        except Exception as error:  # Any exception fails the check.
            _failed += 1
            kind = "" if isinstance(error, AssertionError) else f"{type(error).__name__}: "
            print(f"FAIL {description}: {kind}{str(error).replace(chr(10), ' ')}", flush=True)
        return body

    return run_check


def expect(what, expected, actual):
    if expected != actual:
        raise AssertionError(f"{what}: expected {shown(expected)}, got {shown(actual)}")


def shown(value):
    """Formats a value for a failure message, truncated to 200 characters."""
    text = repr(value)
    return text if len(text) < 200 else text[:200] + "..."


def eventually(what, condition):
    """Polls the condition until it is true, and fails after TIMEOUT_S seconds."""
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {TIMEOUT_S} s waiting for: {what}")
        time.sleep(0.05)


def name(client, hint):
    """Returns a topic or group name that is unique across test runs."""
    global _name_counter
    _name_counter += 1
    return f"{client}-{_run_id}-{hint}-{_name_counter}"


def host(bootstrap):
    """Returns this machine's address as the broker reports it in a group member's host field."""
    address, port = bootstrap.split(",")[0].rsplit(":", 1)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        # Connecting a UDP socket selects the local address without sending a packet.
        sock.connect((address, int(port)))
        return f"/{sock.getsockname()[0]}"


def noise(length):
    """Returns incompressible bytes. The seed is fixed, so every run uses the same bytes."""
    return random.Random(42).randbytes(length)


def end():
    """Prints the totals and exits, with code 1 if any check failed."""
    print(f"{_passed} checks passed, {_failed} failed")
    sys.exit(1 if _failed else 0)
