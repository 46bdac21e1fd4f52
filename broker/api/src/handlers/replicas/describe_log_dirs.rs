//! DescribeLogDirs: reports each log directory's replicas, incoming replica moves and disk usage.

use crate::{Reply, RequestContext, code, text};
use millrace_cluster::reconcile::{HostedTopics, Replicas};
use millrace_common::ports::RaftGroupId;
use millrace_config::BrokerConfig;
use millrace_replica::ReplicaMove;
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use millrace_wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};

/// The requested partitions by topic. `None` selects all partitions.
type PartitionFilter = Option<HashMap<String, HashSet<i32>>>;

/// Sizes by directory, topic and partition.
type ReplicaSizes = HashMap<String, BTreeMap<String, Vec<DescribeLogDirsPartition>>>;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeLogDirsRequest,
) -> Reply<DescribeLogDirsResponse> {
    let filter: PartitionFilter = request.topics.map(|topics| {
        let mut filter: HashMap<String, HashSet<i32>> = HashMap::new();
        for topic in topics {
            filter
                .entry(topic.topic.to_string())
                .or_default()
                .extend(topic.partitions);
        }
        filter
    });
    let replicas = ctx.broker.replicas.clone();
    let config = ctx.broker.config();
    let work = ctx.read_from_disk(move || describe(&replicas, &config, &filter));
    let mut response = DescribeLogDirsResponse::default();
    match work.await {
        Ok(results) => response.results = results,
        Err(error) => {
            tracing::error!(%error, "failed to describe log directories");
            response.error_code = code(ErrorCode::UnknownServerError);
        }
    }
    Reply::Response(response)
}

/// Describes the log directories. Performs blocking disk I/O.
fn describe(
    replicas: &Replicas,
    config: &BrokerConfig,
    filter: &PartitionFilter,
) -> Vec<DescribeLogDirsResult> {
    let online: BTreeSet<String> = replicas
        .engine()
        .directories()
        .into_iter()
        .filter(|directory| !directory.has_failed)
        .map(|directory| directory.path)
        .collect();

    let moves = replicas
        .engine()
        .moves()
        .into_iter()
        .map(|pending_move| (pending_move.group, pending_move));
    let mut sizes = sizes(&replicas.hosted(), &moves.collect(), filter);

    let describe_one = |path: &PathBuf| {
        let mut result = DescribeLogDirsResult::default();
        let absolute = std::path::absolute(path).unwrap_or_else(|_| path.clone());
        result.log_dir = text(absolute.display().to_string());
        result.is_cordoned = config.is_cordoned(path);
        result.total_bytes = -1;
        result.usable_bytes = -1;

        let name = path.display().to_string();
        let space = online.contains(&name).then(|| disk_space(path)).flatten();
        let Some((total_bytes, usable_bytes)) = space else {
            result.error_code = code(ErrorCode::KafkaStorageError);
            return result;
        };

        result.total_bytes = total_bytes;
        result.usable_bytes = usable_bytes;
        result.topics = sizes
            .remove(&name)
            .unwrap_or_default()
            .into_iter()
            .map(|(name, partitions)| topic(name, partitions))
            .collect();
        result
    };
    config.log_dirs.iter().map(describe_one).collect()
}

fn topic(name: String, partitions: Vec<DescribeLogDirsPartition>) -> DescribeLogDirsTopic {
    let mut topic = DescribeLogDirsTopic::default();
    topic.name = TopicName(text(name));
    topic.partitions = partitions;
    topic
}

fn sizes(
    hosting: &HostedTopics,
    moves: &HashMap<RaftGroupId, ReplicaMove>,
    filter: &PartitionFilter,
) -> ReplicaSizes {
    let mut sizes = ReplicaSizes::new();
    let mut add = |directory: String, name: &str, partition| {
        sizes
            .entry(directory)
            .or_default()
            .entry(name.to_owned())
            .or_default()
            .push(partition);
    };

    for (name, hosted) in &hosting.topics {
        let selected = match filter {
            None => None,
            Some(filter) => match filter.get(&**name) {
                Some(partitions) => Some(partitions),
                None => continue,
            },
        };
        for (index, handle) in (0..).zip(&hosted.partitions) {
            let Some(handle) = handle else { continue };
            if selected.is_some_and(|selected| !selected.contains(&index)) {
                continue;
            }
            // A replica that is being deleted no longer has a directory.
            let (Some(directory), Ok(bytes)) = (handle.directory(), handle.retained_bytes()) else {
                continue;
            };

            let mut partition = DescribeLogDirsPartition::default();
            partition.partition_index = index;
            partition.partition_size = i64::try_from(bytes).unwrap_or(i64::MAX);
            if let Some(manifest) = handle.view().manifest().filter(|it| it.has_objects()) {
                let fields = &mut partition.unknown_tagged_fields;
                millrace_wire::remote_size_tag::write(fields, manifest.stored_bytes());
            }
            add(directory.clone(), name, partition);

            // A replica whose move just completed is no longer a future replica.
            let pending_move = moves.get(&handle.group());
            if let Some(pending_move) =
                pending_move.filter(|pending_move| pending_move.to != directory)
            {
                let mut future = DescribeLogDirsPartition::default();
                future.partition_index = index;
                future.partition_size = i64::try_from(pending_move.bytes).unwrap_or(i64::MAX);
                future.offset_lag = pending_move.lag;
                future.is_future_key = true;
                add(pending_move.to.clone(), name, future);
            }
        }
    }
    sizes
}

/// Returns the file system's total and usable bytes, or `None` if `statvfs` fails.
fn disk_space(path: &Path) -> Option<(i64, i64)> {
    let stat = rustix::fs::statvfs(path)
        .inspect_err(|error| {
            tracing::error!(path = %path.display(), %error, "failed to query free disk space");
        })
        .ok()?;
    let bytes =
        |blocks: u64| i64::try_from(blocks.saturating_mul(stat.f_frsize)).unwrap_or(i64::MAX);
    Some((bytes(stat.f_blocks), bytes(stat.f_bavail)))
}
