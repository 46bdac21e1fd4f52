//! The history to which this broker belongs, and its files in the metadata directory.

use super::{History, HistoryClaim, MAX_CLAIMED_FENCED_REPLICAS, is_registered, must_stop};
use millrace_common::ports::PeerId;
use millrace_metadata::MetadataImage;
use millrace_raft::RaftStatus;
use millrace_rpc::json;
use parking_lot::Mutex;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::PathBuf;

const HISTORY_FILE: &str = "history-v1.json";

/// Keeps a broker that was bootstrapped by mistake from serving clients after each restart.
const REJECTED_FILE: &str = "bootstrapped-twice";

#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error("{path}: {error}")]
    Io { path: String, error: io::Error },
    #[error(
        "cannot parse {path}: {reason}; copy it from another broker, or delete it on all brokers"
    )]
    Malformed { path: String, reason: String },
    #[error("{}", super::BOOTSTRAPPED_TWICE_ADVICE)]
    BootstrappedTwice,
    #[error(
        "the two brokers have the same cluster ID, but their clusters were bootstrapped or \
         restored separately (see \"A cluster was bootstrapped twice\" in \
         docs/operations/cluster.md)"
    )]
    Conflict,
}

/// The contents of the local metadata replica at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaContents {
    /// It has neither entries nor voters.
    Empty,
    /// It was written by `millrace metadata restore`, and the broker has not registered since.
    Restored,
    Used,
}

impl ReplicaContents {
    /// `status` is that of the local metadata replica, whose ID is `replica`, if it exists.
    pub(crate) fn of(
        replica: PeerId,
        status: Option<&RaftStatus>,
        image: &MetadataImage,
    ) -> ReplicaContents {
        let Some(status) = status else {
            return ReplicaContents::Empty;
        };
        let voters = &status.membership.voters;
        if status.last_index == 0 && voters.is_empty() {
            ReplicaContents::Empty
        } else if voters[..] == [replica]
            && !image.fenced_replicas.is_empty()
            && !is_registered(image, replica)
        {
            ReplicaContents::Restored
        } else {
            ReplicaContents::Used
        }
    }
}

/// The bootstrap or restore from which this broker's metadata descends.
pub(crate) struct LocalHistory {
    directory: PathBuf,
    /// Stays locked while a new history is written, so that two handshakes cannot adopt different
    /// histories.
    state: Mutex<HistoryState>,
}

#[derive(Default)]
struct HistoryState {
    /// Set at most once per process, and only after it is durable.
    history: Option<History>,
    /// Whether some broker is known to hold metadata of this history.
    is_established: bool,
    /// The claim of the largest older history that was seen since the last check.
    older_claim: Option<HistoryClaim>,
}

impl HistoryState {
    fn record_if_older(&mut self, claim: &HistoryClaim) {
        let is_older = self
            .history
            .is_some_and(|own| claim.history.bootstrapped_at_ms < own.bootstrapped_at_ms);
        let known = self.older_claim.as_ref();
        if is_older && known.is_none_or(|known| known.brokers < claim.brokers) {
            self.older_claim = Some(claim.clone());
        }
    }
}

impl LocalHistory {
    pub(crate) fn new(directory: PathBuf) -> LocalHistory {
        LocalHistory {
            directory,
            state: Mutex::default(),
        }
    }

    pub(super) fn current(&self) -> Option<History> {
        self.state.lock().history
    }

    /// Returns the ID of this broker's history, which it learns before it receives any metadata.
    pub(crate) fn id(&self) -> u64 {
        self.current().unwrap_or(History::UNRECORDED).id
    }

    /// Returns the claim of this broker, whose metadata replica is `replica`, or `None` if it
    /// belongs to no history yet.
    pub(crate) fn claim(&self, replica: PeerId, image: &MetadataImage) -> Option<HistoryClaim> {
        let state = self.state.lock();
        let history = state.history?;
        let mut fenced_replicas = Vec::new();
        if history.bootstrapped_at_ms.is_none() {
            let fenced = image.fenced_replicas.iter().copied();
            fenced_replicas.extend(fenced.take(MAX_CLAIMED_FENCED_REPLICAS));
        }
        Some(HistoryClaim {
            history,
            is_established: state.is_established || !image.brokers.is_empty(),
            replica,
            brokers: image.brokers.len(),
            fenced_replicas,
        })
    }

    pub(crate) fn load(&self, contents: ReplicaContents) -> Result<(), HistoryError> {
        if contents == ReplicaContents::Empty {
            self.remove(REJECTED_FILE)?;
            return self.remove(HISTORY_FILE);
        }
        if self.directory.join(REJECTED_FILE).exists() {
            return Err(HistoryError::BootstrappedTwice);
        }

        let mut state = self.state.lock();
        state.is_established = true;
        let path = self.directory.join(HISTORY_FILE);
        let history = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice::<History>(&bytes).map_err(|error| {
                HistoryError::Malformed {
                    path: path.display().to_string(),
                    reason: error.to_string(),
                }
            })?,
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(self.io_error(HISTORY_FILE, error));
            }
            Err(_) if contents == ReplicaContents::Restored => {
                return self.set(&mut state, History::new(None));
            }
            Err(_) => History::UNRECORDED,
        };
        state.history = Some(history);
        Ok(())
    }

    /// Starts a history. Returns false if this broker has met an existing cluster and must join it.
    pub(crate) fn bootstrap(&self, now_ms: i64) -> Result<bool, HistoryError> {
        let mut state = self.state.lock();
        // An interrupted bootstrap can leave its history with the other initial controllers. It has
        // no metadata yet, so it can be used again.
        if state.history.is_none() {
            self.set(&mut state, History::new(Some(now_ms)))?;
        }
        Ok(!state.is_established)
    }

    /// Checks another broker's claim, and adopts its history if this broker has none. Returns true
    /// if it was adopted.
    pub(crate) fn accept(&self, claim: &HistoryClaim) -> Result<bool, HistoryError> {
        let mut state = self.state.lock();
        let is_new = state.history.is_none();
        if is_new {
            self.set(&mut state, claim.history)?;
        } else if state.history != Some(claim.history) {
            state.record_if_older(claim);
            return Err(HistoryError::Conflict);
        }
        state.is_established |= claim.is_established;
        Ok(is_new)
    }

    /// Remembers `claim` for the next check if its history is older than this broker's.
    pub(crate) fn record_if_older(&self, claim: &HistoryClaim) {
        self.state.lock().record_if_older(claim);
    }

    pub(super) fn take_older_claim(&self) -> Option<HistoryClaim> {
        self.state.lock().older_claim.take()
    }

    /// Returns true if a claim since the last call shows that the cluster in `image` must stop,
    /// because an older cluster with the same ID exists.
    pub(crate) fn must_yield_to_older_cluster(&self, image: &MetadataImage) -> bool {
        let Some(older) = self.take_older_claim() else {
            return false;
        };
        // A current or former member that has lost its history file is not another cluster.
        let is_member =
            is_registered(image, older.replica) || image.fenced_replicas.contains(&older.replica);
        !is_member && must_stop(image.brokers.len(), older.brokers)
    }

    /// Makes later starts fail until the directory is reformatted.
    pub(crate) fn reject(&self) -> Result<(), HistoryError> {
        self.write(REJECTED_FILE, super::BOOTSTRAPPED_TWICE_ADVICE.as_bytes())
    }

    fn set(&self, state: &mut HistoryState, history: History) -> Result<(), HistoryError> {
        self.write(HISTORY_FILE, &json::encode(&history))?;
        state.history = Some(history);
        Ok(())
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), HistoryError> {
        let save = || -> io::Result<()> {
            let temporary = self.directory.join(format!("{name}.tmp"));
            let mut file = File::create(&temporary)?;
            file.write_all(bytes)?;
            file.sync_all()?;
            fs::rename(&temporary, self.directory.join(name))?;
            File::open(&self.directory)?.sync_all()
        };
        save().map_err(|error| self.io_error(name, error))
    }

    fn remove(&self, name: &str) -> Result<(), HistoryError> {
        match fs::remove_file(self.directory.join(name)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(self.io_error(name, error)),
            _ => Ok(()),
        }
    }

    fn io_error(&self, name: &str, error: io::Error) -> HistoryError {
        let path = self.directory.join(name).display().to_string();
        HistoryError::Io { path, error }
    }
}
