"""An undo gives no access that the ACLs deny, and is in the audit log."""

import pytest
from harness.security import SecuredCluster, acl, create_acls, wait_for_audit_event
from harness.topic_data import commit, committed
from services.millracectl.runner import Millracectl

from .support import MILLRACE_ONLY, create_filled, delete

pytestmark = MILLRACE_ONLY
USERS = ("owner", "reader", "stranger", "operator")


@pytest.fixture(scope="module")
def cluster(start_module_cluster):
    cluster = start_module_cluster(SecuredCluster, users=USERS)
    create_acls(
        cluster,
        acl("owner", "TOPIC", "test_", pattern="PREFIXED"),
        acl("owner", "GROUP", "test_", pattern="PREFIXED"),
        acl("reader", "TOPIC", "test_", "DESCRIBE", pattern="PREFIXED"),
        acl("reader", "GROUP", "test_", "DESCRIBE", pattern="PREFIXED"),
        acl("stranger", "TOPIC", "own"),
        acl("operator", "BROKER", "kafka-cluster", "ALTER"),
    )
    return cluster


@pytest.fixture
def ctl(cluster, tmp_path):
    """Has a context for each user. The current one is that of a super user."""
    ctl = Millracectl(tmp_path)
    for user in ("admin", *USERS):
        ctl.log_in(cluster, user)
    return ctl


def assert_denied(ctl, user, command):
    assert "lacks permission" in ctl.error_of(f"{command} --context {user} --yes")


def assert_audited(cluster, user, resource, change):
    principal = f"User:{user}"
    wait_for_audit_event(cluster, principal=principal, resource=resource, change=change)


def test_only_an_administrator_of_the_cluster_undeletes(cluster, ctl, name):
    create_filled(cluster, name)
    ctl.run(f"topic delete {name} --context owner --yes")

    for user in USERS:
        listed = ctl.json(f"topic list --deleted --context {user}")
        deleted_by = [topic["deleted_by"] for topic in listed if topic["name"] == name]
        assert deleted_by == ([] if user == "stranger" else ["User:owner"])
    assert_denied(ctl, "owner", f"topic undelete {name}")
    assert "no deleted topic" in ctl.error_of(f"topic undelete {name} --as own --context stranger")

    ctl.run(f"topic undelete {name} --context operator")
    assert_audited(cluster, "owner", name, "delete")
    assert_audited(cluster, "operator", name, f"undelete as {name}")


def test_new_name_must_deny_the_readers_that_the_old_one_denies(cluster, ctl, name):
    create_filled(cluster, name)
    create_acls(cluster, acl("owner", "TOPIC", name, "READ", "DENY"))
    delete(cluster, name)
    undelete = f"topic undelete {name} --as {name}-old"
    assert "denies User:owner" in ctl.error_of(undelete)

    create_acls(cluster, acl("owner", "TOPIC", f"{name}-old", "READ", "DENY"))
    ctl.run(undelete)


def test_replacing_a_topic_needs_the_right_to_delete_it(cluster, ctl, name):
    create_acls(cluster, acl("operator", "TOPIC", name, "DESCRIBE"))
    create_filled(cluster, name)
    delete(cluster, name)
    create_filled(cluster, name)
    assert_denied(ctl, "operator", f"topic undelete {name} --replace")


def test_purge_needs_the_right_to_delete_the_name(cluster, ctl, name):
    create_filled(cluster, name)
    assert_denied(ctl, "reader", f"topic delete {name} --purge")
    delete(cluster, name)
    assert_denied(ctl, "reader", f"topic delete {name} --purge")

    ctl.run(f"topic delete {name} --purge --context owner --yes")
    assert_audited(cluster, "owner", name, "purge")


def test_undo_of_a_reset_needs_the_rights_of_a_reset(cluster, ctl, name):
    create_filled(cluster, name)
    commit(cluster, name, name, 2)
    ctl.run(f"group reset {name} --to end --yes")

    assert_denied(ctl, "stranger", f"group undo {name} --dry-run")
    (save,) = ctl.json(f"group undo {name} --dry-run --context reader")["saves"]
    assert save["changed_by"] == "User:admin"
    assert_denied(ctl, "reader", f"group undo {name}")

    ctl.run(f"group undo {name} --context owner --yes")
    assert committed(cluster, name, name) == 2
    assert_audited(cluster, "admin", name, f'set the offsets {{"{name}": {{0: 5}}}}')
    assert_audited(cluster, "owner", name, f'set the offsets {{"{name}": {{0: 2}}}}')
