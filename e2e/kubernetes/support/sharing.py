"""Lets several suites use the kind cluster and its operator at the same time.

`make verify` sets SHARED_SUITE for a suite with `shares_operator = true`. Such a suite may change
only its own namespaces, and objects that no other suite uses. Every other run has the cluster to
itself. File locks enforce both, also between runs that were started by hand.
"""

import fcntl
import os
import re
from contextlib import contextmanager

from harness import logs
from harness.installed import cache_directory

SUITE = os.environ.get("SHARED_SUITE")
# The fields with which a line of the operator's log names a namespace.
LOGGED_NAMESPACE = re.compile(r'"(?:object|cluster)":"([^"/]+)/|"namespace":"([^"]+)"')

_own_namespaces = set()


def unique(name):
    """Returns a name that no other running suite uses."""
    return f"{name}-{SUITE}" if SUITE else name


def require_whole_cluster(action):
    assert not SUITE, f"a suite with shares_operator = true must not {action}"


@contextmanager
def owning(namespace):
    """Reserves a namespace's name. The suites that follow a guide all use the guide's name."""
    with _open_lock(f"namespace-{namespace}") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        logs.read_all()
        _own_namespaces.add(namespace)
        try:
            yield
        finally:
            logs.read_all()
            _own_namespaces.remove(namespace)


def concerns_another_suite(operator_line):
    named = LOGGED_NAMESPACE.search(operator_line)
    return bool(SUITE and named) and (named[1] or named[2]) not in _own_namespaces


class ClusterLease:
    """A run's right to use the cluster, which lasts until its process ends.

    The first of several sharing runs prepares the cluster. The others wait until it calls
    `finish_preparation`.
    """

    def __init__(self):
        self._preparation, self._use = _open_lock("preparation"), _open_lock("use")
        fcntl.flock(self._preparation, fcntl.LOCK_EX)

        # Whether no other run was using the cluster, so that this run may reset it.
        self.is_first = True
        try:
            fcntl.flock(self._use, fcntl.LOCK_EX | (fcntl.LOCK_NB if SUITE else 0))
        except BlockingIOError:
            self.is_first = False
        if SUITE:
            fcntl.flock(self._use, fcntl.LOCK_SH)

    def finish_preparation(self):
        self._preparation.close()


def _open_lock(name):
    directory = cache_directory() / "kubernetes" / "locks"
    directory.mkdir(parents=True, exist_ok=True)
    return (directory / name).open("w")
