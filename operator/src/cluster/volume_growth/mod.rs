//! Grows the volumes of a node pool with `storage.maxSize` when one of its disks fills.
//!
//! This module only raises `storage.size` in the plan. `volumes.rs` then treats that size like one
//! from the spec. `decide.rs` chooses the size, and does no I/O.

mod decide;

use super::context::ClusterReconciler;
use crate::clients::{self, ClusterEndpoint};
use crate::object_key::ObjectKey;
use crate::objects::{ClusterPlan, PlannedNodePool};
use crate::observed::ClusterSnapshot;
use decide::DiskSpace;
use futures_util::future::join_all;
use millrace_client::wire::messages::DescribeLogDirsRequest;
use millrace_client::{Client, Error};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How often the brokers are asked for their free space.
pub const DISK_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// The disk space of the brokers that responded to the last poll.
#[derive(Clone, Debug)]
pub struct DiskReport {
    by_broker: BTreeMap<i32, DiskSpace>,
    polled_at: Instant,
}

impl DiskReport {
    pub fn free_bytes(&self) -> BTreeMap<i32, u128> {
        self.by_broker
            .iter()
            .map(|(id, disk)| (*id, disk.free_bytes))
            .collect()
    }
}

pub fn is_enabled(pool: &PlannedNodePool) -> bool {
    pool.spec.storage.max_size.is_some()
}

impl ClusterReconciler {
    /// Raises the planned size of the volumes that have grown, or that must grow now.
    pub async fn plan_volume_growth(&self, plan: &mut ClusterPlan<'_>, snapshot: &ClusterSnapshot) {
        if !plan.pools.iter().any(is_enabled) {
            return;
        }

        let key = ObjectKey::of(plan.cluster);
        let report = match self.state.disk_report(&key) {
            Some(report) if report.polled_at.elapsed() < DISK_POLL_INTERVAL => report,
            _ => DiskReport {
                by_broker: self.poll_disks(plan, snapshot).await,
                polled_at: Instant::now(),
            },
        };

        let min_free_bytes = decide::min_free_bytes(&plan.cluster.spec.config);
        for pool in &mut plan.pools {
            pool.spec.storage.size =
                decide::size(pool, snapshot, &report.by_broker, min_free_bytes);
        }
        self.state.record_disk_report(&key, report);
    }

    /// Asks the ready brokers whose volumes may grow. A failure of one does not hide the others.
    async fn poll_disks(
        &self,
        plan: &ClusterPlan<'_>,
        snapshot: &ClusterSnapshot,
    ) -> BTreeMap<i32, DiskSpace> {
        let Some(endpoint) = ClusterEndpoint::of(plan.cluster) else {
            return BTreeMap::new();
        };
        let mut brokers: Vec<i32> = plan
            .pools
            .iter()
            .filter(|pool| is_enabled(pool))
            .flat_map(PlannedNodePool::ids)
            .filter(|id| {
                snapshot
                    .pods
                    .values()
                    .any(|pod| pod.id == *id && pod.is_ready)
            })
            .collect();

        let poll = async move |client: Client| {
            // A request to a broker that is down would delay the reconcile until it times out.
            let live = clients::brokers(&client).await?;
            brokers.retain(|id| live.contains_key(id));
            let requests = brokers.into_iter().map(|id| fetch_space(&client, id));
            Ok(join_all(requests).await)
        };
        let results = self.clients.call(&endpoint, poll).await;
        let results = results.unwrap_or_else(|error| vec![Err(error)]);

        if let Some(error) = results.iter().find_map(|result| result.as_ref().err()) {
            let cluster = ObjectKey::of(plan.cluster);
            tracing::warn!(%cluster, %error, "cannot check whether volumes must grow; will retry");
        }
        results.into_iter().flatten().collect()
    }
}

/// Returns the broker's ID, and the space of its only log directory.
async fn fetch_space(client: &Client, broker: i32) -> Result<(i32, DiskSpace), Error> {
    // The empty list of topics keeps the sizes of the partitions out of the response.
    let mut request = DescribeLogDirsRequest::default();
    request.topics = Some(Vec::new());
    let response = client
        .send_to_broker("describeLogDirs", broker, &request)
        .await?;

    // An offline directory has negative sizes.
    let space = response.results.first().and_then(|directory| {
        Some(DiskSpace {
            total_bytes: directory.total_bytes.try_into().ok()?,
            free_bytes: directory.usable_bytes.try_into().ok()?,
        })
    });
    let unknown = || Error::Records(format!("broker {broker} reports no online log directory"));
    Ok((broker, space.ok_or_else(unknown)?))
}
