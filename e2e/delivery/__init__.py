"""Tests of a user's first steps: building, installing, starting and following the tutorials."""
