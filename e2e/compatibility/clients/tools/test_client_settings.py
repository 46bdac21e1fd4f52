"""The tools that manage client quotas and subscriptions to client metrics."""


def test_client_quota_is_set_described_and_deleted(tools, name):
    configs = f"configs --entity-type clients --entity-name {name}"
    completed = rf"^Completed updating config for client {name}\.$"
    tools.succeeds(f"{configs} --alter --add-config producer_byte_rate=1048576", completed)
    quota = rf"^Quota configs for client-id '{name}' are producer_byte_rate=1048576\.0$"
    tools.succeeds(f"{configs} --describe", quota)
    tools.succeeds(f"{configs} --alter --delete-config producer_byte_rate", completed)


def test_quota_for_the_default_client_of_a_user_is_set_and_described(tools, name):
    tools.succeeds(
        f"configs --alter --user {name} --client-defaults --add-config consumer_byte_rate=2048",
        rf"^Completed updating config for user {name}\.$",
    )
    tools.succeeds(
        f"configs --describe --entity-type users --entity-name {name} --entity-type clients",
        f"^Quota configs for user-principal '{name}', the default client-id are "
        r"consumer_byte_rate=2048\.0$",
    )


def test_fractional_byte_rate_is_rejected(tools, name):
    alter = f"configs --alter --entity-type clients --entity-name {name}"
    tools.fails(f"{alter} --add-config producer_byte_rate=0.5", "cannot be a fractional value")


def test_quota_for_an_ip_address_is_set(tools):
    alter = "configs --alter --entity-type ips --entity-name 127.0.9.9"
    completed = r"^Completed updating config for ip 127\.0\.9\.9\.$"
    tools.succeeds(f"{alter} --add-config connection_creation_rate=10", completed)


def test_metrics_subscription_is_created_described_listed_and_deleted(tools, name):
    metrics = f"client-metrics --name {name}"
    options = f"--metrics org.apache.kafka.producer. --interval 30000 --match client_id={name}.*"
    tools.succeeds(f"{metrics} --alter {options}", rf"^Altered client metrics config for {name}\.$")
    tools.succeeds(
        f"{metrics} --describe",
        f"^Client metrics configs for {name} are:",
        "^  interval.ms=30000$",
        rf"^  match=client_id={name}\.\*$",
    )
    tools.succeeds("client-metrics --list", f"^{name}$")
    tools.succeeds(f"{metrics} --delete", rf"^Deleted client metrics config for {name}\.$")


def test_metrics_interval_below_the_minimum_is_rejected(tools, name):
    line = f"client-metrics --alter --name {name} --interval 7"
    tools.fails(line, "Invalid value 7 for interval.ms")
