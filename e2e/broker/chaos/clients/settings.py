"""The limits and timeouts that the clients share."""

# The limit of unacknowledged records per producer, which is a few seconds' worth.
PENDING_LIMIT = 400
# Each new producer picks one of these delivery timeouts. A producer that times out may write
# duplicates (see ../checker.py), so most of the timeouts are longer than any outage.
DELIVERY_TIMEOUT_S = (8, 120, 120, 120)
# After this long, a client retries a request to an unreachable broker.
REQUEST_TIMEOUT_S = 10
# Range of the time after which a producer or consumer is replaced with a new instance.
LIFETIME_S = (15, 40)
# The fraction of transactions that a client aborts on purpose.
ABORT_PROBABILITY = 0.3
# Shorter than many faults, so that the coordinator aborts some transactions.
TRANSACTION_TIMEOUT_S = 10


def consumer_settings(bootstrap, group, isolation="committed"):
    return {
        "bootstrap.servers": bootstrap,
        "group.id": group,
        "enable.auto.commit": False,
        "isolation.level": f"read_{isolation}",
        # Retention is off, so an out-of-range position means a dirty read or a wrong response.
        "auto.offset.reset": "error",
        "check.crcs": True,
        "fetch.wait.max.ms": 200,
        "socket.timeout.ms": REQUEST_TIMEOUT_S * 1000,
        "topic.metadata.refresh.interval.ms": 5000,
        "log_level": 3,
    }
