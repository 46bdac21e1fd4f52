//! The marks of a log directory on which `millrace accept-data-loss` has yet to run, or to finish.
//!
//! **Invariant:** nothing but that command opens such a directory, because opening truncates its
//! log.

use millrace_storage::log::ACCEPT_LOSS_FILE;
use std::path::{Path, PathBuf};

/// Exists in a log directory until `millrace accept-data-loss` has finished with it.
pub const LOSS_PENDING_FILE: &str = "data-loss-pending";

#[derive(Debug, thiserror::Error)]
#[error("{} is marked to accept a data loss: run `millrace accept-data-loss` first", .0.display())]
pub struct PendingLoss(PathBuf);

pub fn is_marked(directory: &Path) -> bool {
    directory.join("log").join(ACCEPT_LOSS_FILE).exists()
        || directory.join(LOSS_PENDING_FILE).exists()
}

pub fn ensure_none(directories: &[PathBuf]) -> Result<(), PendingLoss> {
    match directories.iter().find(|path| is_marked(path)) {
        Some(path) => Err(PendingLoss(path.clone())),
        None => Ok(()),
    }
}
