"""How a job finds the schema registry, logs in to it and survives its outages."""

import re
import struct

from harness import wait_until
from harness.clients import create_topic, produce
from harness.gateway import Gateway
from harness.markdown import code
from harness.schemas import TypedClient, avro, record
from harness.security import SecuredCluster, acl, create_acls, password, sasl_login
from harness.sql import GUIDE
from harness.tables import write_rows

from .test_secured import USER, assert_no_password_is_written

ITEM = avro(record("Item", n="int", name="string"))
COPY = "CREATE TABLE copies AS SELECT n FROM items;"


def item(number):
    return {"n": number, "name": "x"}


def test_outage_restarts_the_job_and_skips_no_record(cluster, sql, gateway, client, start):
    client.create("items", ITEM, [item(1)])
    job = start(COPY, "--on-malformed", "skip")
    copies = sql.reader("copies")
    copies.wait_for(1)
    [unseen_version] = client.serialize("items", avro(record("Item", n="long")), [{"n": 2}])

    gateway.kill()
    produce(cluster, "items", [(None, unseen_version)])
    # Without the registry, a new job cannot know that the topic does not hold JSON.
    other = ["--schema-registry-url", gateway.registry_url, "--name", "other"]
    insert = "CREATE TABLE items (n INT); INSERT INTO items VALUES (3)"
    assert "is unavailable" in sql.spawn(*other, "--execute", insert).fail()
    wait_until("the job restarts", lambda: "is restarting: the schema registry" in job.log(), 90)
    gateway.start()

    copies.wait_for(2)
    job.stop()
    assert copies.rows() == [(1,), (2,)]
    assert "malformed" not in job.log()


def test_records_without_a_usable_schema_are_malformed(cluster, sql, client, start):
    create_topic(cluster, "items")
    first, last = client.serialize("items", ITEM, [item(1), item(2)])
    [too_large] = client.serialize("other", avro(record("Item", n="long")), [{"n": 2**31}])
    malformed = {
        b'{"n": 1}': "does not start with a zero byte",
        struct.pack(">bi", 0, 999) + first[5:]: "schema ID 999 is not in the registry",
        first[:-1]: "ends before the end of schema",
        # The string claims a length of 2 GB.
        first[:6] + b"\x80\xff\xff\xff\x0f": "",
        too_large: "field `n`: expected an integer of 32 bits",
    }
    produce(cluster, "items", [(None, value) for value in (first, *malformed, last)])

    job = start(COPY, "--bounded", "--on-malformed", "skip")
    summary = job.finish()

    assert (summary.skipped, summary.restarts) == (len(malformed), 0)
    for offset, reason in enumerate(malformed.values(), 1):
        assert re.search(rf"offset {offset}: .*{reason}", job.log())
    assert sql.reader("copies").rows() == [(1,), (2,)]


def test_local_registry_is_found_and_the_documented_statements_run(cluster, sql, tmp_path):
    """Needs the port of `make run`."""
    url = "http://localhost:8081"
    with Gateway(cluster, tmp_path / "gateway", {"schema.registry.listeners": url}) as gateway:
        millis = {"type": "long", "logicalType": "timestamp-millis"}
        schema = avro(record("Order", id="long", amount="long", ts=millis))
        client = TypedClient(cluster, gateway, {"url": url})
        client.create("orders", schema, [{"id": n, "amount": 400 * n, "ts": 0} for n in (1, 2)])
        script = code(GUIDE, "sql", "Schemas")

        job = sql.start(script + "SELECT id FROM timed_orders;", "--bounded")
        job.finish()

        assert job.output_path.read_text().endswith("id\n1\n2\n")
        assert client.values(sql.reader("large_orders"), schema) == [{"id": 2, "amount": 800}]

    create_topic(cluster, "plain")
    write_rows(cluster, "plain", [{"n": 7}])
    query = ["--bounded", "--execute", "SELECT n FROM plain"]
    assert sql.spawn("--schema-registry-url", "", *query).wait(120).split() == ["n", "7"]


def test_topic_acls_suffice_and_no_password_is_written(start_cluster, sql_runner, tmp_path):
    cluster = start_cluster(SecuredCluster, users=[USER])
    rights = [("TOPIC", "items", "READ"), ("GROUP", "job", "READ")]
    rights += [("TOPIC", "copies", operation) for operation in ("CREATE", "WRITE", "READ")]
    rights += [("TRANSACTIONAL_ID", "job.sql.", "WRITE", "ALLOW", "PREFIXED")]
    create_acls(cluster, *(acl(USER, *right) for right in rights))
    sql = sql_runner(cluster, cluster.client_config(sasl_login(USER)))
    sql.java_options.append("-Dorg.slf4j.simpleLogger.defaultLogLevel=info")
    settings = sql.directory / "client.properties"
    script = """
        CREATE TABLE copies (n INT) WITH ('format' = 'avro-confluent');
        SHOW CREATE TABLE items;
        SHOW CREATE TABLE copies;
        SET;
        EXPLAIN JSON_EXECUTION_PLAN INSERT INTO copies SELECT n FROM items;
        INSERT INTO copies SELECT n FROM items;
    """

    def configure(name, value):
        settings.write_text(f"{settings.read_text()}\nschema.registry.{name}={value}\n")

    with Gateway(cluster, tmp_path / "gateway", tls=True) as gateway:
        login = {"basic.auth.user.info": f"admin:{password('admin')}"}
        trust = {"ssl.ca.location": str(cluster.ca.certificate)}
        client = TypedClient(cluster, gateway, login | trust)
        client.create("items", ITEM, [item(1)])
        configure("url", gateway.registry_url)
        configure("basic.auth.user.info", f"{USER}:wrong-{password(USER)}")
        assert "certification path" in sql.start(script).fail()
        pem = cluster.ca.certificate.read_text().replace("\n", "\\n")
        configure("ssl.truststore.certificates", pem)
        assert "HTTP 401" in sql.start(script).fail()

        configure("basic.auth.user.info", f"{USER}:{password(USER)}")
        configure("ssl.truststore.certificates", "")
        configure("ssl.truststore.location", cluster.ca.certificate)
        job = sql.start(script)
        sql.reader("copies").wait_for(1)
        assert job.stop().restarts == 0

        assert client.values(sql.reader("copies"), ITEM) == [{"n": 1}]
    assert "CREATE TABLE `millrace`.`topics`.`items`" in job.output_path.read_text()
    assert_no_password_is_written(sql)
