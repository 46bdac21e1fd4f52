"""Starts Millrace or Apache Kafka clusters for end-to-end tests and benchmarks."""

from .cluster import Cluster, Node
from .systems import SYSTEMS
from .wait import assert_stays, wait_until

__all__ = ["SYSTEMS", "Cluster", "Node", "assert_stays", "wait_until"]
