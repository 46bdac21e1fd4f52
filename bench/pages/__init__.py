"""Generates the pages and charts in docs/performance."""
