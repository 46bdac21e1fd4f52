//! Oversized metadata changes are rejected, and an image may be larger than an RPC frame.

use crate::support::multi_broker::{Brokers, create_topic, expect_success, produce};
use crate::support::server::{ServerProcess, peak_memory_bytes};
use millrace_client::Client;
use millrace_client::admin::QuotaMatch;
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use millrace_wire::messages::{AlterClientQuotasRequest, StrBytes};
use std::ops::Range;
use tokio::task::block_in_place;

const MEMORY_LIMIT_BYTES: u64 = 512 << 20;
const LONG: usize = 32_000;

fn client_id(number: usize, length: usize) -> String {
    format!("{number:08}{}", "x".repeat(length - 8))
}

/// Sets or removes the quotas of these client IDs in one request to `broker`.
async fn alter(
    client: &Client,
    broker: i32,
    numbers: Range<usize>,
    length: usize,
    value: Option<f64>,
) -> Result<(), String> {
    let entries = numbers.map(|number| {
        let entity = EntityData::default()
            .with_entity_type(StrBytes::from_static_str("client-id"))
            .with_entity_name(Some(StrBytes::from_string(client_id(number, length))));
        let op = OpData::default()
            .with_key(StrBytes::from_static_str("producer_byte_rate"))
            .with_value(value.unwrap_or(0.0))
            .with_remove(value.is_none());
        EntryData::default()
            .with_entity(vec![entity])
            .with_ops(vec![op])
    });
    let request = AlterClientQuotasRequest::default().with_entries(entries.collect());
    let connection = client.retry("connect", || client.broker(broker)).await;
    let response = connection.expect("connect").send(&request).await;
    let entry = &response.expect("AlterClientQuotas response").entries[0];
    match ErrorCode::from(entry.error_code) {
        ErrorCode::None => Ok(()),
        ErrorCode::PolicyViolation => Err(entry.error_message.as_deref().unwrap_or("").to_owned()),
        other => panic!("unexpected error {other:?}: {:?}", entry.error_message),
    }
}

/// Checks the peak resident memory, which is an upper bound on the anonymous memory.
fn assert_memory_is_bounded(server: &ServerProcess) {
    let peak = peak_memory_bytes(server);
    println!("peak memory: {} MiB", peak >> 20);
    assert!(peak < MEMORY_LIMIT_BYTES);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_cannot_exhaust_a_broker_at_once_or_step_by_step() {
    let mut brokers = Brokers::new(1);
    brokers.add_settings(0, &format!("millrace.memory.bytes={MEMORY_LIMIT_BYTES}\n"));
    let server = block_in_place(|| brokers.start(0));
    let client = brokers.client_for(&[0]);
    let rejected = alter(&client, 0, 0..2_200, LONG, Some(1.0)).await;
    assert!(rejected.is_err_and(|reason| reason.contains("split it")));
    for first in (0..500).step_by(100) {
        let accepted = alter(&client, 0, first..first + 100, LONG, Some(1.0)).await;
        assert_eq!(accepted, Ok(()));
    }
    let rejected = alter(&client, 0, 500..600, LONG, Some(1.0)).await;
    assert!(rejected.is_err_and(|reason| reason.contains("millrace.metadata.max.bytes")));
    for first in [0, 100] {
        assert_eq!(
            alter(&client, 0, first..first + 100, LONG, None).await,
            Ok(())
        );
    }
    assert_eq!(alter(&client, 0, 0..10_000, 30, Some(1.0)).await, Ok(()));
    create_topic(&client, "t", &[&[0]], &[]).await;
    produce(&client, "t", 0, 0..1).await;
    assert_memory_is_bounded(&server);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_change_is_rejected_by_every_broker_of_a_cluster() {
    let brokers = Brokers::new(3);
    let running = block_in_place(|| brokers.start_all(&[0, 1, 2]));
    let client = brokers.client_for(&[0, 1, 2]);
    for broker in 0..3 {
        let rejected = alter(&client, broker, 0..950, LONG, Some(1.0)).await;
        assert!(rejected.is_err_and(|reason| reason.contains("split it")));
    }
    create_topic(&client, "t", &[&[0, 1, 2]], &[]).await;
    produce(&client, "t", 0, 0..1).await;
    running.iter().flatten().for_each(assert_memory_is_bounded);
}

async fn assert_has_quota(client: &Client, number: usize) {
    let name = QuotaMatch::Name(client_id(number, LONG));
    let filter = [("client-id".to_owned(), name)].into();
    let found = client.describe_quotas(&filter, false).await;
    assert_eq!(found.expect("describe quotas").len(), 1);
}

/// 70 MB of client IDs exceed an RPC frame and a log segment.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_image_is_transferred_stored_and_backed_up() {
    let mut brokers = Brokers::new(3);
    (0..3).for_each(|n| brokers.add_settings(n, "millrace.metadata.max.bytes=268435456\n"));
    let mut running = block_in_place(|| brokers.start_all(&[0, 1, 2]));
    drop(running[2].take());
    let client = brokers.client_for(&[0, 1]);
    for first in (0..2_200).step_by(100) {
        let accepted = alter(&client, 0, first..first + 100, LONG, Some(1.0)).await;
        assert_eq!(accepted, Ok(()));
    }
    // A new replica always starts from a snapshot.
    brokers.lose_disk(2);
    brokers.format(2);
    drop(block_in_place(|| brokers.start(2)));
    let mut logs = running.iter().flatten().map(ServerProcess::log);
    assert!(logs.any(|log| log.contains("sent the metadata snapshot in chunks")));
    running.clear();

    // The backup reads the row in which broker 2 stored the snapshot.
    let file = brokers.dirs[2].path().join("metadata.backup");
    let file = file.to_str().expect("path is UTF-8");
    expect_success(&brokers.tool(2, &["metadata", "backup"], &[file], ""));
    std::fs::remove_dir_all(brokers.data(2)).expect("remove data directory");
    brokers.format(2);
    expect_success(&brokers.tool(2, &["metadata", "restore"], &[file], ""));
    let _restored = block_in_place(|| brokers.start(2));
    assert_has_quota(&brokers.client_for(&[2]), 2_199).await;
}
