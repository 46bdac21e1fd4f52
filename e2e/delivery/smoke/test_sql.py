"""The basic path through a SQL job. The thorough tests are in ../../services/sql."""

from harness.clients import create_topic
from harness.tables import write_rows

TOTALS = """
    CREATE TABLE orders (customer STRING, amount BIGINT);
    CREATE TABLE totals (customer STRING PRIMARY KEY NOT ENFORCED, total BIGINT);
    INSERT INTO totals SELECT customer, SUM(amount) FROM orders GROUP BY customer;
"""


def test_stopped_job_resumes_from_its_savepoint(start_cluster, sql_runner):
    cluster = start_cluster()
    sql = sql_runner(cluster)
    create_topic(cluster, "orders")

    def order(*orders):
        write_rows(cluster, "orders", [{"customer": name, "amount": n} for name, n in orders])

    order(("ann", 1), ("bob", 10), ("ann", 2))
    job = sql.start(TOTALS)
    totals = sql.reader("totals")
    totals.wait_for(3)
    assert job.stop().read == 3

    order(("ann", 4), ("bob", 20))
    job = sql.start(TOTALS)
    totals.wait_for(5)
    assert job.stop().read == 2
    assert "resumes from savepoint" in job.log()

    assert sorted(totals.rows()) == [("ann", 1), ("ann", 3), ("ann", 7), ("bob", 10), ("bob", 30)]
