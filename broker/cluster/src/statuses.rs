//! Queries the raft workers for the status of many local replicas, without waking quiesced groups.
//! The replicas of a worker that is overloaded or hangs on its disk are missing from the result.

use millrace_common::ports::RaftGroupId;
use millrace_raft::RaftStatus;
use millrace_replica::Engine;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// How long a query waits for the next raft worker to report.
pub(crate) const WORKER_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of status requests that one caller has in the workers' queues.
pub(crate) const MAX_STATUS_REQUESTS: usize = 64;

/// Returns the status of those `groups` that this broker leads.
pub(crate) async fn leader_statuses(
    engine: &Engine,
    groups: Vec<RaftGroupId>,
) -> HashMap<RaftGroupId, RaftStatus> {
    if groups.is_empty() {
        return HashMap::new();
    }
    let (sender, receiver) = mpsc::unbounded_channel();
    let query = Arc::new(groups.iter().map(|group| (*group, true)).collect());
    engine.query_leaders(&query, move |group, status| {
        let _ = sender.send((group, status));
    });
    receive(receiver, groups.len()).await
}

/// Returns the status of the local replicas of `groups`, in any role.
pub(crate) async fn replica_statuses(
    engine: &Engine,
    mut groups: Vec<RaftGroupId>,
) -> HashMap<RaftGroupId, RaftStatus> {
    groups.retain(|group| engine.partition(*group).is_some());
    if groups.is_empty() {
        return HashMap::new();
    }
    let (sender, receiver) = mpsc::unbounded_channel();
    engine.query_replicas(&groups.as_slice().into(), move |group, status| {
        let _ = sender.send((group, status));
    });
    receive(receiver, groups.len()).await
}

async fn receive(
    mut receiver: mpsc::UnboundedReceiver<(RaftGroupId, RaftStatus)>,
    expected: usize,
) -> HashMap<RaftGroupId, RaftStatus> {
    let mut statuses = HashMap::with_capacity(expected);
    while statuses.len() < expected
        && let Ok(Some((group, status))) = timeout(WORKER_TIMEOUT, receiver.recv()).await
    {
        statuses.insert(group, status);
    }
    statuses
}
