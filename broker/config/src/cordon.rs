//! `cordoned.log.dirs` (KIP-1066): the log directories that receive no new replicas.

use super::BrokerConfig;
use std::path::{Path, PathBuf};

pub(super) const SETTING: &str = "cordoned.log.dirs";
const ALL: &str = "*";

impl BrokerConfig {
    pub fn is_cordoned(&self, log_dir: &Path) -> bool {
        self.cordoned_log_dirs
            .iter()
            .any(|entry| entry == ALL || is_same(entry, log_dir))
    }

    pub fn are_all_log_dirs_cordoned(&self) -> bool {
        self.log_dirs
            .iter()
            .all(|log_dir| self.is_cordoned(log_dir))
    }
}

/// Checks that `cordoned` is `*`, or names only entries of `log_dirs`.
pub(super) fn check(cordoned: &[String], log_dirs: &[PathBuf]) -> Result<(), String> {
    let is_known = |entry: &&String| log_dirs.iter().any(|log_dir| is_same(entry, log_dir));
    match cordoned.iter().find(|entry| !is_known(entry)) {
        Some(entry) if cordoned != [ALL] => Err(format!(
            "{entry} is not in log.dirs; list only entries of log.dirs, or * alone for all"
        )),
        _ => Ok(()),
    }
}

/// Tools show a directory by its absolute path, even if `log.dirs` has a relative one.
fn is_same(entry: &str, log_dir: &Path) -> bool {
    let entry = Path::new(entry);
    entry == log_dir || std::path::absolute(log_dir).is_ok_and(|absolute| absolute == entry)
}
