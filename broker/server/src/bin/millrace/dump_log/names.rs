//! Maps raft group IDs to partition names, using the metadata. Deleted topics are included.

use super::metadata;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::GROUP;
use millrace_metadata::change::{ChangeKind, MetadataSnapshot, PartitionRecord, TopicRecord};
use millrace_rocksdb::directory::{ReadOnlyLogDir, SegmentFile};
use millrace_storage::log::Record;
use std::collections::HashMap;
use std::collections::btree_map::{BTreeMap, Entry};

/// Kafka's name for the metadata partition.
const METADATA_PARTITION: &str = "__cluster_metadata-0";

#[derive(Debug, Default)]
pub struct PartitionNames {
    partitions: BTreeMap<RaftGroupId, (String, usize)>,
    /// Each topic's name and number of known partitions, by topic ID.
    topics: HashMap<Vec<u8>, (String, usize)>,
}

impl PartitionNames {
    /// Returns the group's partition name, or `None` if the metadata read so far does not mention
    /// it.
    pub fn get(&self, group: RaftGroupId) -> Option<String> {
        if group == GROUP {
            return Some(METADATA_PARTITION.to_owned());
        }
        let (topic, partition) = self.partitions.get(&group)?;
        Some(format!("{topic}-{partition}"))
    }

    /// Returns a sort key that puts unknown groups last.
    pub fn sort_key(&self, group: RaftGroupId) -> (bool, Option<&(String, usize)>, RaftGroupId) {
        let known = self.partitions.get(&group);
        (known.is_none() && group != GROUP, known, group)
    }

    /// Loads names from the metadata snapshot in a log directory.
    pub fn load_snapshot(&mut self, directory: &ReadOnlyLogDir) {
        let row = directory.groups.get(&GROUP);
        let Some(snapshot) = row.and_then(|row| metadata::snapshot(&row.state_machine)) else {
            return;
        };
        self.add_snapshot(snapshot);
    }

    fn add_snapshot(&mut self, snapshot: MetadataSnapshot) {
        for topic in snapshot.topics {
            self.add_topic(topic);
        }
    }

    /// Loads names from the metadata entries in a segment. Corruption is reported later, when the
    /// segment is dumped.
    pub fn load_segment(&mut self, segment: &SegmentFile) {
        let _ = segment.visit(&mut |_, record| self.load_record(&record));
    }

    pub fn load_record(&mut self, record: &Record) {
        let Record::Entry {
            group: GROUP,
            entry,
        } = record
        else {
            return;
        };
        match metadata::change(entry).and_then(|change| change.kind) {
            Some(ChangeKind::TopicCreated(topic)) => {
                self.add_topic(topic);
            }
            Some(ChangeKind::PartitionsAdded(added)) => self.add(&added.id, &added.partitions),
            _ => {}
        }
    }

    fn add_topic(&mut self, topic: TopicRecord) {
        let id = topic.id.clone();
        self.topics.entry(id).or_insert((topic.name, 0));
        self.add(&topic.id, &topic.partitions);
    }

    fn add(&mut self, id: &[u8], partitions: &[PartitionRecord]) {
        let Some((name, count)) = self.topics.get_mut(id) else {
            return;
        };
        for partition in partitions {
            // A partition can appear in both the snapshot and the log.
            if let Entry::Vacant(unknown) = self.partitions.entry(RaftGroupId(partition.group)) {
                unknown.insert((name.clone(), *count));
                *count += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_metadata::change::{MetadataChange, PartitionsAdded};
    use prost::Message as _;
    use raft::eraftpb::Entry;

    fn partitions(groups: &[u64]) -> Vec<PartitionRecord> {
        let partition = |group: &u64| PartitionRecord {
            group: *group,
            ..PartitionRecord::default()
        };
        groups.iter().map(partition).collect()
    }

    fn created(groups: &[u64]) -> TopicRecord {
        TopicRecord {
            id: vec![7; 16],
            name: "t".to_owned(),
            partitions: partitions(groups),
            ..TopicRecord::default()
        }
    }

    fn record(kind: ChangeKind) -> Record {
        let mut entry = Entry::default();
        entry.data = MetadataChange {
            kind: Some(kind),
            ..MetadataChange::default()
        }
        .encode_to_vec()
        .into();
        Record::Entry {
            group: GROUP,
            entry,
        }
    }

    #[test]
    fn partition_in_snapshot_and_log_is_counted_once() {
        let mut names = PartitionNames::default();
        names.add_snapshot(MetadataSnapshot {
            topics: vec![created(&[1, 2, 5])],
            ..MetadataSnapshot::default()
        });
        let added = |groups: &[u64]| {
            record(ChangeKind::PartitionsAdded(PartitionsAdded {
                id: vec![7; 16],
                partitions: partitions(groups),
                is_manual: false,
            }))
        };
        names.load_record(&record(ChangeKind::TopicCreated(created(&[1, 2]))));
        names.load_record(&added(&[5]));
        names.load_record(&added(&[9]));
        let named = [1, 2, 5, 9, 10].map(|group| names.get(RaftGroupId(group)));
        let expected = ["t-0", "t-1", "t-2", "t-3"].map(|name| Some(name.to_owned()));
        assert_eq!(named[..4], expected);
        assert_eq!(named[4], None);
    }
}
