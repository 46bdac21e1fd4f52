"""Tests the Helm chart, the CRDs and the operator on a kind cluster of three nodes.

Each test module is a suite, and support/ has their helpers. README.md explains how to run them.
"""

import pytest

pytest.register_assert_rewrite("kubernetes.support")
