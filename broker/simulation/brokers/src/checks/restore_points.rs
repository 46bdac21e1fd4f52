//! Destroys the cluster, and restores each of its complete restore points into a new one. The
//! [`pipeline`] then finishes its work there, and must get the results that its input calls for.

use crate::clients::{RECOVERY_LIMIT, eventually, new_client};
use crate::cluster::RESTORED_BROKERS;
use crate::run::World;
use crate::workload::pipeline;
use anyhow::{Context as _, ensure};
use jiff::Timestamp;
use millrace_client::admin::RestorePoint;
use std::collections::BTreeSet;

pub async fn check_every_point(world: &World) {
    let mut points = wait_for_last_point(world).await;
    world
        .plan
        .brokers()
        .for_each(|broker| world.cluster.kill(broker));
    let total = points.len();
    points.retain(|point| point.is_complete);
    tracing::info!(
        "restoring the {} complete points among {total}",
        points.len()
    );

    let mut input = BTreeSet::new();
    for point in points {
        let time = Timestamp::from_millisecond(point.time_ms).expect("a valid time");
        world.cluster.start_restored(time);
        let client = || new_client(RESTORED_BROKERS);
        let has_pipeline = eventually("the restored cluster serves", RECOVERY_LIMIT, async || {
            let topics = client().list_topics().await?;
            let names: BTreeSet<&str> = topics.iter().map(|topic| &*topic.name).collect();
            let is_restored = |name: &str| names.contains(name);
            Ok::<_, anyhow::Error>(
                pipeline::topics()
                    .iter()
                    .all(|topic| is_restored(&topic.name)),
            )
        });

        // The first points are older than the topics.
        if has_pipeline.await {
            let earlier = input;
            input = pipeline::finish_and_check(client, &format!("the restore to {time}")).await;
            let lost = earlier.difference(&input).next();
            check!(
                lost.is_none(),
                "the point of {time} lacks the earlier input {lost:?}"
            );
        }
    }

    let acknowledged = world.pipeline_inputs.borrow();
    let lost = acknowledged.difference(&input).next();
    check!(
        lost.is_none(),
        "the last restore point lacks the input {lost:?}"
    );
}

/// Returns the points once the newest is complete, and is from after the last write.
async fn wait_for_last_point(world: &World) -> Vec<RestorePoint> {
    let client = world.new_client();
    eventually(
        "a complete restore point is taken",
        RECOVERY_LIMIT,
        async || {
            let (point, problem) = client.create_restore_point().await?;
            ensure!(point.is_complete, "{problem:?}");
            Ok(())
        },
    )
    .await;

    eventually(
        "the restore points are listed",
        RECOVERY_LIMIT,
        async || {
            let described = client.describe_restore_points().await?;
            described
                .and_then(|described| described.points)
                .context("there is no list")
        },
    )
    .await
}
