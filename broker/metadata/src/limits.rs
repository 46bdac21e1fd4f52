//! Limits on the size of one command and on the growth of the image.
//!
//! They are checked before a change is proposed and never when it is applied, so replicas with
//! different settings still agree, and an image that is already too large still loads. A change
//! that does not grow the image is always allowed. A tenant may only use its allowance of each
//! limit. Kept topics do not count, because they give way (see [`crate::deleted::eviction`]).
//!
//! A limit that is not configured follows from the memory that the nodes have registered, and not
//! from that of the active controller, which may be a small dedicated one.

use super::BrokerId;
use super::ReplicasByTopic;
use super::acls::{AclRecord, Permission};
use super::change::{ChangeKind, ConfigsChanged, MetadataChange, PartitionRecord};
use super::command::{MetadataCommand, MetadataRejection};
use super::image::{Broker, ConfigResource, MetadataImage};
use super::quotas;
use super::usage;
use millrace_common::memory_plan::MemoryPlan;
use millrace_config::BrokerConfig;
use millrace_limits::{AllowanceRule, Holdings, Ledger};
use std::collections::BTreeMap;
use std::io;
use uuid::Uuid;

/// The maximum size of a command as it is forwarded to the active controller, and of the log entry
/// that results from it. It is well below the size of a log segment and of an RPC frame.
pub const MAX_COMMAND_BYTES: usize = 4 << 20;

/// The number of replicas per command that [`split`] produces. Each takes at most 75 bytes.
const MAX_REPLICAS_PER_COMMAND: usize = 50_000;

/// How far ACLs that deny access may exceed `millrace.metadata.max.bytes`. An offender can thus be
/// denied even if the room for administrators is used up.
const DENIAL_HEADROOM_BYTES: usize = 1 << 20;

/// How far commands may grow the image.
#[derive(Clone, Copy, Debug)]
pub struct MetadataLimits {
    /// `millrace.metadata.max.bytes`, if it is configured.
    pub image_bytes: Option<usize>,
    /// `millrace.max.replicas.per.broker`, if it is configured.
    pub replicas_per_broker: Option<usize>,
    /// `millrace.principal.allowance.percent`
    pub allowances: AllowanceRule,
}

impl MetadataLimits {
    pub const UNLIMITED: MetadataLimits = MetadataLimits {
        image_bytes: Some(usize::MAX),
        replicas_per_broker: Some(usize::MAX),
        allowances: AllowanceRule::DEFAULT,
    };

    pub fn from_config(config: &BrokerConfig) -> MetadataLimits {
        MetadataLimits {
            image_bytes: usize::try_from(config.metadata_max_bytes).ok(),
            replicas_per_broker: usize::try_from(config.max_replicas_per_broker).ok(),
            allowances: AllowanceRule::new(config.principal_allowance_percent),
        }
    }

    /// Returns the limit on the image. Every node holds it, so the smallest node decides.
    pub(crate) fn max_image_bytes(self, image: &MetadataImage) -> usize {
        self.image_bytes
            .unwrap_or_else(|| smallest_plan(image).max_metadata_bytes())
    }

    /// Returns the limit on the replicas of `broker`.
    pub fn max_replicas(self, image: &MetadataImage, broker: BrokerId) -> usize {
        self.replicas_per_broker.unwrap_or_else(|| {
            let plan = image.brokers.get(&broker).and_then(|node| plan_of(node));
            plan.unwrap_or(MemoryPlan::DEFAULT).max_replicas()
        })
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
        let total = (image.usage.live_bytes() + after).saturating_sub(before);
        let is_denial = |acl: &AclRecord| acl.permission == i32::from(Permission::Deny.code());
        let headroom = match change {
            ChangeKind::AclsChanged(acls) if acls.added.iter().all(is_denial) => {
                DENIAL_HEADROOM_BYTES
            }
            _ => 0,
        };
        let limit = self.max_image_bytes(image);
        if after > before && total > limit.saturating_add(headroom) {
            return Err(MetadataRejection::LimitExceeded(format!(
                "the cluster metadata would grow to {total} bytes, but \
                 millrace.metadata.max.bytes is {limit}: delete topics, configs or quotas, or \
                 raise the setting"
            )));
        }
        for (broker, added) in added_replicas(image, change) {
            let total = image.usage.live_replicas(broker) + added;
            let limit = self.max_replicas(image, broker);
            if total > limit {
                return Err(MetadataRejection::LimitExceeded(format!(
                    "broker {broker} would have {total} replicas, but \
                     millrace.max.replicas.per.broker is {limit}: delete topics, use other \
                     brokers, or raise the setting"
                )));
            }
        }
        Ok(())
    }

    /// Checks that a tenant's change leaves the tenant within its allowances. Replicas are limited
    /// on each broker, because one full broker would block the automatic placement of all topics.
    pub(super) fn check_allowance(
        self,
        image: &MetadataImage,
        change: &MetadataChange,
    ) -> Result<(), MetadataRejection> {
        let (Some(tenant), Some(record)) = (change.tenant(), &change.kind) else {
            return Ok(());
        };

        // Apply the change to a copy, to see what the tenant would then hold.
        let mut next = image.clone();
        let applied = next.apply(image.version + 1, change);
        debug_assert!(applied.is_ok(), "{applied:?}");

        let check = |held: usize, total: usize, capacity, unit: &str, setting: &str| {
            let allowance = self
                .allowances
                .tenant_limit(capacity, total.saturating_sub(held));
            if held <= allowance {
                return Ok(());
            }
            Err(MetadataRejection::LimitExceeded(format!(
                "{tenant} would hold {held} {unit}, but its allowance of {setting} is \
                 {allowance}: delete topics or configs, or raise that setting or \
                 millrace.principal.allowance.percent"
            )))
        };

        let held = next.owners.total(tenant);
        if next.usage.live_bytes() > image.usage.live_bytes() {
            let unit = "bytes of metadata";
            let setting = "millrace.metadata.max.bytes";
            check(
                held.bytes,
                next.usage.live_bytes(),
                self.max_image_bytes(image),
                unit,
                setting,
            )?;
        }

        for broker in added_replicas(image, record).into_keys() {
            let held = held.replicas(broker);
            let total = next.usage.live_replicas(broker);
            let unit = format!("replicas on broker {broker}");
            let setting = "millrace.max.replicas.per.broker";
            check(
                held,
                total,
                self.max_replicas(image, broker),
                &unit,
                setting,
            )?;
        }
        Ok(())
    }

    /// Returns the label and the ledger of the image's bytes and of a broker's replicas, for
    /// metrics. What administrators have created has the empty name.
    pub fn pools(self, image: &MetadataImage, broker: BrokerId) -> [(&'static str, Ledger); 2] {
        let mut bytes = Holdings::default();
        let mut replicas = Holdings::default();
        for (tenant, held) in image.owners.totals() {
            bytes.add(tenant, held.bytes);
            replicas.add(tenant, held.replicas(broker));
        }
        let no_tenant = Default::default();
        bytes.add(
            &no_tenant,
            image.usage.live_bytes().saturating_sub(bytes.total()),
        );
        replicas.add(
            &no_tenant,
            image
                .usage
                .live_replicas(broker)
                .saturating_sub(replicas.total()),
        );

        let ledger =
            |capacity, holdings| Ledger::with_holdings(capacity, self.allowances, holdings);
        [
            ("metadata", ledger(self.max_image_bytes(image), bytes)),
            (
                "replicas",
                ledger(self.max_replicas(image, broker), replicas),
            ),
        ]
    }
}

fn plan_of(node: &Broker) -> Option<MemoryPlan> {
    let total_bytes = usize::try_from(node.memory_bytes).ok()?;
    (total_bytes > 0).then_some(MemoryPlan { total_bytes })
}

/// Returns the plan of the node with the least memory, among those whose memory is known.
fn smallest_plan(image: &MetadataImage) -> MemoryPlan {
    let plans = image.brokers.values().filter_map(|node| plan_of(node));
    let smallest = plans.min_by_key(|plan| plan.total_bytes);
    smallest.unwrap_or(MemoryPlan::DEFAULT)
}

impl MetadataCommand {
    /// Estimates the size of the command or of its log entry, whichever is larger.
    pub fn estimated_bytes(&self) -> usize {
        let partitions = match self {
            MetadataCommand::CreateTopic(new) => new.partitions,
            MetadataCommand::AddPartitions { total, .. } => *total,
            _ => 0,
        };
        let bytes = check_command(self).unwrap_or(MAX_COMMAND_BYTES);
        bytes + partitions as usize * usage::PARTITION_BYTES
    }
}

/// Checks and returns the size of a command in JSON, the format in which it is forwarded.
pub(super) fn check_command(command: &MetadataCommand) -> Result<usize, MetadataRejection> {
    let mut sink = LimitedSink(MAX_COMMAND_BYTES);
    serde_json::to_writer(&mut sink, command).map_err(|_| command_too_large())?;
    Ok(MAX_COMMAND_BYTES - sink.0)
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

fn batches(topics: ReplicasByTopic) -> impl Iterator<Item = ReplicasByTopic> {
    let mut replicas = topics
        .into_iter()
        .flat_map(|(id, partitions)| partitions.into_iter().map(move |replica| (id, replica)));
    std::iter::from_fn(move || {
        let mut batch = ReplicasByTopic::new();
        for (id, (index, peer)) in replicas.by_ref().take(MAX_REPLICAS_PER_COMMAND) {
            batch.entry(id).or_default().insert(index, peer);
        }
        (!batch.is_empty()).then_some(batch)
    })
}

/// Returns the size of the part of the image that `change` affects, without and with the change.
pub(crate) fn bytes_before_and_after(image: &MetadataImage, change: &ChangeKind) -> (usize, usize) {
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
        ChangeKind::TokensChanged(record) => image.tokens.bytes_before_and_after(record),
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
pub(crate) fn added_replicas(
    image: &MetadataImage,
    change: &ChangeKind,
) -> BTreeMap<BrokerId, usize> {
    let (partitions, existing): (&[PartitionRecord], &[BrokerId]) = match change {
        ChangeKind::TopicCreated(topic) => (&topic.partitions, &[]),
        ChangeKind::PartitionsAdded(added) => (&added.partitions, &[]),
        ChangeKind::PartitionReassigned(record) => {
            let id = Uuid::from_slice(&record.id).ok();
            let topic = id.and_then(|id| image.stored_topic(&id));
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
