//! Limits on the size of one command and on the growth of the image.
//!
//! They are checked before a change is proposed and never when it is applied, so replicas with
//! different settings still agree, and an image that is already too large still loads. A change
//! that does not grow the image is always allowed.

use super::BrokerId;
use super::change::{ChangeKind, ConfigsChanged, PartitionRecord};
use super::command::{MetadataCommand, MetadataRejection};
use super::image::{ConfigResource, MetadataImage};
use super::quotas;
use super::usage;
use millrace_config::BrokerConfig;
use std::collections::BTreeMap;
use std::io;
use uuid::Uuid;

/// The maximum size of a command as it is forwarded to the active controller, and of the log entry
/// that results from it. It is well below the size of a log segment and of an RPC frame.
pub const MAX_COMMAND_BYTES: usize = 4 << 20;

/// The number of replicas per command that [`split`] produces. Each takes at most 52 bytes.
const MAX_REPLICAS_PER_COMMAND: usize = 50_000;

/// How far commands may grow the image.
#[derive(Clone, Copy, Debug)]
pub struct MetadataLimits {
    /// `millrace.metadata.max.bytes`
    pub image_bytes: usize,
    /// `millrace.max.replicas.per.broker`
    pub replicas_per_broker: usize,
}

impl MetadataLimits {
    pub const UNLIMITED: MetadataLimits = MetadataLimits {
        image_bytes: usize::MAX,
        replicas_per_broker: usize::MAX,
    };

    pub fn from_config(config: &BrokerConfig) -> MetadataLimits {
        MetadataLimits {
            image_bytes: config.metadata_max_bytes,
            replicas_per_broker: config.max_replicas_per_broker,
        }
    }

    /// Checks that `change` fits in a log entry and does not grow `image` beyond the limits.
    pub(super) fn check(
        self,
        image: &MetadataImage,
        change: &ChangeKind,
    ) -> Result<(), MetadataRejection> {
        if change.encoded_len() > MAX_COMMAND_BYTES {
            return Err(command_too_large());
        }
        let (before, after) = bytes_before_and_after(image, change);
        let total = (image.usage.bytes() + after).saturating_sub(before);
        if after > before && total > self.image_bytes {
            return Err(MetadataRejection::LimitExceeded(format!(
                "the cluster metadata would grow to {total} bytes, but \
                 millrace.metadata.max.bytes is {}: delete topics, configs or quotas, or raise \
                 the setting",
                self.image_bytes
            )));
        }
        for (broker, added) in added_replicas(image, change) {
            let total = image.usage.replicas(broker) + added;
            if total > self.replicas_per_broker {
                return Err(MetadataRejection::LimitExceeded(format!(
                    "broker {broker} would have {total} replicas, but \
                     millrace.max.replicas.per.broker is {}: delete topics, use other brokers, or \
                     raise the setting",
                    self.replicas_per_broker
                )));
            }
        }
        Ok(())
    }
}

/// Checks the size of a command in JSON, the format in which it is forwarded.
pub(super) fn check_command(command: &MetadataCommand) -> Result<(), MetadataRejection> {
    serde_json::to_writer(LimitedSink(MAX_COMMAND_BYTES), command).map_err(|_| command_too_large())
}

fn command_too_large() -> MetadataRejection {
    MetadataRejection::LimitExceeded(format!(
        "the metadata change is larger than {MAX_COMMAND_BYTES} bytes: split it into smaller \
         requests"
    ))
}

/// Discards up to this many bytes, and then fails.
struct LimitedSink(usize);

impl io::Write for LimitedSink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let left = self.0.checked_sub(bytes.len());
        self.0 = left.ok_or(io::ErrorKind::FileTooLarge)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Splits a command that lists a broker's replicas into commands within the size limit. A broker
/// must be able to report any number of replicas, and each is recorded independently.
pub(super) fn split(command: MetadataCommand) -> Vec<MetadataCommand> {
    match command {
        MetadataCommand::MarkCreated { broker, topics } => batches(topics)
            .map(|topics| MetadataCommand::MarkCreated { broker, topics })
            .collect(),
        MetadataCommand::ReplaceReplicas { broker, topics } => batches(topics)
            .map(|topics| MetadataCommand::ReplaceReplicas { broker, topics })
            .collect(),
        other => vec![other],
    }
}

fn batches(topics: BTreeMap<Uuid, Vec<u32>>) -> impl Iterator<Item = BTreeMap<Uuid, Vec<u32>>> {
    let mut replicas = topics
        .into_iter()
        .flat_map(|(id, partitions)| partitions.into_iter().map(move |index| (id, index)));
    std::iter::from_fn(move || {
        let mut batch: BTreeMap<Uuid, Vec<u32>> = BTreeMap::new();
        for (id, index) in replicas.by_ref().take(MAX_REPLICAS_PER_COMMAND) {
            batch.entry(id).or_default().push(index);
        }
        (!batch.is_empty()).then_some(batch)
    })
}

/// Returns the size of the part of the image that `change` affects, without and with the change.
fn bytes_before_and_after(image: &MetadataImage, change: &ChangeKind) -> (usize, usize) {
    match change {
        ChangeKind::TopicCreated(topic) => (
            0,
            usage::topic_bytes(&topic.name, topic.partitions.len(), &topic.configs),
        ),
        ChangeKind::PartitionsAdded(added) => (0, added.partitions.len() * usage::PARTITION_BYTES),
        ChangeKind::ConfigsChanged(record) => config_bytes_before_and_after(image, record),
        ChangeKind::QuotasChanged(record) => {
            quotas::bytes_before_and_after(&image.quotas, &record.entities)
        }
        ChangeKind::AclsChanged(record) => record.bytes_before_and_after(),
        ChangeKind::ScramChanged(record) => image.scram.bytes_before_and_after(record),
        _ => (0, 0),
    }
}

fn config_bytes_before_and_after(image: &MetadataImage, record: &ConfigsChanged) -> (usize, usize) {
    let Ok(resource) = ConfigResource::from_record(record.resource.as_ref()) else {
        return (0, 0);
    };
    let mut configs = image.configs(&resource).cloned().unwrap_or_default();
    let before = usage::resource_bytes(&resource, &configs);
    record.apply_to(&mut configs);
    (before, usage::resource_bytes(&resource, &configs))
}

/// Returns the number of replicas that `change` adds to each broker.
fn added_replicas(image: &MetadataImage, change: &ChangeKind) -> BTreeMap<BrokerId, usize> {
    let (partitions, existing): (&[PartitionRecord], &[BrokerId]) = match change {
        ChangeKind::TopicCreated(topic) => (&topic.partitions, &[]),
        ChangeKind::PartitionsAdded(added) => (&added.partitions, &[]),
        ChangeKind::PartitionReassigned(record) => {
            let id = Uuid::from_slice(&record.id).ok();
            let topic = id.and_then(|id| image.topic_by_id(&id));
            let current = topic.and_then(|topic| topic.partitions.get(record.partition as usize));
            let existing = current.map_or(&[][..], |current| &current.replicas);
            (record.assignment.as_slice(), existing)
        }
        _ => (&[], &[]),
    };
    let mut added = BTreeMap::new();
    for broker in partitions.iter().flat_map(|partition| &partition.replicas) {
        if !existing.contains(broker) {
            *added.entry(*broker).or_default() += 1;
        }
    }
    added
}
