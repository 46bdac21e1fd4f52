//! The names of recently deleted topics, by ID.
//!
//! A request that identifies a topic by ID is authorized by the topic's name. With these names, a
//! client that still uses a deleted topic's ID gets a retriable error instead of a denial.

use millrace_limits::Holdings;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

const MAX_DELETED_TOPICS: usize = 1_000;

#[derive(Clone, PartialEq, prost::Message)]
pub struct DeletedTopicRecord {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(string, tag = "2")]
    pub name: String,
    /// The log index of the deletion.
    #[prost(uint64, tag = "3")]
    pub index: u64,
    /// The tenant that deleted the topic. Empty for an administrator, or if it is unknown.
    #[prost(string, tag = "4")]
    pub tenant: String,
}

#[derive(Clone, Debug)]
struct DeletedTopic {
    name: Arc<str>,
    index: u64,
    tenant: Arc<str>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct DeletedTopics(Arc<BTreeMap<Uuid, DeletedTopic>>);

impl DeletedTopics {
    pub fn name(&self, id: &Uuid) -> Option<&str> {
        self.0.get(id).map(|topic| &*topic.name)
    }

    /// Adds a topic. If there are too many, drops the oldest deletion of the tenant with the most.
    pub fn insert(&mut self, id: Uuid, name: &str, index: u64, tenant: &str) {
        let topics = Arc::make_mut(&mut self.0);
        topics.insert(
            id,
            DeletedTopic {
                name: name.into(),
                index,
                tenant: tenant.into(),
            },
        );
        if topics.len() > MAX_DELETED_TOPICS {
            let mut counts = Holdings::default();
            counts.extend(topics.values().map(|topic| (&topic.tenant, 1)));
            let rank =
                |topic: &&DeletedTopic| (Reverse(counts.held_by(&topic.tenant)), topic.index);
            let evicted = topics.values().min_by_key(rank).map(|topic| topic.index);
            topics.retain(|_, topic| Some(topic.index) != evicted);
        }
    }

    pub fn records(&self) -> Vec<DeletedTopicRecord> {
        let record = |(id, topic): (&Uuid, &DeletedTopic)| DeletedTopicRecord {
            id: id.as_bytes().to_vec(),
            name: topic.name.to_string(),
            index: topic.index,
            tenant: topic.tenant.to_string(),
        };
        self.0.iter().map(record).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_deletion_is_dropped_first() {
        let mut deleted = DeletedTopics::default();
        let id = |index: u64| Uuid::from_u128(u128::MAX - u128::from(index));
        for index in 0..=MAX_DELETED_TOPICS as u64 {
            deleted.insert(id(index), "t", index, "");
        }
        assert_eq!(
            (deleted.name(&id(0)), deleted.name(&id(1))),
            (None, Some("t"))
        );
    }
}
