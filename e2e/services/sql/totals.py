"""A job with a running aggregate for each customer, and its input."""

from harness.tables import write_rows

NAME = "totals"
CUSTOMERS = range(20)
# A job with these settings completes no checkpoint, so its first transaction stays open.
NO_CHECKPOINTS = """
    SET 'execution.checkpointing.interval' = '1h';
    SET 'execution.checkpointing.min-pause' = '1h';
"""


def start(sql, *options, aggregate="SUM", condition="amount > 0", settings=""):
    script = f"""
        {settings}
        CREATE TABLE orders (customer INT, amount BIGINT);
        CREATE TABLE totals (customer INT PRIMARY KEY NOT ENFORCED, total BIGINT);
        INSERT INTO totals
        SELECT customer, {aggregate}(amount) FROM orders WHERE {condition} GROUP BY customer;
    """
    return sql.start(script, *options, name=NAME)


def order(cluster, *amounts):
    """Writes one order of each amount for every customer."""
    rows = [{"customer": each, "amount": amount} for amount in amounts for each in CUSTOMERS]
    write_rows(cluster, "orders", rows, key="customer")


def updates(*totals):
    """Returns the sorted output that gives every customer these totals."""
    return sorted((customer, total) for customer in CUSTOMERS for total in totals)
