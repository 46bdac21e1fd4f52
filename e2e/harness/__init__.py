"""Starts Millrace or Apache Kafka clusters on loopback for end-to-end tests."""

from .cluster import Cluster, Node
from .systems import SYSTEMS
from .wait import assert_stays, wait_until

__all__ = ["SYSTEMS", "Cluster", "Node", "assert_stays", "wait_until"]
