//! Feature levels in running brokers: finalizing `millrace.version`, and rejecting older brokers.

use crate::support::multi_broker::{Brokers, TIMEOUT};
use crate::support::wait::wait_until;
use millrace_client::Client;
use millrace_client::admin::UpgradeType;
use millrace_common::entry::SnapshotHeader;
use millrace_config::{BrokerConfig, ConfigSources};
use millrace_metadata::change::{ConfigsChanged, MetadataSnapshot};
use millrace_metadata::features::MILLRACE_VERSION;
use millrace_metadata::{Broker, GROUP, MetadataCommand};
use millrace_rocksdb::RocksColumnFamilies;
use millrace_server::server::Server;
use millrace_storage::disk::OsDisk;
use millrace_storage::log_dir::{LogDir, LogDirOptions};
use millrace_wire::meta_properties::MetaProperties;
use prost::Message as _;
use raft::eraftpb::ConfState;
use std::sync::Arc;
use std::time::{Duration, Instant};

const NAME: &str = MILLRACE_VERSION.name;

/// Changes the broker's directory as `kafka-storage format --feature millrace.version=0` would.
pub fn format_at_base_level(brokers: &Brokers, n: usize) {
    let meta = MetaProperties::read(&brokers.data(n)).expect("read meta.properties");
    let mut meta = meta.expect("the directory is formatted");
    meta.initial_features.insert(NAME.to_owned(), 0);
    meta.write(&brokers.data(n)).expect("write meta.properties");
}

pub async fn finalize(client: &Client) -> Result<(), String> {
    let levels = [(NAME.to_owned(), MILLRACE_VERSION.max)].into();
    let results = client
        .update_features(&levels, UpgradeType::Upgrade, false)
        .await;
    let result = results.expect("UpdateFeatures response").remove(NAME);
    result
        .expect("a result for the feature")
        .map_err(|error| error.to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn level_is_finalized_after_the_upgrade_and_then_excludes_older_brokers() {
    let brokers = Brokers::new(2);
    (0..2).for_each(|n| format_at_base_level(&brokers, n));
    // Broker 0 runs in this process, so that the test can submit what an older release would.
    let sources = ConfigSources {
        overrides: brokers.overrides(0),
        ..ConfigSources::default()
    };
    let config = BrokerConfig::load(&sources).expect("valid settings").config;
    let other = brokers.spawn(1);
    let started = tokio::time::timeout(TIMEOUT, Server::start(config)).await;
    let server = started
        .expect("broker 0 starts in time")
        .expect("broker 0 starts");
    let (metadata, client) = (&server.broker.metadata, brokers.client_for(&[0]));
    wait_until("broker 1 to serve", || other.log().contains("\"serving\""));
    assert_eq!(metadata.image().level(NAME), 0);

    let without_ranges = |id| {
        MetadataCommand::RegisterBroker(Broker {
            id,
            features: Default::default(),
            ..Broker::clone(&metadata.image().brokers[&0])
        })
    };
    // An older controller drops the ranges from broker 0's registration. Broker 0 restores them
    // when that controller restarts.
    metadata
        .submit(without_ranges(0))
        .await
        .expect("an older broker is accepted at level 0");
    drop(other);
    let _other = brokers.start(1);
    let deadline = Instant::now() + TIMEOUT;
    while let Err(reason) = finalize(&client).await {
        assert!(
            Instant::now() < deadline,
            "the level was never finalized: {reason}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    wait_until("broker 0 to see the level", || {
        metadata.image().level(NAME) > 0
    });

    let rejection = metadata.submit(without_ranges(7)).await;
    let reason = rejection
        .expect_err("an older broker is rejected")
        .to_string();
    assert!(
        reason.contains("requires millrace.version level"),
        "{reason}"
    );
    assert!(reason.contains("broker 7 only supports 0"), "{reason}");
    server.stop().await;
}

#[test]
fn broker_that_lacks_a_finalized_level_exits_with_the_reason() {
    let brokers = Brokers::new(1);
    let data = brokers.data(0);
    let level = MILLRACE_VERSION.max + 1;
    // The metadata of a later release, with a record that this release cannot read.
    let snapshot = MetadataSnapshot {
        format: MetadataSnapshot::FORMAT,
        features: [(NAME.to_owned(), level.into())].into(),
        configs: vec![ConfigsChanged::default()],
        ..MetadataSnapshot::default()
    };
    let state = [vec![0; SnapshotHeader::LEN], snapshot.encode_to_vec()].concat();
    let disk = OsDisk::open(data.join("log")).expect("open the log");
    let families = RocksColumnFamilies::open(data.join("families")).expect("open RocksDB");
    let log_dir = LogDir::open(
        Arc::new(disk),
        Arc::new(families),
        LogDirOptions::default(),
        1,
    );
    let log_dir = log_dir.expect("open the directory");
    let created = log_dir.create_at(GROUP, (1, 1), ConfState::default(), state.into());
    created.expect("create the metadata replica");
    drop(log_dir);

    let server = brokers.spawn(0);
    // The last line of a broker that exits with an error starts with this prefix.
    wait_until("the broker to exit", || {
        let log = server.log();
        log.contains("\nmillrace: ") && log.ends_with('\n')
    });
    let log = server.log();
    let output = log.lines().last().unwrap_or_default();
    let reason = format!("requires {NAME} level {level}, but the release of this broker only");
    assert!(output.contains(&reason), "{output}");
}
