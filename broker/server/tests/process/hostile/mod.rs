//! Sends malicious input to a real broker process. The broker must respond or close the connection,
//! log the problem once, keep serving other clients, and keep its memory bounded.

mod amplification;
mod audit;
mod client;
mod extreme;
mod flood;
mod generator;
mod input;
mod raw;
mod release;
use crate::support::server;

use client::Client;
use input::{BAD_INPUTS, Outcome};
use server::{ServerProcess, peak_anonymous_bytes, peak_memory_bytes};
use std::time::{Duration, Instant};

/// A single broker on an ephemeral port. Slow-request logging is disabled, because a busy machine
/// would trigger it. Its memory is that of a container of 1 GiB.
const SETTINGS: &str = "node.id=1\nlisteners=PLAINTEXT://127.0.0.1:0\nmillrace.slow.request.ms=0\n\
    millrace.memory.bytes=536870912\n";

/// Upper bound on the broker's memory use for any input.
const MEMORY_LIMIT_BYTES: u64 = 256 << 20;

/// Maximum log rate during a flood. Suppressed lines are reported as a count in a later line.
const MAX_LOG_LINES_PER_SECOND: u64 = 12;

/// Counts warnings in the log, except for disk stalls, which other processes can cause.
fn count_warnings(log: &str) -> u64 {
    let is_warning = |line: &&str| {
        line.contains("\"level\":\"WARN\"") && !line.contains("log directory stalled or full")
    };
    log.lines().filter(is_warning).count() as u64
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_input_is_rejected_and_logged_once() {
    let directory = tempfile::tempdir().expect("create temporary directory");
    let server = ServerProcess::start(directory.path(), SETTINGS);
    let mut good_client = Client::new(server.address).await;
    good_client.create_topic("bomb").await;
    let mut expected_warnings = 0;
    for input_case in BAD_INPUTS {
        let name = input_case.name;
        let outcome = input::send(server.address, &(input_case.bytes)()).await;
        match (input_case.expected, outcome) {
            (Outcome::Closed, Outcome::Closed) => expected_warnings += 1,
            (Outcome::Responded, Outcome::Responded) | (Outcome::KeptOpen, Outcome::KeptOpen) => {}
            (expected, other) => panic!("{name}: got {other:?}, expected {expected:?}"),
        }
        good_client
            .check_round_trip(flood::ROUND_TRIP_TIMEOUT)
            .await;
        let log = server.log();
        // The log is limited to ten lines per second. The cases run more slowly than that, so no
        // line is suppressed.
        assert_eq!(
            count_warnings(&log),
            expected_warnings,
            "lines after {name}: {log}"
        );
    }
    let peak = peak_memory_bytes(&server);
    println!("peak memory: {} MiB", peak >> 20);
    assert!(peak < MEMORY_LIMIT_BYTES, "{peak} bytes in memory");
    let log = server.log();
    assert!(!log.contains("\"level\":\"ERROR\""), "{log}");
    assert!(!log.contains("panic"), "{log}");
    assert!(server.terminate().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_flood_does_not_starve_clients_or_exhaust_memory() {
    let directory = tempfile::tempdir().expect("create temporary directory");
    let connections = flood::raise_connection_limit();
    let server = ServerProcess::start(directory.path(), SETTINGS);
    let mut good_client = Client::new(server.address).await;
    good_client
        .check_round_trip(flood::ROUND_TRIP_TIMEOUT)
        .await;
    flood::produce_backlog(&mut good_client).await;
    let started = Instant::now();

    let flooding = tokio::spawn(flood::open(server.address, connections));
    let mut slowest = Duration::ZERO;
    let mut served = 0;
    while !flooding.is_finished() || served < 10 {
        slowest = slowest.max(
            good_client
                .check_round_trip(flood::ROUND_TRIP_TIMEOUT)
                .await,
        );
        served += 1;
    }
    println!(
        "connections opened after {:?}, slowest round trip so far {slowest:?}",
        started.elapsed()
    );
    let flood_connections = flooding.await.expect("open flood connections");
    assert_eq!(
        flood_connections.len(),
        connections,
        "number of accepted connections"
    );
    // New clients are also served while the flood's connections are open.
    let mut late_client = Client::new(server.address).await;
    slowest = slowest.max(
        late_client
            .check_round_trip(flood::ROUND_TRIP_TIMEOUT)
            .await,
    );
    let hold_time = Duration::from_secs(5);
    let until = Instant::now() + hold_time;
    while Instant::now() < until {
        slowest = slowest.max(
            good_client
                .check_round_trip(flood::ROUND_TRIP_TIMEOUT)
                .await,
        );
        served += 1;
    }
    drop(flood_connections);
    good_client
        .check_round_trip(flood::ROUND_TRIP_TIMEOUT)
        .await;

    let peak = peak_memory_bytes(&server);
    let elapsed = started.elapsed();
    println!(
        "{connections} connections: peak memory {} MiB, {served} round trips by a well-behaved \
         client, slowest {slowest:?}, total {elapsed:?}",
        peak >> 20
    );
    assert!(peak < MEMORY_LIMIT_BYTES, "{peak} bytes in memory");
    let log = server.log();
    let allowed = MAX_LOG_LINES_PER_SECOND * (elapsed.as_secs() + 2);
    assert!(
        count_warnings(&log) <= allowed,
        "{} lines",
        count_warnings(&log)
    );
    assert!(!log.contains("\"level\":\"ERROR\""), "{log}");
    assert!(!log.contains("panic"), "{log}");
    assert!(server.terminate().success());
}
