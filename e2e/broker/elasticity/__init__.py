"""Balancing, draining, membership changes, dedicated controllers and larger clusters."""
