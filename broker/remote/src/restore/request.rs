//! What a user asks a restore for, and the report that the restore returns.

use crate::points::format_time;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroUsize;
use std::str::FromStr;

const NEWEST_RECORDS: &str = "newest-records";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RestoreRequest {
    /// The other cluster's `millrace.remote.storage.url`, if it differs from this cluster's.
    pub url: Option<String>,
    /// The other cluster's ID or directory. Topics can also be restored from this cluster itself.
    pub cluster: Option<String>,
    pub time: RestoreTime,
    /// The topics to restore. Without any, the whole cluster is restored.
    pub topics: Vec<TopicChoice>,
    /// Chooses among several topics that had one name. The default is the newest.
    pub topic_id: Option<String>,
    /// Chooses the diverged log with this number in each of the topic's partitions. A partition
    /// with fewer of them is restored from its newest object, as it is by default.
    pub before_recovery: Option<NonZeroUsize>,
    pub takes_over: bool,
    /// See [`millrace_metadata::remote::PointRestore::skips_damaged`].
    pub skips_damaged: bool,
    pub is_dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicChoice {
    pub name: String,
    pub new_name: String,
}

/// The state that a restore brings back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreTime {
    #[default]
    NewestPoint,
    /// The last restore point up to this Unix time in milliseconds.
    At(i64),
    /// The newest object of each partition, and the newest backup of the groups' offsets. They are
    /// from different times, and may be newer than any restore point.
    NewestRecords,
}

impl FromStr for RestoreTime {
    type Err = String;

    fn from_str(text: &str) -> Result<RestoreTime, String> {
        if text == NEWEST_RECORDS {
            return Ok(RestoreTime::NewestRecords);
        }
        match text.parse::<jiff::Timestamp>() {
            Ok(time) => Ok(RestoreTime::At(time.as_millisecond())),
            Err(_) => Err(format!(
                "expected a time with its zone, such as 2027-01-31T12:00:00Z, or {NEWEST_RECORDS}"
            )),
        }
    }
}

/// What a restore brings back, and what it cannot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RestoreReport {
    /// The URL of the other cluster's directory.
    pub source: String,
    /// The time of the restore point, if the restore shows the state of one.
    pub point_ms: Option<i64>,
    pub restored: Vec<String>,
    /// What is missing from this restore in particular.
    pub gaps: Vec<String>,
    /// What no restore brings back.
    pub notes: Vec<String>,
    /// The state outside the cluster that is newer than the restored records.
    pub to_discard: Vec<String>,
    /// The names of the created topics.
    pub topics: Vec<String>,
}

impl RestoreReport {
    /// Names the source, and the time of the restore point.
    pub(super) fn origin(&self) -> String {
        match self.point_ms {
            Some(time_ms) => format!("{} as of {}", self.source, format_time(time_ms)),
            None => self.source.clone(),
        }
    }
}

impl fmt::Display for RestoreReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "From {}:", self.origin())?;
        for line in &self.restored {
            writeln!(f, "  {line}")?;
        }

        writeln!(f, "Not restored:")?;
        for line in self.gaps.iter().chain(&self.notes) {
            writeln!(f, "  {line}")?;
        }

        if !self.to_discard.is_empty() {
            writeln!(f, "Before the applications start, discard:")?;
        }
        for line in &self.to_discard {
            writeln!(f, "  {line}")?;
        }
        Ok(())
    }
}
