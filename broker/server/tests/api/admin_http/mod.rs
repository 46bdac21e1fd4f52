//! Tests of the broker's HTTP admin endpoints (metrics, health probes and runtime control), over
//! real sockets.

pub mod harness;
mod liveness;

use expect_test::expect;
use harness::{Client, captured_log, config, get, put, series, start, wait_until};
use millrace_common::metrics::{Metrics, table};
use millrace_server::admin::{Admin, AdminPorts};
use millrace_server::server::Server;
use std::fmt::Write as _;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

/// Summarizes a metrics page as the name, type and labels of each metric. Also checks that every
/// sample has the declared labels.
fn outline(page: &str) -> String {
    let mut outline = String::new();
    for line in page.lines() {
        let Some(declared) = line.strip_prefix("# TYPE ") else {
            continue;
        };
        let (name, _) = declared.split_once(' ').expect("a type follows the name");
        let metric = table::ALL
            .iter()
            .find(|metric| metric.name == name)
            .unwrap_or_else(|| panic!("{name} is not in the table"));
        let labels = metric.labels.join(", ");
        writeln!(outline, "{declared} [{labels}]").expect("write to String");
        let samples: Vec<&str> = page
            .lines()
            .filter(|line| is_sample_of(line, name))
            .collect();
        for line in samples {
            for label in metric.labels {
                assert!(
                    line.contains(&format!("{label}=\"")),
                    "{line} lacks {label}"
                );
            }
        }
    }
    outline
}

/// Returns whether a line is a sample of the metric, with or without a suffix.
fn is_sample_of(line: &str, name: &str) -> bool {
    let sample = line.split(['{', ' ']).next().unwrap_or_default();
    let suffix = sample.strip_prefix(name);
    suffix.is_some_and(|suffix| ["", "_total", "_bucket", "_sum", "_count"].contains(&suffix))
}

#[tokio::test(flavor = "multi_thread")]
async fn metric_names_types_and_labels_are_stable() {
    let (server, _directory) = start(&[]).await;
    let mut client = Client::connect(&server).await;
    client.create_topic("t").await;
    client.produce("t", 1).await;
    let (status, page) = get(server.admin.metrics_address, "/metrics").await;
    assert_eq!(status, 200, "{page}");
    assert!(page.ends_with("# EOF\n"), "{page}");
    expect![[r#"
        millrace_build_info gauge [version]
        millrace_ready gauge []
        millrace_requests counter [api]
        millrace_request_errors counter [api, error]
        millrace_request_duration_seconds histogram [api]
        millrace_requests_in_flight gauge []
        millrace_request_bytes counter [api]
        millrace_response_bytes counter [api]
        millrace_connections gauge []
        millrace_connections_accepted counter [listener]
        millrace_connections_rejected counter [listener]
        millrace_connections_aborted counter [listener]
        millrace_connections_delayed counter [listener]
        millrace_connections_authenticating gauge []
        millrace_connections_expired counter [listener]
        millrace_connections_revoked counter [listener]
        millrace_logins counter [listener]
        millrace_logins_failed counter [listener]
        millrace_authorization_denials counter [listener]
        millrace_connections_muted gauge []
        millrace_throttle_duration_seconds histogram [quota]
        millrace_revocation_list_loaded gauge [listener]
        millrace_revocation_list_next_update_timestamp_seconds gauge [listener]
        millrace_acls gauge []
        millrace_certificate_expiry_timestamp_seconds gauge [listener]
        millrace_memory_used_bytes gauge [holder]
        millrace_memory_limit_bytes gauge [holder]
        millrace_fetch_sessions gauge []
        millrace_pool_held gauge [pool, principal]
        millrace_pool_allowance gauge [pool, principal]
        millrace_pool_used gauge [pool]
        millrace_pool_capacity gauge [pool]
        millrace_limit_refusals counter [limit]
        millrace_producer_states gauge []
        millrace_producer_states_evicted counter []
        millrace_work_jobs gauge [pool, principal]
        millrace_work_queued_jobs gauge [pool]
        millrace_work_seconds counter [pool]
        millrace_topics gauge []
        millrace_deleted_topics gauge []
        millrace_deleted_topic_bytes gauge []
        millrace_partitions gauge [state]
        millrace_topic_partitions gauge [topic]
        millrace_topic_produced_bytes counter [topic]
        millrace_topic_produced_batches counter [topic]
        millrace_topic_produced_records counter [topic]
        millrace_topic_fetched_bytes counter [topic]
        millrace_groups gauge [state]
        millrace_group_members gauge []
        millrace_group_lag_records gauge [group, topic]
        millrace_group_lag_unknown_offsets gauge [group, topic]
        millrace_group_rebalances counter [group]
        millrace_group_lag_seconds gauge [group, topic]
        millrace_group_lag_seconds_unknown_partitions gauge [group, topic]
        millrace_group_retention_used_ratio gauge [group, topic]
        millrace_streams_groups gauge [state]
        millrace_streams_group_members gauge []
        millrace_share_groups gauge [state]
        millrace_share_group_members gauge []
        millrace_share_group_lag_records gauge [group, topic]
        millrace_share_group_lag_unknown_partitions gauge [group, topic]
        millrace_share_sessions gauge []
        millrace_share_records counter [event]
        millrace_share_locked_records gauge []
        millrace_share_key_blocked_records gauge []
        millrace_share_deleted_records counter []
        millrace_share_blocked_dead_letters gauge []
        millrace_mirror_partitions gauge [state]
        millrace_mirror_lag_offsets gauge []
        millrace_mirror_behind_seconds gauge []
        millrace_mirror_lost_offsets gauge []
        millrace_transactions gauge [state]
        millrace_oldest_transaction_age_seconds gauge []
        millrace_last_stable_offset_lag_records gauge []
        millrace_client_instances gauge []
        millrace_client_gauge gauge [metric, client_id, client_instance_id, attributes]
        millrace_client_counter counter [metric, client_id, client_instance_id, attributes]
        millrace_client_values_dropped counter []
        millrace_directory_online gauge [directory]
        millrace_directory_free_bytes gauge [directory]
        millrace_directory_reserve_bytes gauge [directory]
        millrace_directory_has_free_space gauge [directory]
        millrace_directory_oldest_write_seconds gauge [directory]
        millrace_directory_oldest_read_seconds gauge [directory]
        millrace_directory_paused_replicas gauge [directory]
        millrace_scrub_bytes counter [directory]
        millrace_scrub_progress_ratio gauge [directory]
        millrace_scrub_age_seconds gauge [directory]
        millrace_damaged_runs gauge [directory]
        millrace_damaged_runs_found counter [directory]
        millrace_damaged_runs_repaired counter [directory]
        millrace_log_size_bytes gauge [directory]
        millrace_log_budget_bytes gauge [directory]
        millrace_log_replay_budget_bytes gauge [directory]
        millrace_log_backlog_bytes gauge [directory]
        millrace_written_twice_ratio gauge [directory]
        millrace_column_family_size_bytes gauge [directory]
        millrace_trash_size_bytes gauge [directory]
        millrace_log_written_bytes counter [directory]
        millrace_log_sync_duration_seconds histogram [directory]
        millrace_log_stall_duration_seconds histogram [directory]
        millrace_log_relocated_bytes counter [directory]
        millrace_indexed_bytes counter [directory]
        millrace_copied_out_bytes counter [directory]
        millrace_sealed_bytes counter [directory]
        millrace_sealed_runs counter [directory]
        millrace_open_runs gauge [directory]
        millrace_closed_runs gauge [directory]
        millrace_column_family_written_bytes counter [directory]
        millrace_expired_bytes counter [directory]
        millrace_erasure_delay_seconds gauge []
        millrace_erasure_pending_age_seconds gauge [directory]
        millrace_erasure_exempt_replicas gauge [directory]
        millrace_erasure_exempt_salvage_files gauge [directory]
        millrace_replica_moves gauge [directory]
        millrace_replica_moved_bytes counter []
        millrace_catch_ups gauge []
        millrace_catch_ups_stalled gauge [reason]
        millrace_catch_up_backpressure_events counter []
        millrace_catch_up_sent_bytes counter []
        millrace_catch_up_received_bytes counter []
        millrace_replicas_rebuilt counter []
        millrace_invariant_violations gauge []
        millrace_stray_replicas gauge []
        millrace_raft_queued_events gauge [directory]
        millrace_raft_rejected_events counter [directory]
        millrace_raft_awake_groups gauge [directory]
        millrace_raft_waiting_elections gauge [directory]
        millrace_raft_started_elections counter [directory]
        millrace_raft_step_downs counter [directory]
        millrace_brokers gauge [state]
        millrace_under_replicated_partitions gauge []
        millrace_under_min_isr_partitions gauge []
        millrace_offline_partitions gauge []
        millrace_broker_symptom gauge [symptom]
        millrace_broker_demoted gauge [by]
        millrace_self_demotions counter []
        millrace_stale_connections_closed counter []
        millrace_clock_offset_seconds gauge []
        millrace_preferred_replica_imbalance_partitions gauge []
        millrace_leader_skew_ratio gauge []
        millrace_leader_elections counter []
        millrace_unclean_leader_elections counter []
        millrace_reassignments gauge []
        millrace_balancer_moves counter []
        millrace_balancer_queued_moves gauge []
        millrace_balancer_blocked_reassignments gauge []
        millrace_balancer_blocked_replicas gauge []
        millrace_metadata_leader gauge []
        millrace_metadata_term gauge []
        millrace_metadata_committed_index gauge []
        millrace_metadata_applied_index gauge []
        millrace_metadata_image_bytes gauge []
        millrace_metadata_voters gauge [state]
        millrace_bootstrap_servers gauge [state]
        millrace_peer_up gauge [broker]
        millrace_peer_sent_bytes counter [broker]
        millrace_peer_sent_frames counter [broker]
        millrace_peer_received_bytes counter [broker]
        millrace_peer_received_frames counter [broker]
        millrace_peer_queued_bytes gauge [broker, lane]
        millrace_peer_dropped_messages counter [broker]
        millrace_peer_round_trip_seconds gauge [broker]
        millrace_rack_sent_bytes counter [traffic, destination]
        millrace_remote_storage_up gauge []
        millrace_remote_uploaded_bytes counter []
        millrace_remote_uploaded_objects counter []
        millrace_remote_downloaded_bytes counter []
        millrace_remote_unread_blocks counter []
        millrace_remote_deleted_objects counter []
        millrace_remote_errors counter [operation, reason]
        millrace_remote_upload_lag_bytes gauge []
        millrace_remote_upload_delay_seconds gauge []
        millrace_remote_stored_bytes gauge []
        millrace_remote_restoring_partitions gauge []
        millrace_remote_diverged_offsets gauge []
        millrace_restore_point_age_seconds gauge []
        millrace_restore_point_max_age_seconds gauge []
        millrace_restore_point_commit_pause_seconds gauge []
        millrace_restore_points_abandoned counter []
        process_start_time_seconds gauge []
        process_cpu_seconds counter []
        process_resident_memory_bytes gauge []
        process_open_fds gauge []
        process_max_fds gauge []
    "#]]
    .assert_eq(&outline(&page));
    let declared = page
        .lines()
        .filter(|line| line.starts_with("# TYPE "))
        .count();
    assert_eq!(declared, table::ALL.len(), "each metric is declared once");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn produce_and_fetch_update_counters() {
    let (server, _directory) = start(&[]).await;
    let mut client = Client::connect(&server).await;
    client.create_topic("t").await;
    let metrics = server.admin.metrics_address;
    let before = get(metrics, "/metrics").await.1;
    let produced = client.produce("t", 3).await;
    client.produce("t", 2).await;
    let fetched = client.fetch("t", Duration::ZERO).await;
    let rejected = client.produce_to("t", 7, 1).await;
    assert_eq!(rejected, 3, "UNKNOWN_TOPIC_OR_PARTITION");
    let after = get(metrics, "/metrics").await.1;
    let delta =
        |name: &str| series(&after, name).unwrap_or(0.0) - series(&before, name).unwrap_or(0.0);
    assert_eq!(delta(r#"millrace_requests_total{api="Produce"}"#), 3.0);
    assert_eq!(delta(r#"millrace_requests_total{api="Fetch"}"#), 1.0);
    assert_eq!(delta(r#"millrace_requests_total{api="ListOffsets"}"#), 0.0);
    assert_eq!(
        delta(r#"millrace_request_duration_seconds_count{api="Produce"}"#),
        3.0
    );
    let error =
        r#"millrace_request_errors_total{api="Produce",error="UNKNOWN_TOPIC_OR_PARTITION"}"#;
    assert_eq!(delta(error), 1.0);
    assert_eq!(
        delta(r#"millrace_topic_produced_batches_total{topic="t"}"#),
        2.0
    );
    assert_eq!(
        delta(r#"millrace_topic_produced_records_total{topic="t"}"#),
        5.0
    );
    assert!(delta(r#"millrace_topic_produced_bytes_total{topic="t"}"#) > produced as f64);
    assert_eq!(
        delta(r#"millrace_topic_fetched_bytes_total{topic="t"}"#),
        fetched as f64
    );
    assert!(fetched > produced, "both batches were fetched");
    let directory = server.broker.static_config.log_dirs[0]
        .display()
        .to_string();
    let directory_delta = |name: &str| delta(&format!("{name}{{directory=\"{directory}\"}}"));
    assert!(directory_delta("millrace_log_written_bytes_total") > fetched as f64);
    assert!(directory_delta("millrace_log_sync_duration_seconds_count") >= 1.0);
    let current = |name: &str| series(&after, name);
    assert_eq!(current("millrace_ready"), Some(1.0));
    assert_eq!(current("millrace_connections"), Some(1.0));
    assert_eq!(
        current(r#"millrace_connections_accepted_total{listener="PLAINTEXT"}"#),
        Some(1.0)
    );
    assert_eq!(current("millrace_topics"), Some(1.0));
    assert_eq!(current(r#"millrace_partitions{state="leader"}"#), Some(1.0));
    assert_eq!(
        current(r#"millrace_partitions{state="offline"}"#),
        Some(0.0)
    );
    assert_eq!(
        current(&format!(
            "millrace_directory_online{{directory=\"{directory}\"}}"
        )),
        Some(1.0)
    );
    assert_eq!(current("millrace_requests_in_flight"), Some(0.0));
    drop(client);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fetch_responses_are_counted_by_the_rack_of_the_consumer() {
    let (server, _directory) = start(&["broker.rack=a"]).await;
    let mut client = Client::connect(&server).await;
    client.create_topic("t").await;
    client.produce("t", 3).await;

    let mut record_bytes = 0;
    for rack in ["a", "b", "no such rack", "", "", ""] {
        record_bytes = client.fetch_in_rack("t", rack, Duration::ZERO).await;
    }

    let page = get(server.admin.metrics_address, "/metrics").await.1;
    let sent = |destination: &str| {
        let labels = format!(r#"traffic="fetch",destination="{destination}""#);
        let name = format!("millrace_rack_sent_bytes_total{{{labels}}}");
        series(&page, &name).expect("the series exists")
    };
    let response_bytes = sent("same_rack");
    assert!(response_bytes > record_bytes as f64);
    assert_eq!(sent("other_rack"), 2.0 * response_bytes);
    assert_eq!(sent("unknown"), 3.0 * response_bytes);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_beyond_limit_share_one_label() {
    let (server, _directory) = start(&["millrace.metrics.max.topics=1"]).await;
    let mut client = Client::connect(&server).await;
    for topic in ["first", "second", "third"] {
        client.create_topic(topic).await;
        client.produce(topic, 1).await;
    }
    let page = get(server.admin.metrics_address, "/metrics").await.1;
    let batches = |topic: &str| {
        series(
            &page,
            &format!("millrace_topic_produced_batches_total{{topic=\"{topic}\"}}"),
        )
    };
    assert_eq!(batches("first"), Some(1.0));
    assert_eq!(batches("_other"), Some(2.0));
    assert_eq!(batches("second"), None);
    assert_eq!(
        series(&page, r#"millrace_topic_partitions{topic="_other"}"#),
        Some(2.0)
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn starting_broker_is_live_but_not_ready() {
    let directory = tempfile::tempdir().expect("create temporary directory");
    let config = config(&directory, &[]);
    let admin = Arc::new(Admin::new(Arc::new(Metrics::new(1))));
    let ports = AdminPorts::bind(&config)
        .await
        .expect("bind ephemeral ports");
    let served = ports.serve(&admin, None).expect("start the servers");
    admin.set_starting("opening the directories");
    let address = served.metrics_address;
    assert_eq!(get(address, "/healthz").await, (200, "ok\n".to_owned()));
    let not_ready = (503, "starting: opening the directories\n".to_owned());
    assert_eq!(get(address, "/readyz").await, not_ready);
    let page = get(address, "/metrics").await.1;
    assert_eq!(series(&page, "millrace_ready"), Some(0.0));
    let (status, version) = get(address, "/version").await;
    assert_eq!(status, 200);
    assert_eq!(
        version,
        format!(
            "{{\"name\":\"millrace\",\"version\":\"{}\"}}\n",
            env!("CARGO_PKG_VERSION")
        )
    );
    assert_eq!(get(address, "/metrics/").await.0, 404);
    assert_eq!(put(address, "/metrics", "").await.0, 405);
    served.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readiness_fails_before_clients_are_disconnected() {
    let (server, _directory) = start(&[]).await;
    let address = server.admin.metrics_address;
    assert_eq!(get(address, "/readyz").await, (200, "serving\n".to_owned()));
    let mut client = TcpStream::connect(server.addresses[0].1)
        .await
        .expect("connect to broker");
    // Shutdown waits a while for a partly received request. This one is large enough to show up in
    // the request memory metric.
    let half = [&[0, 1, 0, 0][..], &[7; 16 << 10]].concat();
    client
        .write_all(&half)
        .await
        .expect("write partial request");
    wait_until("the request to reserve memory", async || {
        let page = get(address, "/metrics").await.1;
        series(
            &page,
            "millrace_memory_used_bytes{holder=\"control_frames\"}",
        )
        .is_some_and(|bytes| bytes > 0.0)
    })
    .await;
    let stop = tokio::spawn(server.stop());
    wait_until("the readiness probe to fail", async || {
        get(address, "/readyz").await == (503, "stopping\n".to_owned())
    })
    .await;
    let still_open = client.try_read(&mut [0; 1]);
    assert!(
        still_open.is_err(),
        "the client was disconnected before readiness failed"
    );
    assert!(!stop.is_finished());
    stop.await.expect("shutdown does not panic");
    let connection = TcpStream::connect(address.expect("the metrics port is enabled")).await;
    assert!(connection.is_err(), "the port is still open");
}

#[tokio::test(flavor = "multi_thread")]
async fn single_broker_reports_restart_impact() {
    let (server, _directory) = start(&[]).await;
    let mut client = Client::connect(&server).await;
    client.create_topic("t").await;
    let address = server.admin.metrics_address;
    let id = server.broker.id();
    let path = format!("/restart-impact?brokers={id}");
    let (status, body) = get(address, &path).await;
    assert_eq!(status, 200, "{body}");
    let message = "0 of 1 replicas would be left, and 1 are needed";
    let partition_json = |topic: &str| {
        format!(r#"{{"broker":{id},"topic":"{topic}","partition":0,"reason":"{message}"}}"#)
    };
    let expected = [
        format!(r#"{{"safe":true,"restartable":[{id}],"restartableAlone":[{id}],"#),
        r#""blockedBy":[],"blockedByCount":0,"#.to_owned(),
        format!(
            r#""unavailable":[{},{}],"#,
            partition_json("t"),
            partition_json("__cluster_metadata")
        ),
        format!(r#""unavailableCount":2,"down":[],"metadataLeader":{id},"unregistered":[]}}"#),
    ];
    assert_eq!(body, expected.concat() + "\n");
    let (status, message) = get(address, "/restart-impact").await;
    assert_eq!(status, 400);
    assert_eq!(
        message,
        "\"\" is not a broker ID; use /restart-impact?brokers=1,2\n"
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn control_port_rejects_other_web_sites() {
    let (server, _directory) = start(&[]).await;
    for headers in [
        "host: attacker.example",
        "host: localhost\r\norigin: http://attacker.example",
    ] {
        for (method, path) in [("PUT", "/log-level"), ("POST", "/strays")] {
            let response = harness::http(server.admin.control_address, method, path, headers, "");
            assert_eq!(response.await.0, 403);
        }
        let probe = harness::http(server.admin.metrics_address, "GET", "/version", headers, "");
        assert_eq!(probe.await.0, 200);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn log_level_can_be_read_and_changed() {
    let (server, _directory) = start(&[]).await;
    let control = server.admin.control_address;
    assert_eq!(get(control, "/log-level").await, (200, "info\n".to_owned()));
    tracing::debug!("debug line before the change");
    assert_eq!(
        put(control, "/log-level", "info,api::admin_http=debug")
            .await
            .0,
        200
    );
    tracing::debug!("debug line while enabled");
    let (status, filter) = get(control, "/log-level").await;
    assert!(
        status == 200 && filter.contains("api::admin_http=debug"),
        "{filter}"
    );
    let (status, message) = put(control, "/log-level", "inof").await;
    assert_eq!(status, 400);
    assert!(
        message.starts_with("\"inof\" is not a log level; use error, warn"),
        "{message}"
    );
    assert_eq!(put(control, "/log-level", "").await.0, 400);
    assert_eq!(put(control, "/log-level", &"x".repeat(5000)).await.0, 413);
    assert_eq!(
        get(control, "/log-level").await.1,
        filter,
        "a rejected filter changes nothing"
    );
    let mut client = Client::connect(&server).await;
    let net = "millrace_api::net";
    assert_eq!(client.set_level(net, Some("TRACE")).await, 0);
    let both = get(control, "/log-level").await.1;
    assert!(
        both.contains("millrace_api::net=trace") && both.contains("api::admin_http=debug"),
        "{both}"
    );
    assert_eq!(client.set_level(net, None).await, 0);
    assert_eq!(get(control, "/log-level").await.1, filter);
    let rejected = [
        client.set_level(net, Some("debug")).await,
        client
            .set_level("kafka.server.KafkaApis", Some("DEBUG"))
            .await,
        client.set_level("root", None).await,
    ];
    assert_eq!(
        rejected,
        [40, 40, 42],
        "invalid level, unknown logger, and unsetting the root level"
    );
    assert_eq!(
        put(control, "/log-level", "info\n").await,
        (200, "info\n".to_owned())
    );
    tracing::debug!("debug line after the reset");
    let log = captured_log();
    assert!(
        log.contains("debug line while enabled") && log.contains("log level changed"),
        "{log}"
    );
    assert!(
        !log.contains("debug line before the change")
            && !log.contains("debug line after the reset"),
        "{log}"
    );
    assert_eq!(
        get(control, "/metrics").await.0,
        404,
        "metrics are not served on the control port"
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn port_in_use_fails_startup_and_is_named() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("bind ephemeral port");
    let address = taken.local_addr().expect("get local address");
    for name in ["millrace.metrics.listener", "millrace.control.listener"] {
        let directory = tempfile::tempdir().expect("create temporary directory");
        let setting = format!("{name}={address}");
        let message = match Server::start(config(&directory, &[&setting])).await {
            Ok(_) => panic!("the broker started"),
            Err(error) => error.to_string(),
        };
        assert!(
            message.starts_with(&format!("cannot bind {setting}"))
                && message.contains("choose another port"),
            "{message}"
        );
        let entry_count = std::fs::read_dir(directory.path())
            .expect("read directory")
            .count();
        assert_eq!(
            entry_count, 0,
            "the log directory was opened despite the failure"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn both_ports_can_be_disabled() {
    let off = ["millrace.metrics.listener=", "millrace.control.listener="];
    let (server, _directory) = start(&off).await;
    assert_eq!(
        (server.admin.metrics_address, server.admin.control_address),
        (None, None)
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_request_is_logged_and_long_poll_wait_is_excluded() {
    let (server, _directory) = start(&["millrace.slow.request.ms=1"]).await;
    let mut client = Client::connect(&server).await;
    client.create_topic("t").await;
    let is_slow = |line: &str| line.contains("slow request") && line.contains("client-of-the-test");
    wait_until("a slow produce", async || {
        client.produce("t", 2_000).await;
        captured_log()
            .lines()
            .any(|line| is_slow(line) && line.contains("Produce"))
    })
    .await;
    let log = captured_log();
    let line = log
        .lines()
        .find(|line| is_slow(line))
        .expect("the slow request is logged");
    for field in [
        "WARN",
        "api=",
        "client_id=",
        "address=127.0.0.1:",
        "ms=",
        "more=",
    ] {
        assert!(line.contains(field), "{field} is missing in {line}");
    }
    server.stop().await;

    let (server, _directory) = start(&["millrace.slow.request.ms=400"]).await;
    let mut client = Client::connect(&server).await;
    client.create_topic("t").await;
    assert_eq!(client.fetch("t", Duration::from_millis(1500)).await, 0);
    let page = get(server.admin.metrics_address, "/metrics").await.1;
    let name = r#"millrace_request_duration_seconds_sum{api="Fetch"}"#;
    assert!(
        series(&page, name).is_some_and(|seconds| seconds < 1.0),
        "the long-poll wait was counted as request time"
    );
    server.stop().await;
}
