"""The client programs of the workload. Each runs as `python -m soak.clients.NAME`."""
