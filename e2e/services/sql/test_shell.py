"""The interactive shell, on a pseudo-terminal."""

from contextlib import closing

import pytest
from harness.clients import create_topic
from harness.tables import write_rows
from harness.terminal import Terminal


@pytest.fixture
def shell(sql):
    with closing(Terminal(sql.command())) as shell:
        yield shell


def test_shell_runs_queries_and_background_jobs(cluster, sql, shell):
    def order(number, customer, amount):
        write_rows(cluster, "orders", [{"id": number, "customer": customer, "amount": amount}])

    create_topic(cluster, "orders")
    order(1, "ann", 10)
    order(2, "bob", 50)
    order(3, "ann", 20)

    shell.enter("DESCRIBE orders;")
    shell.expect(r"customer +\| STRING", r"amount +\| BIGINT")

    shell.enter("SELECT customer, SUM(amount) AS total\nFROM orders\nGROUP BY customer;")
    shell.expect(r"ann +\| 30$", r"bob +\| 50$")
    order(4, "ann", 5)
    # The update replaces the row.
    shell.expect(r"ann +\| 35\nbob +\| 50\n\(2 rows\)")
    shell.press_ctrl_c()

    shell.enter("CREATE TABLE large_orders (id BIGINT);")
    shell.enter("INSERT INTO large_orders SELECT id FROM orders WHERE amount >= 20;")
    shell.expect("Job large_orders is running in the background")
    large_orders = sql.reader("large_orders")
    large_orders.wait_for(2)

    shell.enter("SELECT id,\n       price FROM orders;")
    shell.expect(r"error: input:2:8: Column 'price' not found.*\n {9}price FROM orders;\n {9}\^")
    order(5, "bob", 70)
    large_orders.wait_for(3)

    shell.enter("CREATE TABLE buyers AS SELECT id, customer FROM orders;")
    shell.expect("Job buyers is running in the background")
    buyers = sql.reader("buyers")
    buyers.wait_for(5)

    shell.enter("SHOW JOBS;")
    shell.expect("buyers: read=5 written=5 ", "large_orders: read=5 written=3 ")

    shell.enter("STOP JOB 'large_orders';")
    shell.expect("Job large_orders stopped")
    order(6, "cid", 90)
    buyers.wait_for(6)

    shell.enter("EXIT;")
    shell.expect("Job buyers stopped")
    assert shell.wait_for_exit() == 0
    assert large_orders.rows() == [(2,), (3,), (5,)]
    assert buyers.rows() == [(1, "ann"), (2, "bob"), (3, "ann"), (4, "ann"), (5, "bob"), (6, "cid")]
