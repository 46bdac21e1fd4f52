"""A job on a cluster with SASL_SSL and ACLs."""

import re

from harness import wait_until
from harness.admin import Admin
from harness.clients import create_topic
from harness.markdown import code
from harness.security import PASSWORD_SUFFIX, SecuredCluster, sasl_login
from harness.sql import GUIDE, open_transactions

from . import totals
from .totals import CUSTOMERS, NO_CHECKPOINTS, order, updates

USER = "analyst"


def grant_documented_acls(admin):
    commands = code(GUIDE, "sh", "Secured clusters")
    for options in re.findall(r"^\$allow (.*)", commands, re.M):
        admin.run("kafka-acls.sh", "--add", "--allow-principal", f"User:{USER}", *options.split())


def assert_no_password_is_written(sql):
    files = [path for path in sql.checkpoints.rglob("*") if path.is_file()]
    files += [*sql.directory.glob("*.log"), *sql.directory.glob("*.out")]
    assert [path for path in files if PASSWORD_SUFFIX.encode() in path.read_bytes()] == []


def test_documented_acls_suffice_and_no_password_is_written(start_cluster, sql_runner):
    cluster = start_cluster(SecuredCluster, users=[USER])
    admin = Admin(cluster)
    grant_documented_acls(admin)
    create_topic(cluster, "orders")
    order(cluster, 100)
    sql = sql_runner(cluster, cluster.client_config(sasl_login(USER)))
    # At this level, Flink and the Kafka clients log their settings.
    sql.java_options.append("-Dorg.slf4j.simpleLogger.defaultLogLevel=info")

    # The second run needs the permissions to find and abort the first one's transaction.
    job = totals.start(sql, settings=NO_CHECKPOINTS)
    output = sql.reader("totals")
    wait_until("the job has opened a transaction", lambda: open_transactions(cluster), 120, 0.5)
    job.kill()
    assert_no_password_is_written(sql)

    job = totals.start(sql)
    output.wait_for(len(CUSTOMERS))
    assert sorted(output.rows()) == updates(100)

    def group_has_no_lag():
        groups = admin.run("kafka-consumer-groups.sh", "--describe", "--all-groups")
        return re.search(rf"^{totals.NAME} +orders +0 +(\d+) +\1 +0 ", groups, re.M)

    admin.wait_until("the job has committed its offsets to its consumer group", group_has_no_lag)
    job.kill()
    assert "is restarting" not in job.log()
    assert list(sql.checkpoints.rglob("_metadata"))
    assert "ssl.truststore.location" in (sql.checkpoints / f"{totals.NAME}.log").read_text()
    assert_no_password_is_written(sql)

    sql.spawn("--name", totals.NAME, "--delete").succeed()
