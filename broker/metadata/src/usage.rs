//! Estimates the memory that an image costs a broker, and counts the replicas of each broker.
//!
//! The estimate includes what other components derive from the image, such as the quota table. Text
//! counts at least twice, so a snapshot is at most about half as large as the estimate.

use super::BrokerId;
use super::acls::AclRecord;
use super::image::{ConfigResource, Partition, Topic};
use super::quotas::{QuotaEntity, QuotaName, QuotaValues};
use super::scram::ScramRecord;
use super::tokens::DelegationToken;
use std::collections::BTreeMap;

/// The fixed cost of a topic, config resource or quota entity: its map nodes and index entries.
const OBJECT_BYTES: usize = 1024;
pub(super) const PARTITION_BYTES: usize = 256;
/// The fixed cost of a config value, of an item in a list, or of a quota value.
const VALUE_BYTES: usize = 64;
/// The fixed cost of an ACL, a SCRAM credential or a delegation token.
const ACCESS_RECORD_BYTES: usize = 640;
/// The largest compiled regular expression in a client metrics subscription.
const PATTERN_BYTES: usize = 1 << 20;

/// Running totals, which the image updates with each change. They include the kept topics, unless a
/// method's name says `live`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageUsage {
    bytes: usize,
    kept_bytes: usize,
    partitions: usize,
    replicas: ReplicaCounts,
    kept_replicas: ReplicaCounts,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ReplicaCounts(BTreeMap<BrokerId, usize>);

impl ReplicaCounts {
    fn get(&self, broker: BrokerId) -> usize {
        self.0.get(&broker).copied().unwrap_or(0)
    }

    fn add(&mut self, partition: &Partition) {
        for broker in &partition.replicas {
            *self.0.entry(*broker).or_default() += 1;
        }
    }

    fn remove(&mut self, partition: &Partition) {
        for broker in &partition.replicas {
            match self.get(*broker) {
                0 | 1 => self.0.remove(broker),
                count => self.0.insert(*broker, count - 1),
            };
        }
    }
}

impl ImageUsage {
    /// Returns the estimate that `millrace.metadata.max.bytes` limits.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn live_bytes(&self) -> usize {
        self.bytes - self.kept_bytes
    }

    pub fn partitions(&self) -> usize {
        self.partitions
    }

    /// Returns the number of replicas that are assigned to `broker`.
    pub fn replicas(&self, broker: BrokerId) -> usize {
        self.replicas.get(broker)
    }

    pub fn live_replicas(&self, broker: BrokerId) -> usize {
        self.replicas(broker) - self.kept_replicas(broker)
    }

    pub fn kept_replicas(&self, broker: BrokerId) -> usize {
        self.kept_replicas.get(broker)
    }

    /// Records that a part of the image changed its size.
    pub(super) fn resize(&mut self, before: usize, after: usize) {
        self.bytes = (self.bytes + after).saturating_sub(before);
    }

    pub(super) fn resize_topic(&mut self, before: Option<&Topic>, after: Option<&Topic>) {
        self.resize(before.map_or(0, bytes_of), after.map_or(0, bytes_of));

        let kept_bytes =
            |topic: Option<&Topic>| topic.filter(|topic| topic.is_kept()).map_or(0, bytes_of);
        self.kept_bytes = self.kept_bytes + kept_bytes(after) - kept_bytes(before);
    }

    pub(super) fn add_partition(&mut self, partition: &Partition, is_kept: bool) {
        self.partitions += 1;
        self.replicas.add(partition);
        if is_kept {
            self.kept_replicas.add(partition);
        }
    }

    pub(super) fn remove_partition(&mut self, partition: &Partition, is_kept: bool) {
        self.partitions -= 1;
        self.replicas.remove(partition);
        if is_kept {
            self.kept_replicas.remove(partition);
        }
    }
}

fn bytes_of(topic: &Topic) -> usize {
    topic_bytes(&topic.name, topic.partitions.len(), &topic.configs)
}

pub(super) fn topic_bytes(
    name: &str,
    partitions: usize,
    configs: &BTreeMap<String, String>,
) -> usize {
    OBJECT_BYTES + 2 * name.len() + partitions * PARTITION_BYTES + config_bytes(configs)
}

fn config_bytes(configs: &BTreeMap<String, String>) -> usize {
    let bytes = |(name, value): (&String, &String)| {
        2 * (name.len() + value.len()) + value.split(',').count() * VALUE_BYTES
    };
    configs.iter().map(bytes).sum()
}

/// Returns the size of a resource's configs. A resource without configs is not stored.
pub(super) fn resource_bytes(
    resource: &ConfigResource,
    configs: &BTreeMap<String, String>,
) -> usize {
    if configs.is_empty() {
        return 0;
    }
    let own = match resource {
        ConfigResource::Topic(_) => 0,
        ConfigResource::Broker(_) | ConfigResource::AllBrokers => OBJECT_BYTES,
        ConfigResource::Group(name) => OBJECT_BYTES + 2 * name.len(),
        ConfigResource::ClientMetrics(name) => {
            let patterns = configs
                .get("match")
                .map_or(0, |list| list.matches('=').count());
            OBJECT_BYTES + 2 * name.len() + patterns * PATTERN_BYTES
        }
    };
    own + config_bytes(configs)
}

/// Returns the size of an entity's quotas. The quota table copies the names once per value.
pub(super) fn quota_bytes(entity: &QuotaEntity, values: &QuotaValues) -> usize {
    if values.is_empty() {
        return 0;
    }
    let name_bytes: usize = [&entity.user, &entity.client_id, &entity.ip]
        .into_iter()
        .flatten()
        .filter_map(QuotaName::name)
        .map(str::len)
        .sum();
    OBJECT_BYTES + name_bytes + values.len() * (name_bytes + VALUE_BYTES)
}

pub(super) fn acl_bytes(acl: &AclRecord) -> usize {
    ACCESS_RECORD_BYTES + 2 * (acl.name.len() + acl.principal.len() + acl.host.len())
}

pub(super) fn scram_bytes(credential: &ScramRecord) -> usize {
    ACCESS_RECORD_BYTES + 2 * (credential.user.len() + credential.salt.len())
}

pub(super) fn token_bytes(token: &DelegationToken) -> usize {
    let user_bytes: usize = token.users().map(|user| VALUE_BYTES + 2 * user.len()).sum();
    ACCESS_RECORD_BYTES + user_bytes
}
