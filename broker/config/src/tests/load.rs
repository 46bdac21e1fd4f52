//! Loading the static configuration: precedence of sources, errors and warnings.

use super::{broker, try_load};
use expect_test::{Expect, expect};

#[track_caller]
fn check(file: &str, environment: &[(&str, &str)], overrides: &[&str], expected: Expect) {
    let shown = match try_load(file, environment, overrides) {
        Ok(loaded) => loaded
            .warnings
            .iter()
            .map(|warning| format!("{warning}\n"))
            .collect(),
        Err(errors) => format!("{errors}\n"),
    };
    expected.assert_eq(&shown);
}

#[test]
fn the_command_line_wins_over_the_environment_over_the_file() {
    let file = "node.id=1\nnum.partitions=2\ndefault.replication.factor=2\nmax.connections=2";
    let environment = [
        ("MILLRACE_NUM_PARTITIONS", "3"),
        ("MILLRACE_DEFAULT_REPLICATION_FACTOR", "3"),
        ("MILLRACE_MEMORY_BYTES", "100000000"),
        ("PATH", "/bin"),
    ];
    let overrides = ["num.partitions=4", "num.partitions = 5"];
    let config = try_load(file, &environment, &overrides)
        .expect("all of it is valid")
        .config;
    assert_eq!(config.num_partitions, 5);
    assert_eq!(config.default_replication_factor, 3);
    assert_eq!(config.max_connections, 2);
    assert_eq!(config.memory_bytes, 100_000_000);
    assert!(config.delete_topic_enable);
}

#[test]
fn all_errors_are_reported_together() {
    check(
        "num.partitions=abc\n\nnum.partition=1\ndelegation.token.master.key=hush\nport=9092\ndelete.topic.enable=yes\ngroup.min.session.timeout.ms=9000000\nlog.retention.hours=0\nlistener.name.internal.ssl.key.password=x",
        &[
            ("MILLRACE_MAX_CONECTIONS", "1"),
            ("MILLRACE_MAX_CONNECTIONS", "-1"),
        ],
        &["compression.type=rar", "nonsense"],
        expect![[r#"
            server.properties:1: num.partitions=abc: expected a number of type INT; use an integer in [1,...], such as 1
            server.properties:3: num.partition: unknown setting; did you mean num.partitions?
            server.properties:4: delegation.token.master.key=[hidden]: use delegation.token.secret.key instead
            server.properties:5: port=9092: use listeners=PLAINTEXT://host:port, and advertised.listeners for the address that clients connect to
            server.properties:6: delete.topic.enable=yes: expected a boolean; use true or false, such as true
            environment variable MILLRACE_MAX_CONECTIONS: unknown setting; did you mean MILLRACE_MAX_CONNECTIONS?
            environment variable MILLRACE_MAX_CONNECTIONS: max.connections=-1: the minimum is 0; use an integer in [0,...], such as 2147483647
            --override: compression.type=rar: expected one of uncompressed, zstd, lz4, snappy, gzip, producer; use a string, such as producer
            --override: nonsense: expected name=value
            node.id: missing; give each broker a unique ID, such as node.id=1
            server.properties:7: group.min.session.timeout.ms=9000000: group.min.session.timeout.ms (9000000) must not exceed group.max.session.timeout.ms (1800000)
            server.properties:8: log.retention.hours=0: 0 would retain no records; use 1 or more, or -1 for unlimited retention
        "#]],
    );
}

#[test]
fn ignored_setting_produces_a_warning() {
    check(
        "node.id=1\nnum.network.threads=3\nlog.flush.interval.messages=1\nssl.client.auth=none\nsasl.jaas.config=",
        &[],
        &["remote.log.storage.system.enable=false"],
        expect![[r#"
            server.properties:3: log.flush.interval.messages has no effect: every record is synced to disk before it is acknowledged
            server.properties:2: num.network.threads has no effect: thread counts are derived from the number of cores
            server.properties:4: ssl.client.auth has no effect: no listener has a security protocol that uses it
        "#]],
    );
}

#[test]
fn only_builtin_replica_selectors_are_accepted() {
    let known = ["LeaderSelector", "RackAwareReplicaSelector"];
    for class in known.map(|name| format!("org.apache.kafka.common.replica.{name}")) {
        let set = format!("replica.selector.class={class}");
        let loaded = try_load("node.id=1", &[], &[&set]).expect("it is valid");
        assert_eq!(loaded.config.replica_selector_class, Some(class));
        assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    }
    let loaded = try_load("node.id=1", &[], &[]).expect("it is valid");
    assert_eq!(loaded.config.replica_selector_class, None);
    check(
        "node.id=1",
        &[],
        &["replica.selector.class=org.example.Nearest"],
        expect![[r#"
            --override: replica.selector.class=org.example.Nearest: expected one of org.apache.kafka.common.replica.LeaderSelector, org.apache.kafka.common.replica.RackAwareReplicaSelector; use a string
        "#]],
    );
}

#[test]
fn node_id_is_required() {
    check(
        "",
        &[],
        &[],
        expect![[r#"
            node.id: missing; give each broker a unique ID, such as node.id=1
        "#]],
    );
    check(
        "broker.id=-1",
        &[],
        &[],
        expect![[r#"
            server.properties:1: broker.id=-1: broker IDs are not generated automatically; set an ID of 0 or greater
        "#]],
    );
    check(
        "broker.id=1\nnode.id=2",
        &[],
        &[],
        expect![[r#"
            server.properties:1: broker.id=1: conflicts with node.id=2; remove broker.id
        "#]],
    );
    check(
        "node.id=x",
        &[],
        &[],
        expect![[r#"
            server.properties:1: node.id=x: expected a number of type INT; use an integer in [0,...]
        "#]],
    );
    let config = try_load("broker.id=7", &[], &[])
        .expect("broker.id is accepted")
        .config;
    assert_eq!(config.node_id, 7);
    assert_eq!(config.get("node.id"), Some("7".to_owned()));
}

#[test]
fn listeners_are_read() {
    let config = broker(&[
        "listeners=internal://[::1]:19092, EXTERNAL://:9092,CONTROLLER://:0",
        "advertised.listeners=EXTERNAL://example.org:443,INTERNAL://[::1]:19092",
        "listener.security.protocol.map=INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name=internal",
        "controller.listener.names=CONTROLLER",
        "max.connections.per.ip.overrides=127.0.0.1:5,::1:6",
        "log.dirs=/a, /b",
    ]);
    let shown = |listeners: &[crate::Listener]| -> Vec<String> {
        listeners.iter().map(ToString::to_string).collect()
    };
    assert_eq!(
        shown(&config.listeners),
        ["INTERNAL://[::1]:19092", "EXTERNAL://:9092"]
    );
    assert_eq!(shown(&config.peer_listeners), ["CONTROLLER://:0"]);
    assert_eq!(
        shown(&config.advertised_listeners),
        ["EXTERNAL://example.org:443", "INTERNAL://[::1]:19092"]
    );
    assert_eq!(config.inter_broker_listener, "INTERNAL");
    assert_eq!(config.max_connections_by_address.get("::1"), Some(&6));
    assert_eq!(
        config.log_dirs,
        [std::path::Path::new("/a"), std::path::Path::new("/b")]
    );
}

#[test]
fn default_listener_matches_kafka() {
    let config = broker(&[]);
    assert_eq!(config.listeners[0].to_string(), "PLAINTEXT://:9092");
    assert_eq!(config.advertised_listeners, config.listeners);
    assert_eq!(config.inter_broker_listener, "PLAINTEXT");
}

#[test]
fn invalid_listeners_are_rejected() {
    let rejected = |overrides: &[&str], expected: Expect| {
        let mut all = vec!["node.id=1"];
        all.extend(overrides);
        check("", &[], &all, expected);
    };
    rejected(
        &["listeners=localhost:9092"],
        expect![[r#"
            --override: listeners=localhost:9092: invalid listener "localhost:9092"; expected NAME://host:port, such as PLAINTEXT://localhost:9092
        "#]],
    );
    rejected(
        &["listeners=PLAINTEXT://:99999"],
        expect![[r#"
            --override: listeners=PLAINTEXT://:99999: invalid port "99999"; expected 0 to 65535
        "#]],
    );
    rejected(
        &["listeners=OTHER://:9092"],
        expect![[r#"
        --override: listeners=OTHER://:9092: listener OTHER has no protocol; add OTHER:PLAINTEXT to listener.security.protocol.map
    "#]],
    );
    rejected(
        &["listeners="],
        expect![[r#"
            --override: listeners=: no client listener is defined; add one, such as PLAINTEXT://localhost:9092
        "#]],
    );
    rejected(
        &[
            "listeners=CONTROLLER://:9093",
            "controller.listener.names=CONTROLLER",
        ],
        expect![[r#"
            --override: listeners=CONTROLLER://:9093: no client listener is defined; add one, such as PLAINTEXT://localhost:9092
        "#]],
    );
    rejected(
        &["listeners=PLAINTEXT://:9092,PLAINTEXT://:9093"],
        expect![[r#"
            --override: listeners=PLAINTEXT://:9092,PLAINTEXT://:9093: listener PLAINTEXT is listed twice
        "#]],
    );
    rejected(
        &[
            "listeners=A://:9092,B://:9092",
            "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT",
        ],
        expect![[r#"
            --override: listeners=A://:9092,B://:9092: A and B both use port 9092; give each listener its own port
        "#]],
    );
    rejected(
        &["advertised.listeners=PLAINTEXT://0.0.0.0:9092"],
        expect![[r#"
            --override: advertised.listeners=PLAINTEXT://0.0.0.0:9092: clients cannot connect to 0.0.0.0; use this machine's hostname or address
        "#]],
    );
    rejected(
        &["listener.security.protocol.map=PLAINTEXT"],
        expect![[r#"
            --override: listener.security.protocol.map=PLAINTEXT: invalid entry "PLAINTEXT"; expected NAME:PROTOCOL, such as CONTROLLER:PLAINTEXT
        "#]],
    );
    rejected(
        &["listener.security.protocol.map=PLAINTEXT:TLS"],
        expect![[r#"
            --override: listener.security.protocol.map=PLAINTEXT:TLS: unknown protocol "TLS"; expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL
        "#]],
    );
    rejected(
        &["inter.broker.listener.name=X"],
        expect![[r#"
            --override: inter.broker.listener.name=X: unknown listener; expected one of PLAINTEXT
        "#]],
    );
    rejected(
        &["process.roles=controller"],
        expect![[r#"
            listeners=PLAINTEXT://:9092: a dedicated controller serves no clients; list only the listeners in controller.listener.names, such as CONTROLLER://:9093
        "#]],
    );
    rejected(
        &["log.dirs="],
        expect![[r#"
            --override: log.dirs=: at least one directory is required
        "#]],
    );
    rejected(
        &["log.dirs=/a,,/b"],
        expect![[r#"
            --override: log.dirs=/a,,/b: list items must not be empty; use a comma-separated list
        "#]],
    );
}

#[test]
fn conflicting_settings_are_rejected() {
    check(
        "node.id=1\ngroup.consumer.session.timeout.ms=70000\nqueued.max.request.bytes=5\nmillrace.log.limit.bytes=134217728\nlog.cleaner.min.compaction.lag.ms=5\nlog.cleaner.max.compaction.lag.ms=4\nmillrace.log.budget.bytes=1073741824",
        &[],
        &[],
        expect![[r#"
            server.properties:2: group.consumer.session.timeout.ms=70000: group.consumer.session.timeout.ms (70000) must not exceed group.consumer.max.session.timeout.ms (60000)
            server.properties:5: log.cleaner.min.compaction.lag.ms=5: log.cleaner.min.compaction.lag.ms (5) must not exceed log.cleaner.max.compaction.lag.ms (4)
            server.properties:7: millrace.log.budget.bytes=1073741824: millrace.log.budget.bytes (1073741824) must not exceed millrace.log.limit.bytes (134217728)
            server.properties:3: queued.max.request.bytes=5: must be large enough for one request of 104857600 bytes (socket.request.max.bytes)
        "#]],
    );
}

#[test]
fn http_listener_is_host_port_or_empty() {
    let config = try_load("node.id=1", &[], &[])
        .expect("an id is enough")
        .config;
    let shown = |address: &Option<crate::HostPort>| address.as_ref().map(ToString::to_string);
    assert_eq!(shown(&config.metrics_listener).as_deref(), Some(":9644"));
    assert_eq!(
        shown(&config.control_listener).as_deref(),
        Some("127.0.0.1:9645")
    );
    let overrides = [
        "millrace.metrics.listener=[::1]:0",
        "millrace.control.listener=",
    ];
    let config = try_load("node.id=1", &[], &overrides)
        .expect("both values are valid")
        .config;
    assert_eq!(shown(&config.metrics_listener).as_deref(), Some("[::1]:0"));
    assert_eq!(config.control_listener, None);
    check(
        "node.id=1",
        &[],
        &[
            "millrace.metrics.listener=9644",
            "millrace.control.listener=localhost:http",
        ],
        expect![[r#"
            --override: millrace.metrics.listener=9644: invalid address "9644"; expected host:port, such as 127.0.0.1:9644, or :9644 for all interfaces
            --override: millrace.control.listener=localhost:http: invalid port "http"; expected 0 to 65535
        "#]],
    );
}
