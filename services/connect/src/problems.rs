//! The reasons why a task is retrying or has failed, and the events that clear each of them.
//!
//! A *probe* is a call that only opens or checks the connection to the external system. A probe
//! that passes says nothing about converting or writing records, so it clears only the problem of
//! an earlier probe.

use crate::error::Error;
use std::time::Instant;

/// The unresolved errors of one task.
#[derive(Default)]
pub struct Problems {
    of_probe: Option<String>,
    of_work: Option<String>,
    /// Whether the next error that is recorded comes from a probe.
    has_probe_failed: bool,
    /// When the first of the latest consecutive errors from Kafka was recorded.
    kafka_outage_since: Option<Instant>,
}

impl Problems {
    /// Returns the cause to show. An unreachable system also explains why the work fails.
    pub fn cause(&self) -> Option<&String> {
        self.of_probe.as_ref().or(self.of_work.as_ref())
    }

    /// Returns since when the task has been failing on Kafka, if it still is.
    pub fn kafka_outage_since(&self) -> Option<Instant> {
        self.cause().and(self.kafka_outage_since)
    }

    pub fn note_failed_probe(&mut self) {
        self.has_probe_failed = true;
    }

    /// Records the error that has interrupted the task. Returns whether an outage continues.
    pub fn record(&mut self, error: &Error, now: Instant) -> bool {
        let continues_outage = self.cause().is_some();
        let since = self.kafka_outage_since().unwrap_or(now);
        self.kafka_outage_since = matches!(error, Error::KafkaOutage(_)).then_some(since);
        let cause = Some(error.to_string());
        if std::mem::take(&mut self.has_probe_failed) {
            self.of_probe = cause;
        } else {
            (self.of_probe, self.of_work) = (None, cause);
        }
        continues_outage
    }

    /// Clears the problem of a probe. Returns whether that ends an outage.
    pub fn clear_probe(&mut self) -> bool {
        self.of_probe.take().is_some() && self.of_work.is_none()
    }

    /// Clears all problems. Returns whether that ends an outage.
    pub fn clear(&mut self) -> bool {
        std::mem::take(self).cause().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn kafka_outage_lasts_from_its_first_error_until_recovery() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut problems = Problems::default();
        problems.record(&Error::retriable("Kafka: is only a prefix"), at(0));
        assert_eq!(problems.kafka_outage_since(), None);
        problems.record(&Error::KafkaOutage("no coordinator".into()), at(1));
        problems.record(&Error::KafkaOutage("timed out".into()), at(2));
        assert_eq!(problems.kafka_outage_since(), Some(at(1)));
        problems.clear();
        assert_eq!(problems.kafka_outage_since(), None);
    }

    #[test]
    fn passed_probe_ends_the_outage_of_a_probe() {
        let mut problems = Problems::default();
        problems.note_failed_probe();
        assert!(!problems.record(&Error::retriable("refused"), Instant::now()));
        assert!(problems.clear_probe());
        assert_eq!(problems.cause(), None);
    }

    #[test]
    fn failed_write_outlasts_any_probe() {
        let mut problems = Problems::default();
        problems.record(&Error::retriable("no registry"), Instant::now());
        assert!(!problems.clear_probe());
        problems.note_failed_probe();
        assert!(problems.record(&Error::retriable("refused"), Instant::now()));
        assert_eq!(problems.cause().expect("an outage"), "refused");
        assert!(!problems.clear_probe());
        assert_eq!(problems.cause().expect("an outage"), "no registry");
        assert!(problems.clear());
        assert_eq!(problems.cause(), None);
    }
}
