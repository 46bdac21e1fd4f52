//! A broker's answers to the broker that plans a recovery. They are JSON, to which later releases
//! may add fields.

use crate::Recovery;
use crate::dependents::{Dependents, DependentsReader, Selection};
use crate::survey::{BrokerSurvey, CopyState, MembershipSource, StoredCopy};
use millrace_cluster::reconcile::HostedTopics;
use millrace_common::ports::{Index, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataImage};
use millrace_rpc::{self as rpc, RawBody, json, kinds};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// A request may read up to a directory's unsealed records, which is about a gigabyte.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// The timeout for a request that reads no records, and for a broker to apply the metadata.
const QUICK_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    /// The broker answers once it has applied this version of the metadata to its replicas.
    pub version: Index,
    pub groups: Vec<RaftGroupId>,
    pub kind: RequestKind,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum RequestKind {
    /// Returns a [`BrokerSurvey`].
    Survey { with_state: bool },
    /// Returns the [`Dependents`] of each group that can be read.
    Dependents(Selection),
}

impl rpc::Request for Request {
    const KIND: u16 = kinds::RECOVERY;

    /// The JSON of the type that the [`RequestKind`] names.
    type Response = RawBody;
}

impl Recovery {
    pub(crate) fn serve_other_brokers(self: &Arc<Self>) {
        let services = self.replicas.cluster().services();
        services.register(self, Self::handle);
    }

    /// Returns `None` if the broker does not answer, or is still starting.
    pub(crate) async fn call<R: DeserializeOwned>(
        self: &Arc<Self>,
        broker: BrokerId,
        request: Request,
    ) -> Option<R> {
        let limit = match request.kind {
            RequestKind::Survey { with_state: false } => 2 * QUICK_TIMEOUT,
            RequestKind::Survey { with_state: true } | RequestKind::Dependents(_) => READ_TIMEOUT,
        };

        let cluster = self.replicas.cluster();
        let response = if broker == cluster.me() {
            timeout(limit, self.clone().handle(request)).await.ok()??
        } else {
            cluster.peers().call(broker, &request, limit).await.ok()?
        };
        serde_json::from_slice(&response.0).ok()
    }

    async fn handle(self: Arc<Self>, request: Request) -> Option<RawBody> {
        let hosted = timeout(QUICK_TIMEOUT, self.replicas.as_of(request.version))
            .await
            .ok()?;
        let image = self.metadata.image();
        let respond = move || match &request.kind {
            RequestKind::Survey { with_state } => {
                json::encode(&self.survey_copies(&image, &hosted, &request.groups, *with_state))
            }
            RequestKind::Dependents(selection) => {
                json::encode(&self.read_dependents(&image, &request.groups, selection))
            }
        };
        tokio::task::spawn_blocking(respond).await.ok().map(RawBody)
    }

    fn survey_copies(
        &self,
        image: &MetadataImage,
        hosted: &HostedTopics,
        groups: &[RaftGroupId],
        with_state: bool,
    ) -> BrokerSurvey {
        let survey = |group: &RaftGroupId| {
            Some((
                group.0,
                self.survey_copy(image, hosted, *group, with_state)?,
            ))
        };
        BrokerSurvey {
            has_offline_directory: self.replicas.engine().has_offline_directory(),
            copies: groups.iter().filter_map(survey).collect(),
        }
    }

    fn survey_copy(
        &self,
        image: &MetadataImage,
        hosted: &HostedTopics,
        group: RaftGroupId,
        with_state: bool,
    ) -> Option<CopyState> {
        let engine = self.replicas.engine();
        let log_dir = engine.log_dir_of(group)?;
        let handle = engine.partition(group);
        if engine.has_violated_invariant(group) {
            return Some(CopyState::Violated);
        }
        if engine.is_faulty(group) || handle.as_ref().is_some_and(|handle| handle.is_offline()) {
            return Some(CopyState::Unreadable);
        }

        // Any other copy is about to be started, restarted or deleted.
        let me = self.replicas.cluster().me();
        let assigned_peer = image
            .partition_of(group)
            .and_then(|partition| partition.peer_of(me));
        let membership = if hosted.strays.contains(&group) {
            MembershipSource::Stored(None)
        } else if handle.is_some_and(|handle| Some(handle.peer()) == assigned_peer) {
            MembershipSource::Running
        } else {
            return Some(CopyState::Starting);
        };

        let mut copy = StoredCopy::read(&log_dir, group, membership);
        if with_state {
            copy = copy.and_then(|copy| copy.with_state(&log_dir, group));
        }
        Some(match copy {
            Ok(copy) => CopyState::Readable(Box::new(copy)),
            Err(error) => {
                tracing::warn!(%group, %error, "cannot read a replica for a recovery");
                CopyState::Unreadable
            }
        })
    }

    fn read_dependents(
        &self,
        image: &MetadataImage,
        groups: &[RaftGroupId],
        selection: &Selection,
    ) -> BTreeMap<u64, Dependents> {
        let reader = DependentsReader::new(image, &self.config, Some(selection));
        let read = |group: &RaftGroupId| {
            let log_dir = self.replicas.engine().log_dir_of(*group)?;
            Some((group.0, reader.read(&log_dir, *group)?))
        };
        groups.iter().filter_map(read).collect()
    }
}
