"""Runs the client checks of e2e/clients, and the clients and the checker of e2e/chaos, in pods."""
