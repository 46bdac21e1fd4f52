"""The client programs of the workloads. Each runs as `python -m chaos.clients.NAME`."""
