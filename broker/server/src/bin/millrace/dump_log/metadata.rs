//! Formats metadata changes as JSON, in the style of `kafka-dump-log --cluster-metadata-decoder`.

use millrace_common::entry::SnapshotHeader;
use millrace_metadata::acls::AclRecord;
use millrace_metadata::change::{
    BrokerRecord, ChangeKind, ConfigsChanged, EndpointRecord, MetadataChange, MetadataSnapshot,
    PartitionElected, PartitionRecord, ResourceRecord, TopicDeleted, TopicReplicas,
};
use millrace_metadata::deleted::KeptTopicsRemoved;
use millrace_metadata::{EntityQuotas, QuotaNameRecord, ScramRecord};
use millrace_wire::uuid::{self, Uuid};
use prost::Message as _;
use raft::eraftpb::{Entry, EntryType};
use serde_json::{Value, json};

/// Decodes the metadata snapshot stored in the metadata group's row.
pub fn snapshot(state: &[u8]) -> Option<MetadataSnapshot> {
    MetadataSnapshot::decode(state.get(SnapshotHeader::LEN..)?).ok()
}

/// Decodes the change in a metadata log entry. Returns `None` if the entry has no valid change.
pub fn change(entry: &Entry) -> Option<MetadataChange> {
    let is_change = entry.entry_type == EntryType::EntryNormal && !entry.data.is_empty();
    is_change.then(|| MetadataChange::decode(&*entry.data).ok())?
}

/// Formats a change as `{"type":"TopicCreated","data":{...}}`.
pub fn to_json(change: &MetadataChange) -> Value {
    let Some(kind) = &change.kind else {
        return json!({ "type": "Unknown" });
    };

    let (name, data) = match kind {
        ChangeKind::BrokerRegistered(record) => ("BrokerRegistered", broker(record)),
        ChangeKind::TopicCreated(record) => (
            "TopicCreated",
            json!({
                "name": record.name,
                "topicId": id(&record.id),
                "partitions": partitions(&record.partitions),
                "configs": record.configs,
            }),
        ),
        ChangeKind::TopicDeleted(record) => ("TopicDeleted", deletion(record)),
        ChangeKind::TopicUndeleted(record) => (
            "TopicUndeleted",
            json!({
                "topicId": id(&record.id),
                "name": record.name,
                "replaced": record.replaced.as_ref().map(deletion),
            }),
        ),
        ChangeKind::KeptTopicsMeasured(record) => {
            let topics = record.topics.iter();
            let sizes =
                topics.map(|topic| json!({ "topicId": id(&topic.id), "bytes": topic.size.bytes }));
            let data = json!({ "brokerId": record.broker, "topics": Vec::from_iter(sizes) });
            ("KeptTopicsMeasured", data)
        }
        ChangeKind::KeptTopicsRemoved(record) => ("KeptTopicsRemoved", removal(record)),
        ChangeKind::PartitionsAdded(record) => (
            "PartitionsAdded",
            json!({ "topicId": id(&record.id), "partitions": partitions(&record.partitions) }),
        ),
        ChangeKind::ConfigsChanged(record) => ("ConfigsChanged", configs(record)),
        ChangeKind::ProducerIdsAllocated(record) => (
            "ProducerIdsAllocated",
            json!({ "nextProducerId": record.next }),
        ),
        ChangeKind::ReplicasCreated(record) => (
            "ReplicasCreated",
            json!({
                "brokerId": record.broker,
                "topics": record.topics.iter().map(topic_replicas).collect::<Vec<_>>(),
            }),
        ),
        ChangeKind::ReplicasReplaced(record) => (
            "ReplicasReplaced",
            json!({
                "brokerId": record.broker,
                "topics": record.topics.iter().map(topic_replicas).collect::<Vec<_>>(),
            }),
        ),
        ChangeKind::PartitionReassigned(record) => (
            "PartitionReassigned",
            json!({
                "topicId": id(&record.id),
                "partition": record.partition,
                "assignment": partitions(record.assignment.as_slice()),
            }),
        ),
        ChangeKind::UncleanLeaderElected(record) => (
            "UncleanLeaderElected",
            json!({
                "topicId": id(&record.id),
                "partition": record.partition,
                "term": election_term(record),
                "assignment": partitions(record.assignment.as_slice()),
            }),
        ),
        ChangeKind::QuotasChanged(record) => (
            "QuotasChanged",
            json!({ "quotas": record.entities.iter().map(quotas).collect::<Vec<_>>() }),
        ),
        ChangeKind::AclsChanged(record) => (
            "AclsChanged",
            json!({ "added": acls(&record.added), "removed": acls(&record.removed) }),
        ),
        ChangeKind::ScramChanged(record) => (
            "ScramChanged",
            json!({ "upserted": users(&record.upserted), "deleted": users(&record.deleted) }),
        ),
        ChangeKind::TokensChanged(record) => (
            "TokensChanged",
            json!({ "upserted": record.upserted, "removed": record.removed }),
        ),
        ChangeKind::FeaturesChanged(record) => {
            ("FeaturesChanged", json!({ "levels": record.levels }))
        }
        ChangeKind::BrokerStatesChanged(record) => {
            let brokers = record
                .brokers
                .iter()
                .map(|it| json!({ "brokerId": it.id, "state": it.state }));
            (
                "BrokerStatesChanged",
                json!({ "brokers": Vec::from_iter(brokers) }),
            )
        }
        ChangeKind::DemotionsChanged(record) => (
            "DemotionsChanged",
            json!({ "brokerIds": record.brokers, "isDemoted": record.is_demoted }),
        ),
        ChangeKind::TopicPinChanged(record) => (
            "TopicPinChanged",
            json!({ "topicId": id(&record.id), "isPinned": record.is_pinned }),
        ),
        ChangeKind::PromotionChanged(record) => {
            let source_id = record.source_id.as_ref().map(|source_id| id(source_id));
            (
                "PromotionChanged",
                json!({ "topic": record.topic, "sourceTopicId": source_id }),
            )
        }
        ChangeKind::RemoteChanged(record) => ("RemoteChanged", json!(record.change)),
        ChangeKind::VotingExclusionChanged(record) => (
            "VotingExclusionChanged",
            json!({ "brokerId": record.broker, "isExcluded": record.is_excluded }),
        ),
        ChangeKind::BrokerUnregistered(record) => {
            ("BrokerUnregistered", json!({ "brokerId": record.id }))
        }
    };

    let mut json = json!({ "type": name, "data": data });
    if let Some(evicted) = &change.evicted {
        json["evicted"] = removal(evicted);
    }
    if let Some(requester) = &change.requester {
        json["principal"] = json!(requester.principal);
    }
    json
}

fn deletion(record: &TopicDeleted) -> Value {
    json!({
        "topicId": id(&record.id),
        "isKept": record.deletion.is_some(),
        "isPurge": record.is_purge,
    })
}

fn removal(record: &KeptTopicsRemoved) -> Value {
    let ids = Vec::from_iter(record.ids.iter().map(|topic| id(topic)));
    json!({ "topicIds": ids, "cause": format!("{:?}", record.cause()) })
}

fn broker(record: &BrokerRecord) -> Value {
    let endpoint = |endpoint: &EndpointRecord| {
        json!({
            "name": endpoint.listener,
            "securityProtocol": endpoint.protocol,
            "host": endpoint.host,
            "port": endpoint.port,
        })
    };
    json!({
        "brokerId": record.id,
        "endPoints": record.endpoints.iter().map(endpoint).collect::<Vec<_>>(),
        "rack": record.rack,
    })
}

fn partitions(records: &[PartitionRecord]) -> Vec<Value> {
    let partition = |record: &PartitionRecord| {
        json!({
            "group": record.group,
            "replicas": record.replicas,
            "peers": record.peers,
            "adding": record.adding,
            "removing": record.removing,
            "created": record.created,
        })
    };
    records.iter().map(partition).collect()
}

fn election_term(record: &PartitionElected) -> Option<u64> {
    Some(record.assignment.as_ref()?.unclean_elections.last()?.term)
}

fn configs(record: &ConfigsChanged) -> Value {
    let resource = match &record.resource {
        Some(ResourceRecord::Topic(bytes)) => json!({ "topicId": id(bytes) }),
        Some(ResourceRecord::Broker(broker)) => json!({ "brokerId": broker }),
        Some(ResourceRecord::AllBrokers(_)) => json!({ "brokerId": "" }),
        Some(ResourceRecord::Group(group)) => json!({ "group": group }),
        Some(ResourceRecord::ClientMetrics(name)) => json!({ "clientMetrics": name }),
        None => Value::Null,
    };
    json!({ "resource": resource, "set": record.set, "removed": record.removed })
}

fn quotas(record: &EntityQuotas) -> Value {
    let kinds = [
        ("user", &record.user),
        ("client-id", &record.client_id),
        ("ip", &record.ip),
    ];
    let part = |(kind, name): (&str, &Option<QuotaNameRecord>)| {
        let name = name.as_ref()?;
        Some(json!({ "entityType": kind, "entityName": name.name }))
    };
    let entity: Vec<Value> = kinds.into_iter().filter_map(part).collect();
    json!({ "entity": entity, "set": record.set, "removed": record.removed })
}

fn acls(records: &[AclRecord]) -> Vec<String> {
    let text = |record: &AclRecord| {
        record
            .to_acl()
            .map_or_else(|_| format!("{record:?}"), |acl| acl.to_string())
    };
    records.iter().map(text).collect()
}

/// Omits the salts and keys.
fn users(records: &[ScramRecord]) -> Vec<Value> {
    let user = |record: &ScramRecord| json!({ "name": record.user, "mechanism": record.mechanism });
    records.iter().map(user).collect()
}

fn topic_replicas(topic: &TopicReplicas) -> Value {
    json!({ "topicId": id(&topic.id), "partitions": topic.partitions })
}

fn id(bytes: &[u8]) -> String {
    match Uuid::from_slice(bytes) {
        Ok(uuid) => uuid::to_text(uuid),
        Err(_) => format!("{bytes:02x?}"),
    }
}
