"""The warnings of the native worker's tasks, as regular expressions. See harness/logs.py."""

RECORD_SKIPPED = "skipped a bad record"


def task_failed(cause):
    return f"the task failed.*({cause})"


def task_reconnects(cause):
    return f"the task will reconnect.*({cause})"


def connector_retries(cause):
    """Kafka or a sink's topic has been unavailable for some seconds."""
    return f"the connector is retrying.*({cause})"
