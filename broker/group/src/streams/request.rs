//! The request and the result of a StreamsGroupHeartbeat.

use super::{Endpoint, HostedPartitions, Layout, StreamsProcess, Tasks, Topology};
use crate::Name;
use crate::classic::ClientInfo;
use crate::membership::MemberMetadata;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A StreamsGroupHeartbeat request. A field that is `None` is unchanged since the last heartbeat.
#[derive(Clone, Debug, Default)]
pub struct StreamsHeartbeat {
    pub member_id: Name,
    pub epoch: i32,
    pub client: ClientInfo,
    pub instance_id: Option<Name>,
    pub rack_id: Option<Name>,
    pub rebalance_timeout_ms: Option<i32>,
    /// The validated topology, which is present exactly if the member is joining.
    pub topology: Option<Arc<Topology>>,
    pub owned: Option<Tasks>,
    pub process_id: Option<Name>,
    pub endpoint: Option<Endpoint>,
    pub tags: Option<BTreeMap<Name, Name>>,
    /// The version of the endpoints that the member knows.
    pub endpoints_epoch: i32,
    pub requests_shutdown: bool,
}

#[derive(Debug, Default)]
pub struct StreamsHeartbeatResult {
    pub epoch: i32,
    pub heartbeat_interval_ms: u32,
    /// The member's tasks, unless it knows them already.
    pub assignment: Option<Tasks>,
    pub statuses: Vec<StreamsStatus>,
    pub endpoints_epoch: i32,
    /// The partitions behind each endpoint, unless the member knows them already.
    pub endpoints: Option<BTreeMap<Endpoint, HostedPartitions>>,
    /// The layout whose missing topics the handler must create with the member's rights.
    pub incomplete_layout: Option<Arc<Layout>>,
}

/// A condition of the group that a successful response reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsStatus {
    pub code: StatusCode,
    pub detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
}

impl StatusCode {
    pub(super) fn with_detail(self, detail: impl Into<String>) -> StreamsStatus {
        StreamsStatus {
            code: self,
            detail: detail.into(),
        }
    }
}

impl StreamsHeartbeat {
    /// Returns a member's metadata with the fields of this request applied.
    pub(super) fn metadata(&self, previous: Option<&MemberMetadata>) -> MemberMetadata {
        let mut previous = previous.cloned().unwrap_or_default();
        if let Some(topology) = &self.topology {
            previous.process.topology_epoch = topology.epoch;
            // A restarted static member may no longer have an endpoint.
            previous.process.endpoint = None;
        }

        MemberMetadata {
            instance_id: previous.instance_id.or(self.instance_id.clone()),
            rack_id: self.rack_id.clone().or(previous.rack_id),
            client: self.client.clone(),
            rebalance_timeout_ms: self
                .rebalance_timeout_ms
                .unwrap_or(previous.rebalance_timeout_ms),
            process: StreamsProcess {
                id: self.process_id.clone().unwrap_or(previous.process.id),
                topology_epoch: previous.process.topology_epoch,
                endpoint: self.endpoint.clone().or(previous.process.endpoint),
                tags: self.tags.clone().unwrap_or(previous.process.tags),
            },
            ..MemberMetadata::default()
        }
    }
}
