"""Tests the CRDs and the chart's admission policy against a real API server, without any nodes."""
