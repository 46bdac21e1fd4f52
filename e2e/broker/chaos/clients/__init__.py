"""The client programs of the workloads. Each runs as `python -m broker.chaos.clients.NAME`."""
