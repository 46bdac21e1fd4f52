"""Tests of the brokers' durability, security and operation, under faults and load."""
