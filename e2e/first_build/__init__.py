"""Tests of the scripts that prepare a machine for its first build."""
