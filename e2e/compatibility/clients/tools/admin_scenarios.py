"""Scenarios for the tools that change topics, configs, ACLs and replicas. See comparison.py."""

import base64
import uuid

from harness import wait_until

from .comparison import changes, changes_nothing, fails, partly_fails


def topics(run):
    create = "topics --create --topic"
    yield changes(f"{create} @a --partitions 2 --replication-factor 1 --config retention.ms=9")
    yield changes(f"{create} @b --config 'cleanup.policy = compact,delete' --config segment.ms=99")
    yield changes(f"{create} @placed --replica-assignment 3:2:1,1:3:2")
    yield fails(f"{create} @a --partitions 5")
    yield changes_nothing(f"{create} @a --partitions 5 --if-not-exists")
    yield fails(f"{create} @c --config retention.ms=soon")
    alter = "topics --alter --topic"
    yield changes(f"{alter} @placed --partitions 3 --replica-assignment 1:2:3,1:2:3,2:1:3")
    yield partly_fails(f"{alter} '@[ab]' --partitions 2")
    yield changes(f"{alter} @a,@b --partitions 3")
    yield changes_nothing(f"{alter} @c --partitions 3 --if-exists")
    yield fails("topics --delete --topic @")
    yield changes("topics --delete --topic '@(a|placed|c)'")


def configs(run):
    run.topic("@t", records=0)
    topic = "configs --alter --entity-name @t --entity-type topics"
    yield changes(f"{topic} --add-config 'cleanup.policy=[compact,delete], segment.ms = 99'")
    yield changes(f"{topic} --add-config-file {run.file('retention.bytes=5')}")
    yield changes(f"{topic} --delete-config segment.ms,retention.bytes --add-config retention.ms=7")
    yield changes_nothing(f"{topic} --delete-config segment.ms")
    yield fails(f"{topic} --add-config retention.ms=8 --delete-config retention.ms")
    yield fails(f"{topic} --add-config retention.ms=8,no.such=1")
    yield fails("configs --describe --topic @t --add-config retention.ms=8")
    yield fails("configs --alter --topic @t --entity-default --add-config retention.ms=8")
    rate = "--add-config leader.replication.throttled.rate"
    yield changes(f"configs --alter --entity-type brokers --entity-default {rate}=1000000")
    yield changes(f"configs --alter --broker 2 {rate}=2000000")
    yield changes("configs --alter --broker-defaults --delete-config " + rate.split()[1])
    yield changes("configs --alter --group @g --add-config consumer.session.timeout.ms=50000")
    yield changes("configs --alter --client-metrics @m --add-config 'metrics=[ a.,b. ]'")


def quotas(run):
    users, clients, default = "--entity-type users", "--entity-type clients", "--entity-default"
    entities = [
        f"{users} {default} {clients} --entity-name @app",
        f"{users} --entity-name @alice {clients} {default}",
        f"{clients} {default} {users} --entity-name @bob",
        f"{users} {clients} {default} --entity-name @other",
        f"--entity-name @app --entity-name @alice {clients} {users}",
        f"{users} {default} {clients} {default}",
        "--user-defaults --client @short",
        "--client-defaults --user @short",
        f"{users} {default}",
        "--client @app",
    ]
    for rate, entity in enumerate(entities, 1_000_000):
        yield changes(f"configs --alter {entity} --add-config consumer_byte_rate={rate}")
    yield changes(f"configs --alter {entities[0]} --delete-config consumer_byte_rate")
    add = "--add-config producer_byte_rate=1000000"
    yield fails(f"configs --alter {users} {clients} {default} {add}")
    yield fails(f"configs --alter --user @alice {default} {add}")
    yield fails(f"configs --alter --client @app --delete-config request_percentage {add}")
    yield changes(f"configs --alter {users} {default} {add}")
    yield changes("configs --alter --ip 127.0.9.9 --add-config connection_creation_rate=10")


def credentials(run):
    user = "configs --alter --entity-type users --entity-name @alice"
    yield changes(f"{user} --add-config SCRAM-SHA-256=[iterations=8192,password=secret]")
    yield changes(f"{user} --add-config SCRAM-SHA-512=[password=secret]")
    yield fails(f"{user} --add-config SCRAM-SHA-256=[iterations=1,password=secret]")
    yield fails(f"{user} --add-config SCRAM-SHA-256=[password=a],producer_byte_rate=1000000")
    yield changes(f"{user} --delete-config SCRAM-SHA-256")
    yield fails(f"{user} --delete-config SCRAM-SHA-256")


def client_metrics(run):
    alter = "client-metrics --alter --name @m"
    yield changes(f"{alter} --metrics a.,b. --interval 30000 --match client_id=x.*")
    yield changes(
        f"{alter} --metrics c. --metrics d. --match client_id=y --match client_source_port=1"
    )
    yield changes(f"{alter} --interval ''")
    yield fails(f"{alter} --interval 7 --metrics e.")
    yield changes("client-metrics --delete --name @m")


def acls(run):
    alice, bob = "--allow-principal User:alice", "--deny-principal User:bob"
    prefixed = "--resource-pattern-type prefixed"
    yield changes(f"acls --add {alice} --producer --idempotent --topic @a --transactional-id @x")
    yield changes(f"acls --add {alice} --consumer --topic @a --topic @b --group @g {prefixed}")
    hosts = "--allow-host 10.0.0.1 --allow-host 10.0.0.2 --deny-host 10.0.0.3"
    yield changes(
        f"acls --add {alice} {bob} {hosts} --operation Read --operation Write --topic @ab"
    )
    yield changes(f"acls --add {bob} --cluster --topic '*'")
    yield fails(f"acls --add {alice} --operation Write --topic @c --group @g")
    yield partly_fails(f"acls --add {bob} --cluster --topic @c {prefixed}")
    remove = "acls --remove --force"
    yield changes_nothing(f"{remove} {alice} --topic @a")
    yield changes(f"{remove} {alice} --operation Write --topic @a")
    yield changes(f"{remove} {alice} --operation Describe --topic @a --resource-pattern-type any")
    yield changes(f"{remove} --topic @ab --resource-pattern-type match")
    yield changes(f"{remove} {alice} --producer --idempotent --topic @a --transactional-id @x")


def _reassign(run, action, replicas):
    plan = run.partitions_file("@placed", "replicas", replicas)
    return f"reassign-partitions --{action} --reassignment-json-file {plan}"


def finished_reassignment(run):
    run.topic("@placed")
    plan = {0: [3], 1: [2]}
    throttles = "--throttle 50000000 --replica-alter-log-dirs-throttle 60000000"
    yield fails(_reassign(run, "execute", {0: [3], 1: [9]}))
    yield fails(_reassign(run, "execute --disallow-replication-factor-change", {0: [1, 2, 3]}))
    yield changes(_reassign(run, f"execute {throttles}", plan))
    yield changes_nothing(_reassign(run, "verify --preserve-throttles", plan))
    yield changes(_reassign(run, "verify", plan))
    yield fails(_reassign(run, "verify", {0: [1]}))
    yield changes(_reassign(run, "execute --throttle 50000000", plan))


def stalled_reassignment(run):
    run.topic("@placed", padding=100_000)
    stalled = {"is_stalled": True}
    yield changes(_reassign(run, "execute --throttle 1", {0: [3]}), **stalled)
    yield fails(_reassign(run, "execute --throttle 1", {1: [1]}), **stalled)
    yield changes(_reassign(run, "execute --additional --throttle 2", {1: [1]}), **stalled)
    yield changes(_reassign(run, "execute --additional --throttle 3", {0: [3]}), **stalled)
    yield changes_nothing(_reassign(run, "verify", {0: [3]}), **stalled)
    yield changes(_reassign(run, "cancel --preserve-throttles", {0: [3]}), **stalled)
    yield changes(_reassign(run, "cancel --preserve-throttles", {1: [1]}))
    yield changes(_reassign(run, "cancel", {1: [1]}))


def leader_election(run):
    run.topic("@elected", [(1, 2, 3), (1, 2, 3)], records=1)
    plan = run.partitions_file("@elected", "replicas", {0: [2, 1, 3], 1: [3, 1, 2]})
    yield changes(f"reassign-partitions --execute --reassignment-json-file {plan}")
    elect = "leader-election --election-type preferred"
    yield changes(f"{elect} --topic @elected --partition 1")
    yield changes_nothing(f"{elect} --topic @elected --partition 1")
    partitions = run.partitions_file("@elected", "unused", {0: 0, 7: 0})
    yield partly_fails(f"{elect} --path-to-json-file {partitions}")


def features(run):
    yield changes_nothing("features disable --feature group.version --dry-run")
    yield changes("features disable --feature group.version")
    yield fails("features upgrade --feature group.version=9")
    yield changes("features upgrade --feature group.version=1")
    yield fails("features disable --feature group.version --release-version 4.0")
    yield fails("features upgrade --feature transaction.version=1")
    yield changes("features downgrade --feature transaction.version=1")
    yield changes("features upgrade --feature transaction.version=2")


def membership(run):
    """Needs a cluster of its own."""
    wait_until("all nodes vote", lambda: len(run.state.voters()) == 3)
    node = run.cluster.nodes[3]
    directory = base64.urlsafe_b64encode(uuid.UUID(str(run.state.voters()[3])).bytes).decode()
    voter = f"--controller-id 3 --controller-directory-id={directory.rstrip('=')}"
    add = f"metadata-quorum --command-config {node.directory}/server.properties add-controller"
    yield changes_nothing(f"metadata-quorum remove-controller {voter} --dry-run")
    yield changes(f"metadata-quorum remove-controller {voter}")
    yield changes_nothing(f"{add} --dry-run")
    yield changes(add)
    yield changes(f"metadata-quorum remove-controller {voter}")
    node.stop()
    yield changes("cluster unregister --id 3")
    yield fails("cluster unregister --id 9")
