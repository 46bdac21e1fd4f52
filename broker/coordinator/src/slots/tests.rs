//! Tests of replacing a coordinator, on a real partition.
//!
//! A coordinator whose append fails is replaced within the same raft term, while requests may still
//! hold the old one. The partition rejects only appends of other terms, so the old coordinator has
//! to fence itself.

use super::CoordinatorLoader;
use crate::coordinator::Coordinator;
use crate::groups::GroupCoordinator;
use crate::machine::{CoordinatorMachine, EncodedRecord};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_config::{BrokerConfig, ConfigSources};
use millrace_group::Now;
use millrace_group::classic::MemberIdentity;
use millrace_group::settings::CoordinatorSettings;
use millrace_group::state_machine::{CommitParams, CommitPartition, GroupStateMachine};
use millrace_partition::{AppendOrigin, TopicConfig, TransactionGuard};
use millrace_replica::test_util::{ALL, TIMEOUT, batch, options, pause_worker, wait_until};
use millrace_replica::{Engine, PartitionHandle};
use millrace_transaction::{Marker, ProducerEpoch, Protocol};
use millrace_wire::{Error, ErrorCode};
use std::collections::BTreeSet;
use std::sync::Arc;
use tempfile::TempDir;
use uuid::Uuid;

const PRODUCER: ProducerEpoch = ProducerEpoch { id: 7, epoch: 0 };

/// A coordinator's appends may have four times as many uncommitted bytes.
const MAX_UNCOMMITTED_BYTES: u64 = 1000;

/// A partition with one replica, on which the transaction of `PRODUCER` is verified.
struct Partition {
    handle: PartitionHandle,
    _engine: Engine,
    _directory: TempDir,
}

impl Partition {
    fn new() -> Partition {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut options = options(&[directory.path()]);
        options.raft.max_uncommitted_bytes = MAX_UNCOMMITTED_BYTES;
        let engine = Engine::open(&options, &|_| TopicConfig::default()).expect("the engine opens");
        let handle = engine
            .create(&[(RaftGroupId(1), TopicConfig::default())])
            .expect("a partition")
            .remove(0);
        wait_until("a leader", || handle.positions().is_serving_leader());
        let verifications = handle.view().verifications();
        assert!(verifications.begin(PRODUCER.id, PRODUCER.epoch).confirm(0));
        Partition {
            handle,
            _engine: engine,
            _directory: directory,
        }
    }

    async fn load<M: CoordinatorMachine>(&self, state_machine: M) -> Arc<Coordinator<M>> {
        let loader = CoordinatorLoader {
            partition: 0,
            handle: self.handle.clone(),
            term: self.handle.positions().term,
            state_machine,
            timer: Arc::default(),
            commit_timeout: TIMEOUT,
            min_voters: 1,
        };
        Arc::new(loader.load().await.expect("the coordinator loads"))
    }

    async fn load_groups(&self) -> Arc<GroupCoordinator> {
        let sources = ConfigSources {
            overrides: vec!["node.id=1".to_owned()],
            ..ConfigSources::default()
        };
        let loaded = BrokerConfig::load(&sources).expect("valid settings");
        let settings = CoordinatorSettings::from_config(&loaded.config);
        self.load(GroupStateMachine::new(settings, Arc::default()))
            .await
    }

    /// Returns a coordinator that has resigned, and its successor in the same term.
    async fn replace_coordinator(&self) -> (Arc<GroupCoordinator>, Arc<GroupCoordinator>) {
        let old = self.load_groups().await;
        old.resign();
        let new = self.load_groups().await;
        assert_eq!(old.term, new.term);
        (old, new)
    }

    /// Returns the committed offset that a replay of the log yields.
    async fn stored_offset(&self) -> Option<i64> {
        let coordinator = self.load_groups().await;
        coordinator.inspect(|groups| Some(groups.offsets().get("group", "topic", 0)?.offset))
    }

    /// Appends a record behind all appends in flight, and returns its offset.
    async fn append_sentinel(&self) -> Offset {
        self.handle
            .append(batch("key", &["value"]), 1000, ALL)
            .await
            .expect("an append")
            .base_offset
    }
}

fn commit_params(offset: i64) -> CommitParams<'static> {
    CommitParams {
        connection: None,
        owner: "".into(),
        identity: MemberIdentity {
            member_id: "",
            instance_id: None,
            generation: -1,
        },
        version: 9,
        retention_ms: -1,
        partitions: vec![CommitPartition {
            topic: "topic".into(),
            topic_id: Uuid::nil(),
            partition: 0,
            offset,
            leader_epoch: -1,
            metadata: None,
        }],
    }
}

async fn commit(coordinator: &GroupCoordinator, offset: i64) -> Result<(), ErrorCode> {
    let params = commit_params(offset);
    coordinator
        .step(|groups, now, effects| groups.commit(now, effects, "group", params))
        .await?
        .map(drop)
}

async fn commit_pending(coordinator: &Arc<GroupCoordinator>, offset: i64) -> Result<(), ErrorCode> {
    coordinator
        .commit_in_transaction("group", commit_params(offset), PRODUCER)
        .await
        .map(drop)
}

/// Returns whether the coordinator acknowledged the marker.
async fn write_commit_marker(coordinator: &Arc<GroupCoordinator>) -> bool {
    let marker = Marker {
        producer: PRODUCER,
        is_commit: true,
        protocol: Protocol::V1,
        prepared_at: None,
        decided_ms: None,
    };
    let origin = AppendOrigin::TransactionMarkers {
        transaction_version: 1,
    };
    let batch = marker.batch(0, millrace_process::clock::now_ms());
    coordinator
        .write_marker(marker, (origin, TransactionGuard::None), None, batch)
        .await
        .expect("a result")
        .is_ok()
}

/// A state machine that writes a record on every tick, and tracks the open transactions.
#[derive(Default)]
struct FakeMachine {
    /// Ignores the first marker of a replay, as if compaction had removed it.
    misses_marker: bool,
    open: BTreeSet<i64>,
    committed: Vec<i64>,
}

impl CoordinatorMachine for FakeMachine {
    type Effects = Vec<EncodedRecord>;

    const TOPIC: &'static str = "fake";

    fn encode(effects: &Self::Effects) -> Result<Vec<EncodedRecord>, Error> {
        Ok(effects.clone())
    }

    fn replay_record(
        &mut self,
        _offset: i64,
        producer_id: Option<i64>,
        _record: EncodedRecord,
    ) -> Result<(), Error> {
        self.open.extend(producer_id);
        Ok(())
    }

    fn replay_marker(&mut self, producer_id: i64, is_commit: bool) {
        if !std::mem::take(&mut self.misses_marker) {
            self.open.remove(&producer_id);
            self.committed.extend(is_commit.then_some(producer_id));
        }
    }

    fn open_producers(&self) -> BTreeSet<i64> {
        self.open.clone()
    }

    fn on_timer(&mut self, _now: Now, effects: &mut Self::Effects) {
        effects.push((Bytes::from("expired"), None));
    }
}

#[tokio::test]
async fn replaced_coordinator_cannot_overwrite_an_offset() {
    let partition = Partition::new();
    let (old, new) = partition.replace_coordinator().await;
    assert_eq!(commit(&new, 9).await, Ok(()));
    assert_eq!(commit(&old, 5).await, Err(ErrorCode::NotCoordinator));
    assert_eq!(partition.stored_offset().await, Some(9));
}

#[tokio::test]
async fn replaced_coordinator_cannot_overwrite_a_pending_offset() {
    let partition = Partition::new();
    let (old, new) = partition.replace_coordinator().await;
    assert_eq!(commit_pending(&new, 9).await, Ok(()));
    assert_eq!(
        commit_pending(&old, 5).await,
        Err(ErrorCode::NotCoordinator)
    );
    assert!(write_commit_marker(&new).await);
    assert_eq!(partition.stored_offset().await, Some(9));
}

#[tokio::test]
async fn replaced_coordinator_cannot_end_a_transaction() {
    let partition = Partition::new();
    let (old, new) = partition.replace_coordinator().await;
    assert_eq!(commit_pending(&new, 9).await, Ok(()));
    assert!(!write_commit_marker(&old).await);
    assert_eq!(partition.stored_offset().await, None);
}

#[tokio::test]
async fn timers_of_a_replaced_coordinator_write_nothing() {
    let partition = Partition::new();
    let coordinator = partition.load(FakeMachine::default()).await;
    coordinator.tick();
    // An empty step waits for the tick's record, which the resignation could otherwise cancel.
    assert_eq!(coordinator.step(|_, _, _| ()).await, Ok(()));
    coordinator.resign();
    coordinator.tick();
    assert_eq!(partition.append_sentinel().await, Offset(1));
}

#[tokio::test]
async fn coordinator_writes_nothing_after_a_failed_append() {
    let partition = Partition::new();
    let coordinator = partition.load(FakeMachine::default()).await;
    let too_large = (
        Bytes::from(vec![0; partition.handle.max_entry_bytes()]),
        None,
    );
    let step = coordinator.step(|_, _, effects| effects.push(too_large));
    assert_eq!(step.await, Err(ErrorCode::UnknownServerError));
    coordinator.tick();
    assert_eq!(partition.append_sentinel().await, Offset(0));
}

#[tokio::test]
async fn append_that_is_queued_behind_a_rejected_one_leaves_no_gap() {
    let partition = Partition::new();
    let coordinator = partition.load(FakeMachine::default()).await;
    let pause = pause_worker(&partition.handle);
    // The fifth record exceeds the limit on uncommitted bytes, within which the last one would fit.
    let barriers = [850, 850, 850, 850, 850, 1].map(|key_bytes| {
        let record = (Bytes::from(vec![0; key_bytes]), None);
        coordinator.submit(|_, _, effects| effects.push(record)).1
    });
    drop(pause);
    for barrier in barriers {
        assert!(coordinator.wait_committed(barrier).await.is_err());
    }
    assert_eq!(partition.append_sentinel().await, Offset(4));
}

#[tokio::test]
async fn queued_marker_of_a_replaced_coordinator_is_not_written() {
    let partition = Partition::new();
    let old = partition.load_groups().await;
    assert_eq!(commit_pending(&old, 9).await, Ok(()));
    let pause = pause_worker(&partition.handle);
    tokio::join!(biased; write_commit_marker(&old), async {
        old.resign();
        drop(pause);
    });
    assert_eq!(partition.stored_offset().await, None);
}

#[tokio::test]
async fn load_includes_the_appends_that_are_queued() {
    let partition = Partition::new();
    let old = partition.load_groups().await;
    let pause = pause_worker(&partition.handle);
    let (committed, stored, ()) =
        tokio::join!(biased; commit(&old, 9), partition.stored_offset(), async { drop(pause) });
    assert_eq!((committed, stored), (Ok(()), Some(9)));
}

#[tokio::test]
async fn load_commits_a_transaction_whose_marker_was_compacted() {
    let partition = Partition::new();
    let groups = partition.load_groups().await;
    assert_eq!(commit_pending(&groups, 9).await, Ok(()));
    assert!(write_commit_marker(&groups).await);
    let machine = FakeMachine {
        misses_marker: true,
        ..FakeMachine::default()
    };
    let loaded = partition.load(machine).await;
    loaded.inspect(|machine| assert_eq!(machine.committed, [PRODUCER.id]));
}
