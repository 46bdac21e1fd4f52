//! Feature levels in running brokers: rejecting the releases that lack a finalized level.

use crate::support::multi_broker::{Brokers, TIMEOUT};
use crate::support::wait::wait_until;
use millrace_common::entry::SnapshotHeader;
use millrace_common::ports::{EntryId, Index, Term};
use millrace_config::{BrokerConfig, ConfigSources};
use millrace_metadata::change::{ConfigsChanged, MetadataSnapshot};
use millrace_metadata::features::MILLRACE_VERSION;
use millrace_metadata::{Broker, GROUP, MetadataCommand};
use millrace_rocksdb::RocksColumnFamilies;
use millrace_server::server::Server;
use millrace_storage::disk::OsDisk;
use millrace_storage::log_dir::rewrite;
use millrace_storage::log_dir::{LogDir, LogDirOptions};
use prost::Message as _;
use raft::eraftpb::ConfState;
use serde_json::{Value, json};
use std::process::Command;
use std::sync::Arc;

const NAME: &str = MILLRACE_VERSION.name;

#[test]
fn supported_levels_are_written_in_the_form_that_the_operator_reads() {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let status = Command::new(env!("CARGO_BIN_EXE_millrace"))
        .args(["features", "--output"])
        .arg(file.path())
        .status();
    assert!(status.expect("the program runs").success());

    let levels: Value = serde_json::from_reader(file).expect("JSON");
    let expected = json!({ "min": MILLRACE_VERSION.min, "max": MILLRACE_VERSION.max });
    assert_eq!(levels[NAME], expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_that_lacks_a_finalized_level_cannot_register() {
    let brokers = Brokers::new(2);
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
    let metadata = &server.broker.metadata;
    wait_until("broker 1 to serve", || other.log().contains("\"serving\""));
    assert_eq!(metadata.image().level(NAME), MILLRACE_VERSION.max);

    let mut older = Broker::clone(&metadata.image().brokers[&0]);
    older.id = 7;
    older.features.remove(NAME);
    let rejection = metadata
        .submit(MetadataCommand::RegisterBroker(older))
        .await;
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
    )
    .expect("open the directory");
    let last = EntryId {
        term: Term(1),
        index: Index(1),
    };
    let created = rewrite::create_at(&log_dir, GROUP, last, ConfState::default(), state.into());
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
