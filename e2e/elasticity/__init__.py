"""Balancing, draining, membership changes and dedicated controllers."""
