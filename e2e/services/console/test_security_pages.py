"""Users, ACLs, quotas and read-only mode."""

import pytest
from harness import wait_until
from harness.admin import Admin
from harness.clients import TIMEOUT_S
from harness.security import password
from harness.topic_data import commit
from playwright.sync_api import expect

from .kafka_data import avro_record, open_transaction, register, write_numbers


def test_new_user_gains_and_loses_access_with_an_acl(console, open_console, gateway, topic, name):
    console.open("/users")
    console.change("Create user", "Create", {"Name": name, "Password": password(name)})
    expect(console.rows("users", name)).to_contain_text("SCRAM-SHA-512")
    other = open_console(gateway, name)
    other.open(f"/topics/{topic}")
    expect(other.main).to_contain_text("Access denied")

    console.rows("users", name).get_by_role("link", name="ACLs").click()
    for operation in ("Read", "Describe configs"):
        fields = {"Principal": f"User:{name}", "Operation": [operation], "Name": topic}
        console.change("Create ACL", "Create", fields)
    expect(console.rows("ACLs")).to_have_count(2)
    other.button("Try again").click()
    expect(other.main).to_contain_text("No records found")

    console.change("Delete ACL", "Delete", within=console.rows("ACLs", "AllowRead"))
    expect(console.column("ACLs", "Operation")).to_have_text(["Describe configs"])
    other.page.reload()
    expect(other.main).to_contain_text("Access denied")


def test_password_is_changed_and_user_is_deleted(console, open_console, gateway, admin, name):
    console.open("/users")
    console.change("Create user", "Create", {"Name": name, "Password": "first password"})
    console.change(f"Change the password of {name}", "Save", {"Password": password(name)})
    # An open page would keep polling, and its requests would fail once the user is deleted.
    open_console(gateway, name).page.goto("about:blank")
    console.attempt("Create user", "Create", {"Name": name, "Password": "another"})
    console.expect_error("already exists")
    console.button("Cancel").click()

    console.change(f"Delete {name}", "Delete")
    expect(console.rows("users", name)).to_have_count(0)
    assert name not in admin.describe_user_scram_credentials().result(TIMEOUT_S)


def test_quota_is_created_edited_and_deleted(console, cluster):
    def described():
        return Admin(cluster).run("kafka-configs.sh", "--describe", "--entity-type", "clients")

    produce, fetch = "Produce (bytes per second)", "Fetch (bytes per second)"
    console.open("/quotas?q=uploader")
    fields = {"Applies to": ["A client id"], "Client id": "uploader", produce: 2**20}
    console.change("Create quota", "Save", fields)
    expect(console.column("quotas", "Produce")).to_have_text(["1 MiB/s"])

    console.change("Edit quota", "Save", {produce: "", fetch: 2048})
    expect(console.column("quotas", "Fetch")).to_have_text(["2 KiB/s"])
    assert "consumer_byte_rate=2048" in described() and "producer_byte_rate" not in described()

    console.change("Delete quota", "Delete")
    wait_until("the quota is deleted", lambda: "uploader" not in described())


@pytest.mark.parametrize("setting", ["read.only", "console.read.only"])
def test_read_only_mode_disables_every_change(
    open_console, start_gateway, gateway, cluster, topic, setting
):
    write_numbers(cluster, topic, range(3))
    commit(cluster, topic, topic, 1)
    producer = open_transaction(cluster, topic, topic)
    register(gateway, f"{topic}-value", avro_record("Empty"))
    console = open_console(start_gateway(cluster, {setting: "true"}, registry=True))
    buttons = {
        "/topics": ["Create topic"],
        f"/topics/{topic}": ["Produce record", "Delete topic"],
        f"/topics/{topic}?tab=partitions": ["Add partitions"],
        f"/topics/{topic}?tab=settings": ["Edit retention.ms"],
        "/groups": ["Configure group"],
        f"/groups/{topic}": ["Reset offsets", "Delete group"],
        f"/groups/{topic}?tab=settings": ["Edit consumer.session.timeout.ms"],
        f"/transactions/{topic}": ["Abort transaction"],
        "/schemas": ["Register schema", "Compatibility: Backward"],
        f"/schemas/{topic}-value": ["New version", "Delete"],
        "/users": ["Create user", "Delete admin"],
        "/acls": ["Create ACL"],
        "/quotas": ["Create quota"],
    }
    for path, labels in buttons.items():
        console.open(path)
        for label in labels:
            expect(console.button(label)).to_be_disabled()
            expect(console.button(label)).to_have_attribute("title", "The console is read-only.")
    producer.abort_transaction(TIMEOUT_S)

    # The gateway enforces the mode, even for a page that omits the console's header.
    delete = "(url) => fetch(url, {method: 'DELETE'}).then((response) => response.status)"
    assert console.page.evaluate(delete, f"/v3/clusters/{cluster.id}/topics/{topic}") == 403
    console.open(f"/topics/{topic}")
    expect(console.rows("records")).to_have_count(3)


def test_acl_page_explains_a_cluster_without_an_authorizer(open_console, plaintext_gateway):
    console = open_console(plaintext_gateway, user=None)
    console.open("/acls")
    expect(console.main).to_contain_text("ACLs are not enabled")
    expect(console.button("Create ACL")).to_be_disabled()
