"""Debezium captures the table orders, and the native sink copies it to orders_copy."""

from ..support.examples import example
from ..support.wait import wait_for

SOURCE, SINK, WORKERS = "changes", "copy", "workers"
SESSIONS = "pg_stat_activity WHERE usename = 'app'"


class Pipeline:
    def __init__(self, namespace, database, maven_repository):
        self.namespace, self.database, self.passwords = namespace, database, []
        database.execute("CREATE ROLE app SUPERUSER LOGIN")
        database.execute("CREATE TABLE orders (id serial PRIMARY KEY, amount integer)")
        database.execute("ALTER TABLE orders REPLICA IDENTITY FULL")
        self.set_password("first-password-5e1d")
        self.write_orders()
        source = {
            "  plugins:": f"  mavenRepository: {maven_repository}\n  plugins:",
            "port: 5432": f"port: {database.port}",
            "hostname: postgres": f"hostname: {database.host}",
        }
        sink = {"postgres:5432": f"{database.host}:{database.port}"}
        self._manifests = (
            example("connect/debezium", source),
            example("connect/postgres-sink", sink),
        )

    def deploy(self):
        self.namespace.apply("---\n".join(self._manifests))
        self.wait_until_ready()
        self.wait_for_copy()

    def set_password(self, password):
        self.passwords.append(password)
        self.database.execute(f"ALTER ROLE app PASSWORD '{password}'")
        self.namespace.apply_secret("postgres", {"password": password})

    def change(self, connector, **spec):
        self.namespace.change("kafkaconnectors", connector, **spec)

    def status(self, connector):
        return self.namespace.status("kafkaconnectors", connector)

    def lag(self):
        return self.status(SINK).get("lag", {}).get("records")

    def pod(self, instance):
        """Returns the name of the pod of SINK or WORKERS, or None between two pods."""
        pods = self.namespace.list("pods", f"app.kubernetes.io/instance={instance}").items()
        return next(
            (name for name, pod in pods if "deletionTimestamp" not in pod["metadata"]), None
        )

    def wait_until_ready(self):
        self.namespace.wait_until_ready("kafkaconnectors", SOURCE, SINK)

    def wait_for_rejection(self, connector, reason):
        return self.namespace.wait_until_not_ready("kafkaconnectors", connector, reason)

    def write_orders(self):
        self.database.execute(
            """
            INSERT INTO orders (amount) SELECT generate_series(1, 100);
            UPDATE orders SET amount = amount + 1 WHERE id % 3 = 0;
            DELETE FROM orders WHERE id % 10 = 0;
            """
        )

    def is_copy_equal(self):
        def rows(table):
            return self.database.rows(f"TABLE {table} ORDER BY id")

        return self.database.count("orders_copy") and rows("orders") == rows("orders_copy")

    def wait_for_copy(self):
        wait_for("the copy is equal", self.is_copy_equal, interval_s=1)

    def assert_copies(self):
        self.write_orders()
        self.wait_for_copy()
