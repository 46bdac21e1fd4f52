//! AlterReplicaLogDirs: moves a replica to another log directory on this broker (KIP-113).
//!
//! The response reports whether the move was accepted. The move runs in the background, and
//! DescribeLogDirs shows its progress. Naming the replica's current directory cancels a move.

use crate::{Broker, Reply, RequestContext, code, text};
use millrace_cluster::reconcile::HostedTopics;
use millrace_metadata::Requester;
use millrace_metadata::acls::ResourceType;
use millrace_security::{AuditLog, AuditedChange, StartedChange};
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use millrace_wire::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, TopicName};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub async fn handle(
    ctx: &RequestContext,
    request: AlterReplicaLogDirsRequest,
) -> Reply<AlterReplicaLogDirsResponse> {
    // If a replica is listed under two directories, the last one wins, as in Kafka.
    let mut target: BTreeMap<String, BTreeMap<i32, String>> = BTreeMap::new();
    for directory in &request.dirs {
        for topic in &directory.topics {
            let topic_targets = target.entry(topic.name.to_string()).or_default();
            topic_targets.extend(
                topic
                    .partitions
                    .iter()
                    .map(|index| (*index, directory.path.to_string())),
            );
        }
    }
    let broker = ctx.broker.clone();
    let requester = ctx.requester();
    let audit = ctx.caller.audit.clone();
    // Canceling a move blocks until the move has stopped.
    let work =
        tokio::task::spawn_blocking(move || move_replicas(&broker, &audit, &requester, target));
    let mut response = AlterReplicaLogDirsResponse::default();
    match work.await {
        Ok(results) => response.results = results,
        Err(error) => tracing::error!(%error, "failed to move replicas between log directories"),
    }
    Reply::Response(response)
}

fn move_replicas(
    broker: &Broker,
    audit: &AuditLog,
    requester: &Requester,
    target: BTreeMap<String, BTreeMap<i32, String>>,
) -> Vec<AlterReplicaLogDirTopicResult> {
    let log_dirs = LogDirPaths::snapshot(broker);
    let hosting = broker.replicas.hosted();

    let move_topic = |(topic, partitions): (String, BTreeMap<i32, String>)| {
        let move_partition = |(index, path): (i32, String)| {
            let mut result = AlterReplicaLogDirPartitionResult::default();
            result.partition_index = index;
            let change = format!("move partition {index} to {path}");
            let change = AuditedChange::new(ResourceType::Topic, &topic, change);
            let mut has_started = false;
            let start = || {
                has_started = true;
                StartedChange::new(requester.clone(), change.clone())
            };

            let moved = move_replica(broker, &hosting, &log_dirs, &topic, index, &path, start);
            if let Err(error) = moved {
                if !has_started {
                    audit.rejected(requester, &change, error);
                }
                tracing::info!(
                    topic,
                    index,
                    path,
                    error = error.name(),
                    "replica move rejected"
                );
                result.error_code = code(error);
            }
            result
        };

        let mut result = AlterReplicaLogDirTopicResult::default();
        result.partitions = partitions.into_iter().map(move_partition).collect();
        result.topic_name = TopicName(text(topic));
        result
    };
    target.into_iter().map(move_topic).collect()
}

/// This broker's log directories: the absolute path that clients use, the name that the engine
/// uses, and whether the directory is online.
struct LogDirPaths(Vec<(PathBuf, String, bool)>);

impl LogDirPaths {
    fn snapshot(broker: &Broker) -> LogDirPaths {
        let open = broker.replicas.engine().directories();
        let describe = |path: &PathBuf| {
            let name = path.display().to_string();
            let is_online = open
                .iter()
                .any(|directory| directory.path == name && !directory.has_failed);
            let absolute = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            (absolute, name, is_online)
        };
        LogDirPaths(broker.static_config.log_dirs.iter().map(describe).collect())
    }

    /// Resolves a client's path to the engine's name for that directory.
    fn find(&self, path: &str) -> Result<&str, ErrorCode> {
        let path = Path::new(path);
        let found = self.0.iter().find(|(absolute, ..)| absolute == path);
        match found {
            Some((_, name, true)) => Ok(name),
            Some((_, _, false)) => Err(ErrorCode::KafkaStorageError),
            None => Err(ErrorCode::LogDirNotFound),
        }
    }
}

fn move_replica(
    broker: &Broker,
    hosting: &HostedTopics,
    log_dirs: &LogDirPaths,
    topic: &str,
    index: i32,
    path: &str,
    start: impl FnOnce() -> StartedChange,
) -> Result<(), ErrorCode> {
    let target = log_dirs.find(path)?;
    let topic = hosting
        .topic(topic)
        .filter(|topic| topic.has_partition(index))
        .ok_or(ErrorCode::UnknownTopicOrPartition)?;
    // Kafka still returns this code here, for compatibility with older clients.
    let replica = topic
        .partition(index)
        .ok_or(ErrorCode::ReplicaNotAvailable)?;
    if replica.is_offline() {
        return Err(ErrorCode::KafkaStorageError);
    }
    let is_new_directory = replica.directory().as_deref() != Some(target);
    if is_new_directory && broker.config().is_cordoned(Path::new(target)) {
        return Err(ErrorCode::InvalidReplicaAssignment);
    }
    let engine = broker.replicas.engine();
    let started = start();
    let moved = engine.move_to(replica.group(), target).map_err(|error| {
        tracing::info!(%error, "failed to start replica move");
        ErrorCode::ReplicaNotAvailable
    });
    started.finish(moved.err());
    moved
}
