"""Unit tests of the alert rules, which `promtool test rules` runs.

An input maps series to values in promtool's notation, with one sample per minute: `1x5` is six
samples of 1, `0+2x5` counts from 0 to 10, and `stale` ends a series. A number is a constant.
"""

import pytest

from .definitions import JOB, NAMESPACE

MINUTES = 50
DAY_S = 86_400
GIB = 2**30


def target_labels(broker):
    return {"namespace": NAMESPACE, "job": JOB, "instance": f"10.0.0.{broker}:9644"}


def series(name, broker=0, **labels):
    labels = target_labels(broker) | labels
    pairs = ",".join(f'{label}="{value}"' for label, value in labels.items())
    return f"{name if name == 'up' else 'millrace_' + name}{{{pairs}}}"


def rising(per_minute, start=0):
    return f"{start}{per_minute:+}x{MINUTES}"


def briefly(value, minutes, otherwise=0):
    return f"{otherwise}x4 {value}x{minutes - 1} {otherwise}x{MINUTES}"


def single(name, firing, *quiet, **labels):
    """Returns the inputs of an alert that reads a single series."""
    return [{series(name, **labels): values} for values in (firing, *quiet)]


def voters(up, down):
    return {
        series("metadata_voters", broker, state=state): count
        for broker in (0, 1)
        for state, count in (("up", up), ("down", down))
    }


def free_space(values, stored, in_log=GIB):
    return {
        series("directory_free_bytes"): values,
        series("column_family_size_bytes"): stored,
        series("log_size_bytes"): in_log,
    }


def paused_replicas(count, has_free_space):
    return {
        series("directory_paused_replicas"): count,
        series("directory_has_free_space"): has_free_space,
    }


def syncs(fast, slow):
    buckets = {"0.05": fast, "0.5": fast + slow, "+Inf": fast + slow}
    name = "log_sync_duration_seconds_bucket"
    return {series(name, le=bound): rising(count) for bound, count in buckets.items()}


def erasure(age_s, delay_s):
    return {
        series("erasure_pending_age_seconds", directory="/a"): age_s,
        series("erasure_pending_age_seconds", directory="/b"): 0,
        series("erasure_delay_seconds"): delay_s,
    }


def remote_errors(operation, **by_reason):
    return {
        series("remote_errors_total", operation=operation, reason=reason): values
        for reason, values in by_reason.items()
    }


def lag(*by_broker):
    return {
        series("group_lag_records", broker, group="billing", topic="orders"): values
        for broker, values in enumerate(by_broker)
    }


def of_group(name, values, broker=0):
    return {series(name, broker, group="billing", topic="orders"): values}


def rebalances(*by_broker):
    return {
        series("group_rebalances_total", broker, group="billing"): values
        for broker, values in enumerate(by_broker)
    }


def table_age(age_s, interval_s):
    return {
        series("connect_topic_uncommitted_age_seconds", topic="orders"): age_s,
        series("connect_topic_commit_interval_seconds", topic="orders"): interval_s,
    }


def connect_task(failed, retrying):
    return {series("connect_task_failed"): failed, series("connect_task_retrying"): retrying}


def pool(name, used):
    return {series("pool_used", pool=name): used, series("pool_capacity", pool=name): 100}


def holder(user, held, allowance):
    labels = {"pool": "connections", "principal": f"User:{user}"}
    return {series("pool_held", **labels): held, series("pool_allowance", **labels): allowance}


UP, READY, BUILD = series("up"), series("ready"), series("build_info")
DOWN = series("brokers", 1, state="down")
ELECTIONS = series("leader_elections_total")
MOVES, REASSIGNMENTS = series("balancer_moves_total", 1), series("reassignments", 1)
IMBALANCED = series("preferred_replica_imbalance_partitions")
BLOCKED = [series("balancer_blocked_replicas", broker) for broker in (0, 1)]
DROPPED, PEER_UP = series("peer_dropped_messages_total"), series("peer_up")
HIDDEN = series("last_stable_offset_lag_records")
OLDEST = series("oldest_transaction_age_seconds", 1)
CONTROLLERS = [series("metadata_leader", broker) for broker in (0, 1)]
OPERATORS = [series("operator_leader", replica) for replica in (0, 1)]
ENDS = "1x5 stale"

# For each alert, an input that makes it fire, followed by inputs that must not.
CASES = {
    "ClusterUnavailable": [
        {BUILD: ENDS, READY: ENDS, UP: ENDS},
        {BUILD: ENDS, READY: ENDS, UP: "1x5 0x50", series("ready", 1): 1},
        {series("up", job="another-application"): 0},
    ],
    "BrokerDown": single("brokers", 1, 0, briefly(1, 2), state="down"),
    "BrokerNotReady": single("ready", 0, 1, briefly(0, 10, otherwise=1)),
    "ScrapeFailing": [{UP: 0, DOWN: 0}, {UP: 1, DOWN: 0}, {UP: 0, DOWN: 1}, {UP: 0}],
    "NoActiveController": [
        {CONTROLLERS[0]: 0, CONTROLLERS[1]: 0, series("metadata_leader", job="other"): 1},
        {CONTROLLERS[0]: "1x9 0x50", CONTROLLERS[1]: "0x10 1x50"},
    ],
    "MetadataMajorityAtRisk": [voters(2, 1), voters(3, 0), voters(4, 1), voters(1, 0)],
    "PartitionsOffline": single("offline_partitions", 1, 0, briefly(9, 1)),
    "UnderMinIsr": single("under_min_isr_partitions", 1, 0, briefly(9, 1)),
    "UnderReplicated": single("under_replicated_partitions", 1, 0, briefly(9, 8)),
    "CatchUpStalled": single("catch_ups_stalled", 1, 0, briefly(1, 8), reason="throttled"),
    "FrequentElections": [
        {ELECTIONS: rising(20), DOWN: 0, MOVES: rising(1)},
        {ELECTIONS: rising(20), DOWN: 0, MOVES: rising(10)},
        {ELECTIONS: rising(20), DOWN: 1},
        {ELECTIONS: "0x5 5000x50", DOWN: 0},
    ],
    "UncleanElection": single("unclean_leader_elections_total", "0x44 1x5", 1),
    "LeaderImbalance": [
        {IMBALANCED: 1, REASSIGNMENTS: 0},
        {IMBALANCED: 1, REASSIGNMENTS: 8},
        {IMBALANCED: 0},
        {IMBALANCED: briefly(9, 20)},
    ],
    "BalancerBlocked": [
        # The active controller changes after 45 minutes.
        {BLOCKED[0]: "9x44 0x50", BLOCKED[1]: "0x44 9x50"},
        {BLOCKED[0]: 0},
        {BLOCKED[0]: briefly(9, 10)},
    ],
    "PeerMessagesDropped": [
        {DROPPED: rising(1), PEER_UP: 1},
        {DROPPED: rising(1), PEER_UP: 0},
        # The other broker returns after 20 minutes.
        {DROPPED: "0+9x20 180x30", PEER_UP: "0x20 1x30"},
    ],
    "LogDirectoryOffline": single("directory_online", 0, 1),
    "DiskFull": single("directory_has_free_space", 0, 1),
    "DiskFilling": [
        free_space(rising(-GIB // 4, start=50 * GIB), stored=30 * GIB, in_log=30 * GIB),
        free_space(rising(-GIB // 4, start=50 * GIB), stored=GIB),
        free_space(rising(-GIB // 64, start=50 * GIB), stored=100 * GIB),
    ],
    "BrokerSick": single("broker_symptom", 1, 0, briefly(1, 1), symptom="slow_syncs"),
    "SlowDisk": [syncs(fast=90, slow=10), syncs(fast=999, slow=1), syncs(fast=0, slow=0)],
    "ProducersSlowed": single("log_backlog_bytes", 40 << 20, 0, briefly(40 << 20, 3)),
    "WritesStalled": single("log_stall_duration_seconds_sum", rising(12), rising(1)),
    "ReplicasOffline": single("partitions", 1, 0, state="offline")
    + single("partitions", 1, state="leader"),
    "ReplicaRebuilt": single("replicas_rebuilt_total", "0x9 1x50", 1),
    "DamagedRecords": single("damaged_runs", 1, 0),
    "DamageFound": single("damaged_runs_found_total", "0x9 1x50", 1),
    "ReplicasPaused": [
        paused_replicas(1, has_free_space=1),
        paused_replicas(1, has_free_space=0),
        paused_replicas(0, has_free_space=1),
    ],
    "StrayReplicas": single("stray_replicas", 1, 0),
    "ErasureOverdue": [
        erasure(rising(60), delay_s=60),
        erasure(rising(60), delay_s=DAY_S),
        # The delay ran out while the broker was down.
        erasure(briefly(DAY_S, 3), delay_s=60),
    ],
    "RemoteStorageUnreachable": single("remote_storage_up", 0, 1, briefly(0, 3, otherwise=1)),
    "RemoteUploadDelayed": single("remote_upload_delay_seconds", rising(60), 45, "0+60x13 0x50"),
    "RestorePointOverdue": [
        {series("restore_point_age_seconds"): age, series("restore_point_max_age_seconds", 1): 1860}
        for age in (rising(60), 600, briefly(2000, 3))
    ],
    "RemoteObjectUnreadable": [
        remote_errors("download", missing="0x44 1x5"),
        remote_errors("download", missing=1, corrupt=1),
        remote_errors("download", denied=rising(9), unavailable=rising(9)),
        remote_errors("delete", missing=rising(9)),
    ],
    "MirrorLag": single("mirror_behind_seconds", rising(60), 5, "0+60x8 0x50"),
    "MirrorIncomplete": single("copier_errors_total", rising(12), 7, "0+9x5 45x50"),
    "MirrorStopped": single("mirror_partitions", 1, 0, state="stopped")
    + single("mirror_partitions", 1, state="following"),
    "ConnectTopicPaused": single("connect_topic_paused", 1, 0, briefly(1, 8), topic="orders"),
    "ConnectTableBehind": [
        table_age(rising(60), interval_s=300),
        table_age(330, interval_s=300),
        table_age(rising(60), interval_s=3600),
    ],
    "ConnectTaskDown": [
        connect_task(failed=0, retrying=1),
        connect_task(failed=0, retrying=0),
        connect_task(failed=briefly(1, 8), retrying=0),
        connect_task(failed=0, retrying=1) | {series("connect_topic_paused", topic="orders"): 1},
    ],
    "ConsumerLagGrowing": [
        lag(rising(25), rising(25)),
        lag(rising(10)),
        lag(50_000),
        lag(rising(-100, start=50_000)),
        # The leader moves from one broker to another.
        lag("50000x19 0x50", "0x19 50000x50"),
    ],
    "ConsumerLate": [
        of_group("group_lag_seconds", rising(60)) | lag(5),
        of_group("group_lag_seconds", 600),
        of_group("group_lag_seconds", "0+60x25 0x50"),
        # The group replays old records, or was abandoned.
        of_group("group_lag_seconds", rising(-600, start=40_000)),
        of_group("group_lag_seconds", rising(60, start=DAY_S)),
        # Another alert already names the group.
        of_group("group_lag_seconds", rising(60)) | lag(rising(500)),
        of_group("group_lag_seconds", rising(60))
        | of_group("share_group_lag_records", rising(500)),
        of_group("group_lag_seconds", rising(60)) | of_group("group_retention_used_ratio", 0.9),
    ],
    "UnreadRecordsExpiring": [
        of_group("group_retention_used_ratio", values) for values in (0.8, 0.7, briefly(1, 4))
    ],
    "GroupKeepsRebalancing": [
        # A consumer leaves and returns every six minutes.
        rebalances(" ".join(str(minute // 6 * 2) for minute in range(MINUTES + 1))),
        rebalances(500),
        # A rolling deployment takes 15 minutes.
        rebalances("0x4 0+20x15 300x50"),
        # The coordinator moves from one broker to another.
        rebalances("500x19 stale", "_x20 0x50"),
    ],
    "ConsumerLagUnknown": single(
        "group_lag_unknown_offsets", 1, 0, briefly(9, 3), group="billing", topic="orders"
    ),
    "ShareGroupLagGrowing": single(
        "share_group_lag_records", rising(50), rising(10), 50_000, group="billing", topic="orders"
    ),
    "ShareRecordsDeleted": single("share_deleted_records_total", "0x44 1x5", 1),
    "DeadLettersBlocked": single("share_blocked_dead_letters", 1, 0, briefly(9, 3)),
    "TransactionStuck": single("oldest_transaction_age_seconds", rising(60), "0+60x15 0x50"),
    "HangingTransaction": [
        {HIDDEN: rising(10, start=1), OLDEST: 0},
        {HIDDEN: 0, OLDEST: 0},
        {HIDDEN: "10 30 20 " * MINUTES, OLDEST: 1},
        {HIDDEN: rising(10, start=1), OLDEST: rising(60)},
    ],
    "AuthenticationFailures": single("logins_failed_total", rising(12), rising(1), "0x5 99x50"),
    "AuthorizationDenials": single("authorization_denials_total", rising(12), rising(1)),
    # The clock starts at the Unix epoch.
    "CertificateExpiring": single("certificate_expiry_timestamp_seconds", 6 * DAY_S, 8 * DAY_S),
    "CertificateExpiryImminent": single("certificate_expiry_timestamp_seconds", 60, 2 * DAY_S),
    "RevocationListNotLoaded": single("revocation_list_loaded", 0, 1, briefly(0, 3, otherwise=1)),
    "RevocationListOutdated": single(
        "revocation_list_next_update_timestamp_seconds", 60, DAY_S, briefly(60, 3, otherwise=DAY_S)
    ),
    "LimitReached": single("limit_refusals_total", "0x46 99x5", 99, limit="connections"),
    "PoolNearlyFull": [pool("logins", 75), pool("logins", 65), pool("fetch_sessions", 99)],
    "PrincipalNearItsAllowance": [
        holder("ANONYMOUS", 9, allowance=10),
        holder("a", 30, allowance=44),
    ],
    "ClusterStalled": single("operator_cluster_stalled", 1, 0, briefly(1, 20)),
    "EvictionsBlocked": single("operator_cluster_evictions_blocked", 1, 0, briefly(1, 40)),
    "NodeLossUnsafe": single("operator_cluster_node_loss_unsafe", 1, 0, briefly(1, 20)),
    "ZoneLossUnsafe": single("operator_cluster_zone_loss_unsafe", 1, 0, briefly(1, 20)),
    "OperatorDown": [
        {OPERATORS[0]: ENDS},
        {OPERATORS[0]: ENDS, OPERATORS[1]: "0x7 1x50"},
        {UP: 1},
    ],
    "NamespaceIgnored": single("operator_ignored_namespaces", 1, 0, briefly(1, 2)),
    "OperatorReconcileErrors": [
        *single("operator_reconciles_total", rising(1), "0x5 3x50", outcome="failed"),
        *single("operator_reconciles_total", rising(1), outcome="done"),
    ],
}


def promtool_test(name, inputs, expression, expected, minutes=MINUTES):
    return {
        "name": name,
        "interval": "1m",
        "input_series": [
            {"series": selector, "values": values if isinstance(values, str) else f"{values}x200"}
            for selector, values in inputs.items()
        ],
        "promql_expr_test": [
            {"expr": expression, "eval_time": f"{minutes}m", "exp_samples": expected}
        ],
    }


def fires(alert, inputs, minutes=MINUTES):
    """Returns a test that the alert is firing at the end, with the labels for routing."""
    expression = f'count by (namespace, job) (ALERTS{{alertname="{alert}",alertstate="firing"}})'
    expected = [{"labels": f'{{namespace="{NAMESPACE}",job="{JOB}"}}', "value": 1}]
    return promtool_test("fires", inputs, expression, expected, minutes)


def stays_quiet(alert, inputs):
    """Returns a test that the alert has not fired at any time."""
    expression = f'count_over_time(ALERTS{{alertname="{alert}",alertstate="firing"}}[1d])'
    return promtool_test(f"stays quiet with {inputs}", inputs, expression, [])


def test_every_alert_has_cases(rules):
    assert {rule["name"] for rule in rules} == {f"Millrace{name}" for name in CASES}


@pytest.mark.parametrize("name", CASES)
def test_alert_fires_only_on_its_condition(name, run_promtool):
    alert, (firing, *quiet) = f"Millrace{name}", CASES[name]
    assert quiet
    run_promtool(fires(alert, firing), *(stays_quiet(alert, inputs) for inputs in quiet))


def test_corrupt_remote_object_is_reported_like_a_missing_one(run_promtool):
    inputs = remote_errors("download", corrupt="0x44 1x5")
    run_promtool(fires("MillraceRemoteObjectUnreadable", inputs))


def test_mirror_partition_without_a_copier_is_reported(run_promtool):
    inputs = {series("mirror_partitions", state="pending"): 1}
    run_promtool(fires("MillraceMirrorIncomplete", inputs))


def test_unknown_lag_of_a_share_group_is_reported(run_promtool):
    inputs = {series("share_group_lag_unknown_partitions", group="billing", topic="orders"): 1}
    run_promtool(fires("MillraceConsumerLagUnknown", inputs))


def test_group_that_is_constantly_late_is_reported_across_a_move_of_its_coordinator(run_promtool):
    inputs = of_group("group_lag_seconds", "2000x44 stale")
    inputs |= of_group("group_lag_seconds", "_x45 2000x50", broker=1)
    run_promtool(fires("MillraceConsumerLate", inputs))


def test_group_that_has_lost_records_for_a_day_counts_as_abandoned(run_promtool):
    inputs = of_group("group_retention_used_ratio", "0.9x59 1.1x1600")
    run_promtool(
        fires("MillraceUnreadRecordsExpiring", inputs, minutes=24 * 60 + 50),
        promtool_test("resolves", inputs, "ALERTS", [], minutes=25 * 60 + 10),
    )


def test_cluster_with_failing_targets_stays_unavailable_after_an_hour(run_promtool):
    inputs = {BUILD: ENDS, READY: ENDS, UP: "1x5 0x200"}
    run_promtool(fires("MillraceClusterUnavailable", inputs, minutes=120))


def test_deleted_cluster_is_forgotten_after_an_hour(run_promtool):
    inputs = {BUILD: ENDS, READY: ENDS, UP: ENDS}
    run_promtool(promtool_test("resolves", inputs, "ALERTS", [], minutes=70))


@pytest.mark.parametrize(("labels", "broker"), [({"pod": "pod-0"}, "pod-0"), ({}, "10.0.0.0:9644")])
def test_description_names_the_pod_or_else_the_instance(labels, broker, run_promtool):
    alert = {
        "exp_labels": target_labels(0) | labels | {"severity": "warning"},
        "exp_annotations": {
            "summary": "A broker is running but does not serve clients.",
            "description": (
                f"Broker {broker} of {JOB} has been starting or stopping for 15 minutes."
            ),
            "runbook": "docs/operations/runbooks.md#millracebrokernotready",
        },
    }
    check = {"alertname": "MillraceBrokerNotReady", "eval_time": "20m", "exp_alerts": [alert]}
    test = fires("MillraceBrokerNotReady", {series("ready", **labels): 0})
    run_promtool(test | {"alert_rule_test": [check]})
