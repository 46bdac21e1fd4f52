//! DescribeStorage (a Millrace extension): reports what this broker's disks keep from working. That
//! is a lack of space, and damaged records. It also has the progress of the scrub.

use crate::{Reply, RequestContext, code, text};
use millrace_cluster::DamageReport;
use millrace_cluster::reconcile::HostedTopics;
use millrace_metadata::{MetadataImage, is_internal};
use millrace_process::clock;
use millrace_replica::{LogDirStatus, RepairObstacle, UnrepairedRecords};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_storage_response::{
    DamagedRun, RejectingPartition, StorageDirectory, UnrepairedRange,
};
use millrace_wire::messages::{DescribeStorageRequest, DescribeStorageResponse};

/// The most entries in each list of a response.
const MAX_LISTED: usize = 100;

pub async fn handle(
    ctx: &RequestContext,
    _request: DescribeStorageRequest,
) -> Reply<DescribeStorageResponse> {
    let replicas = ctx.broker.replicas.clone();
    let described = ctx.read_from_disk(move || {
        let directories = replicas.engine().directories();
        let online = directories.iter().filter(|directory| !directory.has_failed);

        let mut rejecting = rejecting_partitions(&replicas.hosted());
        let mut response = DescribeStorageResponse::default();
        response.directories = online.map(describe_directory).collect();
        response.rejecting_count = saturated(rejecting.len());
        rejecting.truncate(MAX_LISTED);
        response.rejecting = rejecting;
        response
    });
    let Ok(mut response) = described.await else {
        let error = code(ErrorCode::UnknownServerError);
        return Reply::Response(DescribeStorageResponse::default().with_error_code(error));
    };

    // The runs that need an administrator come first, so that they are not cut off.
    let mut damage = ctx.broker.replicas.cluster().repairs().damage();
    damage.sort_by_key(|report| report.unrepaired.is_empty());
    let image = ctx.broker.metadata.image();
    let runs = damage
        .into_iter()
        .filter_map(|report| describe_run(&image, report));
    response.damage = runs.take(MAX_LISTED).collect();
    Reply::Response(response)
}

fn describe_directory(status: &LogDirStatus) -> StorageDirectory {
    let scrub_age = status.scrub.age(clock::now_ms());

    let mut directory = StorageDirectory::default();
    directory.path = text(status.path.clone());
    directory.is_full = !status.has_free_space;
    directory.paused_replicas = saturated(status.paused_replicas);
    directory.paused_backlog_bytes = status.paused_backlog_bytes.cast_signed();
    directory.scrub_percent = (status.scrub.progress_ratio * 100.0) as i8;
    directory.scrub_age_ms = scrub_age.map_or(-1, |age| age.as_millis() as i64);
    directory.damaged_runs = saturated(status.damaged_runs);
    directory.damaged_runs_found = status.stats.found_damaged_runs.cast_signed();
    directory.damaged_runs_repaired = status.stats.repaired_runs.cast_signed();
    directory
}

/// Returns the partitions that this broker leads, and that reject producers for lack of space.
fn rejecting_partitions(hosted: &HostedTopics) -> Vec<RejectingPartition> {
    let mut rejecting = Vec::new();
    for (name, topic) in hosted.topics.iter().filter(|(name, _)| !is_internal(name)) {
        let voters = topic.config.min_insync_replicas as usize;
        for (index, replica) in (0..).zip(&topic.partitions) {
            if let Some(replica) = replica
                && replica.positions().is_serving_leader()
                && replica.lacks_room_for(voters.min(replica.members().len()))
            {
                let partition = RejectingPartition::default().with_topic(text(name.to_string()));
                rejecting.push(partition.with_partition(index));
            }
        }
    }
    rejecting
}

fn describe_run(image: &MetadataImage, report: DamageReport) -> Option<DamagedRun> {
    let (topic, index) = image.topics.locate(report.group)?;
    let unrepaired = report.unrepaired.iter().take(MAX_LISTED);

    let mut run = DamagedRun::default();
    run.topic = text(topic.name.clone());
    run.partition = saturated(index);
    run.unrepaired = unrepaired.map(describe_range).collect();
    run.reason = text(report.reason);
    run.failure = report.failure.map(text);
    Some(run)
}

fn describe_range(records: &UnrepairedRecords) -> UnrepairedRange {
    let mut range = UnrepairedRange::default();
    range.first_offset = records.offsets.start.0;
    range.last_offset = records.offsets.end.0 - 1;
    range.obstacle = text(records.obstacle.to_string());
    range.has_no_copy = records.obstacle == RepairObstacle::NoCopy;
    range
}

fn saturated(count: usize) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}
