//! The history to which this broker belongs, and its files in the metadata directory.

use super::{History, HistoryClaim};
use millrace_rpc::json;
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
pub(super) enum ReplicaContents {
    /// It has neither entries nor voters.
    Empty,
    /// It was written by `millrace metadata restore`, and the broker has not registered since.
    Restored,
    Used,
}

pub(crate) struct LocalHistory {
    directory: PathBuf,
    /// Set at most once per process, and only after it is durable.
    pub(super) history: Option<History>,
    /// Whether some broker is known to hold metadata of this history.
    pub(super) is_established: bool,
    /// The claim of the largest older history that was seen since the last check.
    pub(super) older_claim: Option<HistoryClaim>,
}

impl LocalHistory {
    pub(crate) fn new(directory: PathBuf) -> LocalHistory {
        LocalHistory {
            directory,
            history: None,
            is_established: false,
            older_claim: None,
        }
    }

    pub(super) fn load(&mut self, contents: ReplicaContents) -> Result<(), HistoryError> {
        if contents == ReplicaContents::Empty {
            self.remove(REJECTED_FILE)?;
            return self.remove(HISTORY_FILE);
        }
        if self.directory.join(REJECTED_FILE).exists() {
            return Err(HistoryError::BootstrappedTwice);
        }
        self.is_established = true;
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
            Err(_) if contents == ReplicaContents::Restored => return self.set(History::new(None)),
            Err(_) => History::UNRECORDED,
        };
        self.history = Some(history);
        Ok(())
    }

    /// Starts a history. Returns false if this broker has met an existing cluster and must join it.
    pub(super) fn bootstrap(&mut self, now_ms: i64) -> Result<bool, HistoryError> {
        // An interrupted bootstrap can leave its history with the other initial controllers. It has
        // no metadata yet, so it can be used again.
        if self.history.is_none() {
            self.set(History::new(Some(now_ms)))?;
        }
        Ok(!self.is_established)
    }

    /// Checks another broker's claim, and adopts its history if this broker has none. Returns true
    /// if it was adopted.
    pub(super) fn accept(&mut self, claim: &HistoryClaim) -> Result<bool, HistoryError> {
        let is_new = self.history.is_none();
        if is_new {
            self.set(claim.history)?;
        } else if self.history != Some(claim.history) {
            self.record_if_older(claim);
            return Err(HistoryError::Conflict);
        }
        self.is_established |= claim.is_established;
        Ok(is_new)
    }

    pub(crate) fn record_if_older(&mut self, claim: &HistoryClaim) {
        let is_older = self
            .history
            .is_some_and(|own| claim.history.bootstrapped_at_ms < own.bootstrapped_at_ms);
        let known = self.older_claim.as_ref();
        if is_older && known.is_none_or(|known| known.brokers < claim.brokers) {
            self.older_claim = Some(claim.clone());
        }
    }

    /// Makes later starts fail until the directory is reformatted.
    pub(super) fn reject(&self) -> Result<(), HistoryError> {
        self.write(REJECTED_FILE, super::BOOTSTRAPPED_TWICE_ADVICE.as_bytes())
    }

    fn set(&mut self, history: History) -> Result<(), HistoryError> {
        self.write(HISTORY_FILE, &json::encode(&history))?;
        self.history = Some(history);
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
