"""Differential tests of authentication and authorization, with Kafka's StandardAuthorizer.

Every API is sent as each of the principals in matrix.py: a super user, a user without rights, one
user for each operation on each resource type, and some combinations. Responses are compared field
by field, except for error messages and the order of lists. Most cases also state the rights that
Kafka must require, and the super user then checks that the denied requests changed nothing.

This directory has its own explained.toml.
"""
