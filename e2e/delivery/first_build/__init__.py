"""Tests of the scripts that prepare a machine for its first build, and that find its programs."""
