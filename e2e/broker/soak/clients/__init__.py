"""The client programs of the workload. Each runs as `python -m broker.soak.clients.NAME`."""
