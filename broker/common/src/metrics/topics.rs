//! Per-topic traffic counters, with a limit on the number of distinct topic labels.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The label shared by all topics beyond the limit. A topic with this name is also counted under
/// it.
pub const OTHER: &str = "_other";

#[derive(Debug)]
pub struct TopicMetrics {
    max: usize,
    /// Topics with their own label, at most `max`.
    named: Mutex<BTreeMap<Arc<str>, Arc<TopicCounters>>>,
    other: Arc<TopicCounters>,
}

/// One topic's counters. The hosted topic holds a reference, so requests need no lookup.
#[derive(Debug)]
pub struct TopicCounters {
    /// The value of the `topic` label.
    pub label: Arc<str>,
    produced_bytes: AtomicU64,
    produced_batches: AtomicU64,
    produced_records: AtomicU64,
    fetched_bytes: AtomicU64,
}

/// A point-in-time copy of a topic's counters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicTraffic {
    pub label: Arc<str>,
    pub produced_bytes: u64,
    pub produced_batches: u64,
    pub produced_records: u64,
    pub fetched_bytes: u64,
}

impl TopicMetrics {
    pub fn new(max: usize) -> TopicMetrics {
        TopicMetrics {
            max,
            named: Mutex::default(),
            other: Arc::new(TopicCounters::new(OTHER)),
        }
    }

    /// Returns a topic's counters. The first `max` topics get their own label. Later ones share
    /// [`OTHER`], unless a deletion has freed a label by the time they are looked up again.
    pub fn for_topic(&self, name: &str) -> Arc<TopicCounters> {
        let mut named = self.named.lock();
        if let Some(counters) = named.get(name) {
            return counters.clone();
        }
        if named.len() >= self.max || name == OTHER {
            return self.other.clone();
        }
        let counters = Arc::new(TopicCounters::new(name));
        named.insert(counters.label.clone(), counters.clone());
        counters
    }

    /// Returns the counters of the topics that have no label of their own.
    pub fn other(&self) -> Arc<TopicCounters> {
        self.other.clone()
    }

    /// Drops the counters of deleted topics.
    pub fn retain(&self, exists: impl Fn(&str) -> bool) {
        self.named.lock().retain(|name, _| exists(name));
    }

    /// Returns all counters sorted by label, with [`OTHER`] last.
    pub fn read(&self) -> Vec<TopicTraffic> {
        let named = self.named.lock();
        named
            .values()
            .chain([&self.other])
            .map(|counters| counters.read())
            .collect()
    }
}

impl TopicCounters {
    fn new(label: &str) -> TopicCounters {
        TopicCounters {
            label: label.into(),
            produced_bytes: AtomicU64::new(0),
            produced_batches: AtomicU64::new(0),
            produced_records: AtomicU64::new(0),
            fetched_bytes: AtomicU64::new(0),
        }
    }

    /// Records one appended batch.
    pub fn produced(&self, bytes: usize, records: u64) {
        self.produced_bytes
            .fetch_add(bytes as u64, Ordering::Relaxed);
        self.produced_batches.fetch_add(1, Ordering::Relaxed);
        self.produced_records.fetch_add(records, Ordering::Relaxed);
    }

    pub fn fetched(&self, bytes: usize) {
        self.fetched_bytes
            .fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn read(&self) -> TopicTraffic {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        TopicTraffic {
            label: self.label.clone(),
            produced_bytes: get(&self.produced_bytes),
            produced_batches: get(&self.produced_batches),
            produced_records: get(&self.produced_records),
            fetched_bytes: get(&self.fetched_bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(topics: &TopicMetrics) -> Vec<String> {
        topics
            .read()
            .iter()
            .map(|traffic| traffic.label.to_string())
            .collect()
    }

    #[test]
    fn topics_beyond_the_bound_are_counted_together() {
        let topics = TopicMetrics::new(2);
        topics.for_topic("a").produced(10, 1);
        topics.for_topic("b");
        topics.for_topic("c").produced(30, 3);
        topics.for_topic("d").produced(40, 4);
        topics.for_topic("a").produced(1, 1);
        assert_eq!(labels(&topics), ["a", "b", OTHER]);
        let bytes: Vec<u64> = topics
            .read()
            .iter()
            .map(|traffic| traffic.produced_bytes)
            .collect();
        assert_eq!(bytes, [11, 0, 70]);
    }

    #[test]
    fn deleted_topic_frees_its_label() {
        let topics = TopicMetrics::new(1);
        topics.for_topic("a").produced(10, 1);
        topics.retain(|name| name != "a");
        topics.for_topic("b");
        assert_eq!(labels(&topics), ["b", OTHER]);
        assert_eq!(&*topics.for_topic("a").label, OTHER);
    }

    #[test]
    fn topic_named_other_gets_no_duplicate_series() {
        let topics = TopicMetrics::new(5);
        topics.for_topic(OTHER).produced(1, 1);
        assert_eq!(labels(&topics), [OTHER]);
    }
}
