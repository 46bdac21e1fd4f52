//! Bugs injected on purpose, to check that the chaos tests in `e2e/broker/chaos` and the simulation
//! of whole brokers would detect them. The simulation of replicas injects its own bugs.
//!
//! They only exist with the `fault-injection` feature, which also enables a disk that loses
//! unsynced writes. The feature cannot be enabled in a release build.

#[cfg(all(feature = "fault-injection", not(debug_assertions)))]
compile_error!(
    "the `fault-injection` feature builds a broker that loses data on purpose, and must not be \
     used in a release build"
);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// Batches are reported as persisted before they are synced, and the log is only synced once
    /// per second.
    AckBeforeSync,
    /// Readers see uncommitted records.
    ReadAboveCommit,
    /// A replica that lost its volume rejoins as the same voter.
    EmptyVoter,
    /// The leader appends a V1 transactional batch without asking the coordinator.
    SkipTransactionVerification,
    /// EndTxn version 5 does not bump the producer epoch.
    SkipEpochBump,
    /// The last stable offset includes the first record of the oldest open transaction.
    LastStableOffByOne,
    /// Metadata responses report epoch -1 for a partition without a leader.
    EpochLostInElection,
    /// A voter that is demoted for its broker's shutdown stays in the ISR.
    DemotedVoterInSync,
    /// An announcement that has waited for the metadata replaces a later one.
    DelayedAnnouncementWins,
    /// A broker whose bulk lane cannot connect keeps its urgent connection.
    BulkFailureIgnored,
    /// The group coordinators' timers and settings wait until an offset expiry has committed.
    ExpiryBlocksSettings,
    /// The first controller bootstraps a cluster without asking whether one exists.
    SecondCluster,
    /// A starting broker deletes the replicas that the checkpoint of its metadata does not list.
    PrematureDeletion,
    /// A reassignment removes voters although the remaining ones have no live majority.
    UncheckedRemoval,
    /// A reassignment that cannot proceed does not report what it waits for.
    UnreportedBlocker,
    /// Commits are decided while a restore point takes the partitions' ends.
    CommitsDuringBackup,
    /// A restore point does not wait for the markers of the commits before it.
    MarkersDuringBackup,
    /// A restore point takes the partitions' ends before the groups' offsets.
    EndsBeforeOffsets,
    /// A restore point ends each partition at its last stable offset.
    BackupToLastStable,
    /// DeleteRecords removes records that a restore point has yet to upload.
    TrimBeforeBackup,
    /// Compaction removes records that a restore point has yet to upload.
    CompactionBeforeBackup,
}

/// Whether a protocol should stall at random between its steps, so that rare orders get common.
pub const HAS_STALLS: bool = cfg!(feature = "fault-injection");

#[cfg(not(feature = "fault-injection"))]
pub const fn is_active(_: InjectedBug) -> bool {
    false
}

/// Returns whether the log writer should skip the current sync.
#[cfg(not(feature = "fault-injection"))]
pub const fn should_skip_sync() -> bool {
    false
}

#[cfg(feature = "fault-injection")]
pub use enabled::{init_from_env, is_active, should_skip_sync};

#[cfg(feature = "fault-injection")]
mod enabled {
    use super::InjectedBug;
    use parking_lot::Mutex;
    use std::sync::OnceLock;
    use std::time::{Duration, Instant};

    const ALL: [InjectedBug; 21] = [
        InjectedBug::AckBeforeSync,
        InjectedBug::ReadAboveCommit,
        InjectedBug::EmptyVoter,
        InjectedBug::SkipTransactionVerification,
        InjectedBug::SkipEpochBump,
        InjectedBug::LastStableOffByOne,
        InjectedBug::EpochLostInElection,
        InjectedBug::DemotedVoterInSync,
        InjectedBug::DelayedAnnouncementWins,
        InjectedBug::BulkFailureIgnored,
        InjectedBug::ExpiryBlocksSettings,
        InjectedBug::SecondCluster,
        InjectedBug::PrematureDeletion,
        InjectedBug::UncheckedRemoval,
        InjectedBug::UnreportedBlocker,
        InjectedBug::CommitsDuringBackup,
        InjectedBug::MarkersDuringBackup,
        InjectedBug::EndsBeforeOffsets,
        InjectedBug::BackupToLastStable,
        InjectedBug::TrimBeforeBackup,
        InjectedBug::CompactionBeforeBackup,
    ];

    const SYNC_INTERVAL: Duration = Duration::from_secs(1);

    static ACTIVE_BUG: OnceLock<InjectedBug> = OnceLock::new();
    static LAST_SYNC: Mutex<Option<Instant>> = Mutex::new(None);

    pub fn is_active(bug: InjectedBug) -> bool {
        ACTIVE_BUG.get() == Some(&bug)
    }

    pub fn should_skip_sync() -> bool {
        let mut synced = LAST_SYNC.lock();
        let is_due = synced.is_none_or(|at| at.elapsed() >= SYNC_INTERVAL);
        if is_due {
            *synced = Some(Instant::now());
        }
        is_active(InjectedBug::AckBeforeSync) && !is_due
    }

    /// Enables the bug named by `MILLRACE_INJECTED_BUG`. An unknown name is an error, because a
    /// typo would look like a bug that the tests fail to detect.
    pub fn init_from_env() -> Result<(), String> {
        let Some(name) = std::env::var_os("MILLRACE_INJECTED_BUG") else {
            tracing::warn!(
                "fault injection build, for tests only: unsynced writes are lost on a crash"
            );
            return Ok(());
        };
        let found = ALL
            .into_iter()
            .find(|bug| name == format!("{bug:?}").as_str());
        let bug = found.ok_or_else(|| {
            format!("MILLRACE_INJECTED_BUG={name:?} is not a known bug; expected one of {ALL:?}")
        })?;
        tracing::warn!(
            ?bug,
            "fault injection build, for tests only: unsynced writes are lost on a crash, and a bug \
             is injected"
        );
        ACTIVE_BUG.get_or_init(|| bug);
        Ok(())
    }
}
