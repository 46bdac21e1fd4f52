"""The alert rules and the dashboards' queries, evaluated by Prometheus."""
