//! The names of recently deleted topics, by ID.
//!
//! A request that identifies a topic by ID is authorized by the topic's name. With these names, a
//! client that still uses a deleted topic's ID gets a retriable error instead of a denial.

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
}

#[derive(Clone, Debug, Default)]
pub(super) struct DeletedTopics(Arc<BTreeMap<Uuid, (u64, Arc<str>)>>);

impl DeletedTopics {
    pub fn name(&self, id: &Uuid) -> Option<&str> {
        self.0.get(id).map(|(_, name)| &**name)
    }

    /// Adds a topic, and drops the oldest deletion if there are too many.
    pub fn insert(&mut self, id: Uuid, name: &str, index: u64) {
        let topics = Arc::make_mut(&mut self.0);
        topics.insert(id, (index, name.into()));
        if topics.len() > MAX_DELETED_TOPICS {
            let oldest = topics.values().map(|(index, _)| *index).min();
            topics.retain(|_, (index, _)| Some(*index) != oldest);
        }
    }

    pub fn records(&self) -> Vec<DeletedTopicRecord> {
        let record = |(id, (index, name)): (&Uuid, &(u64, Arc<str>))| DeletedTopicRecord {
            id: id.as_bytes().to_vec(),
            name: name.to_string(),
            index: *index,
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
            deleted.insert(id(index), "t", index);
        }
        assert_eq!(
            (deleted.name(&id(0)), deleted.name(&id(1))),
            (None, Some("t"))
        );
    }
}
