"""Runs the checks of e2e/compatibility/clients and the workloads of e2e/broker/chaos in pods."""
