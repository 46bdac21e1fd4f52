//! Bootstraps the metadata quorum and admits brokers to it.
//!
//! A single broker chooses the initial voters: the initial controller with the lowest id, as named
//! in the configuration or by `format`. It queries all the others, and proceeds only if none of
//! them knows of an existing cluster. It then durably records the voters by the replica ids that
//! their directories received when formatted. The other brokers start with an empty replica and
//! learn everything from the leader.
//!
//! A wiped and reformatted volume is therefore a new replica, which joins as a learner and cannot
//! vote until it has caught up. Brokers that start together, in any order, form at most one
//! cluster. A replaced volume that returns has forgotten nothing, and joins again as a learner.

use super::Quorum;
use super::voters::{self, BootstrapDecision, ControllerState};
use crate::history::HistoryError;
use crate::members;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::PeerId;
use millrace_metadata::{self as metadata, BrokerId};
use millrace_raft::{MembershipChangeError, RaftError, RaftRole, RaftStatus, Reply};
use millrace_replica::{self as replica, Engine};
use millrace_rpc::{Notification, PeerAddress, Request, kinds};
use raft::eraftpb::{ConfChangeSingle, ConfState};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The timeout for a request to another broker, and the delay before a retry.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// How often a broker that is waiting to join asks its peers for the addresses of other brokers.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(1);

/// How many peers are asked each time, in rotation. Each response lists the whole cluster.
const PEERS_PER_DISCOVERY: usize = 3;

/// How often a waiting broker logs that it is still waiting.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(10);

pub const FENCED_REASON: &str = "it was decommissioned or abandoned by `millrace recover`, and the \
     cluster continued without its data";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Engine(#[from] replica::Error),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error("the broker stopped before it joined the cluster")]
    Stopped,
}

/// Asks a broker whether it knows of a cluster, and which other brokers it knows.
#[derive(Serialize, Deserialize)]
pub(crate) struct BootstrapStatusRequest;

impl Request for BootstrapStatusRequest {
    const KIND: u16 = kinds::BOOTSTRAP_STATUS;
    type Response = BootstrapStatus;
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BootstrapStatus {
    metadata_replica: PeerId,
    /// True if the broker knows of no cluster. `None` if it cannot tell yet.
    is_empty: Option<bool>,
    /// The addresses of other brokers, because the requester may know only this broker.
    others: BTreeMap<BrokerId, Vec<PeerAddress>>,
}

impl BootstrapStatus {
    fn state(&self) -> ControllerState {
        match self.is_empty {
            Some(true) => ControllerState::Empty(self.metadata_replica),
            Some(false) => ControllerState::InCluster,
            None => ControllerState::Unknown,
        }
    }
}

/// Asks the active controller to admit the sender's metadata replica.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct JoinRequest {
    replica: PeerId,
    /// A running broker only asks whether it is still a member.
    is_running: bool,
}

impl Request for JoinRequest {
    const KIND: u16 = kinds::JOIN_QUORUM;
    type Response = JoinResponse;
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum JoinResponse {
    Member,
    /// This broker is not the active controller.
    NotLeader,
    Failed(String),
    /// The broker must exit for this reason.
    MustStop(String),
}

/// Tells a broker that its metadata replica was fenced, so that it stops.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct FencedNotification {
    pub replica: PeerId,
}

impl Notification for FencedNotification {
    const KIND: u16 = kinds::REPLICA_FENCED;
}

/// The state that a broker keeps between its join requests.
#[derive(Default)]
struct JoinAttempts {
    /// The broker that last responded as the active controller.
    controller: Option<BrokerId>,
    /// Keeps a repeated rejection from being logged more than once.
    last_rejection: Option<String>,
}

/// A directory that another has replaced this often may belong to one of two competing processes.
const MAX_REPLACEMENTS: usize = 2;

const REJOIN_ADVICE: &str = "to rejoin, it needs newly formatted log directories; after a recovery, \
     the old ones may hold the only copy of some records, so run `millrace metadata join` instead, \
     which keeps them as strays (see docs/operations/recover.md)";

impl Quorum {
    pub(crate) async fn bootstrap_or_join(
        &self,
        engine: &Arc<Engine>,
        metadata: &metadata::MetadataHandle,
    ) -> Result<(), Error> {
        if !engine.has_metadata() {
            let first = self
                .discovery
                .controllers
                .iter()
                .map(|controller| controller.id)
                .min();
            let voters = if first == Some(self.context.me) {
                self.initial_voters().await?
            } else {
                Vec::new()
            };
            tracing::info!(?voters, "creating the metadata replica");
            let engine = engine.clone();
            let created = tokio::task::spawn_blocking(move || engine.bootstrap_metadata(&voters));
            created.await.map_err(|_| Error::Stopped)??;
        }
        tokio::select! {
            member = self.become_member(metadata) => member,
            // Another broker may report in the meantime that this replica was fenced.
            failed = engine.metadata_failed() => Err(failed.into()),
        }
    }

    /// Returns all initial controllers' replicas if none of them knows of a cluster, or an empty
    /// list if a cluster already exists.
    async fn initial_voters(&self) -> Result<Vec<PeerId>, Error> {
        if injected::is_active(InjectedBug::SecondCluster) && self.bootstrap_history()? {
            return Ok(vec![self.context.metadata_replica]);
        }

        let mut last_logged = Instant::now();
        loop {
            let mut states = BTreeMap::new();
            for controller in &self.discovery.controllers {
                if controller.id != self.context.me {
                    let status = self.request_bootstrap_status(controller.id).await;
                    states.insert(
                        controller.id,
                        status.map_or(ControllerState::Unknown, |status| status.state()),
                    );
                }
            }
            let missing = match voters::decide_bootstrap(self.context.metadata_replica, &states) {
                BootstrapDecision::Wait(missing) => missing,
                BootstrapDecision::Join => return Ok(Vec::new()),
                // A reformatted first controller must not bootstrap a second cluster next to the
                // existing cluster.
                BootstrapDecision::Bootstrap(_) if self.discovery.cluster_exists().await => {
                    return Ok(Vec::new());
                }
                BootstrapDecision::Bootstrap(voters) => {
                    let may_bootstrap = self.bootstrap_history()?;
                    return Ok(if may_bootstrap { voters } else { Vec::new() });
                }
            };
            if last_logged.elapsed() >= WAIT_LOG_INTERVAL {
                last_logged = Instant::now();
                tracing::warn!(
                    ?missing,
                    "waiting for all initial controllers before bootstrapping a new cluster"
                );
            }
            self.backoff().await?;
        }
    }

    async fn request_bootstrap_status(&self, broker: BrokerId) -> Option<BootstrapStatus> {
        let response = self
            .context
            .peers
            .call(broker, &BootstrapStatusRequest, REQUEST_TIMEOUT)
            .await;
        response.ok()
    }

    /// Returns the raft status of the local metadata replica.
    pub(crate) async fn metadata_status(
        &self,
        metadata: &metadata::MetadataHandle,
    ) -> Result<RaftStatus, Error> {
        loop {
            match metadata.status().await {
                Some(status) => return Ok(status),
                None => self.backoff().await?,
            }
        }
    }

    /// Waits until the local replica is a member of the metadata raft group and knows its leader.
    async fn become_member(&self, metadata: &metadata::MetadataHandle) -> Result<(), Error> {
        let mut last_logged = Instant::now();
        let mut last_discovery: Option<Instant> = None;
        let mut last_request = Instant::now();
        let mut attempts = JoinAttempts::default();
        let mut next_peer = self.context.me.unsigned_abs() as usize;
        loop {
            if let Some(status) = metadata.status().await {
                let is_member = status.membership.all().any(|peer| peer == status.peer);
                let has_leader = status.leader != PeerId::NONE;
                if is_member && has_leader {
                    return Ok(());
                }
                // A replica that was replaced while it was down never hears from a leader again,
                // although its own membership lists it.
                if !is_member || last_request.elapsed() >= DISCOVERY_INTERVAL {
                    last_request = Instant::now();
                    self.request_join(&mut attempts).await;
                }
            }
            if last_discovery
                .is_none_or(|last_discovery| last_discovery.elapsed() >= DISCOVERY_INTERVAL)
                && self.liveness.is_any_connected()
            {
                last_discovery = Some(Instant::now());
                self.discover_from_peers(next_peer).await;
                next_peer += PEERS_PER_DISCOVERY;
            }
            if last_logged.elapsed() >= WAIT_LOG_INTERVAL {
                last_logged = Instant::now();
                tracing::warn!(
                    up = ?self.context.peers.live_brokers(),
                    bootstrap = ?self.discovery.bootstrap,
                    "waiting for the metadata quorum to elect a leader and admit this broker"
                );
            }
            self.backoff().await?;
        }
    }

    /// Stops this running broker, which knows no leader, if another process has taken its place.
    pub(super) async fn stop_if_replaced(&self) {
        let mut attempts = JoinAttempts::default();
        let request = self.request_join(&mut attempts);
        self.context.stop.run_until_cancelled(request).await;
    }

    /// Sends a join request to each connected broker, likeliest first, until the active controller
    /// responds.
    async fn request_join(&self, attempts: &mut JoinAttempts) {
        let mut brokers = Vec::from_iter(self.liveness.connected());
        brokers.sort_by_key(|(id, info)| (attempts.controller != Some(*id), !info.is_controller));
        for (broker, _) in brokers {
            let request = JoinRequest {
                replica: self.context.metadata_replica,
                is_running: self.has_registered(),
            };
            let response = self
                .context
                .peers
                .call(broker, &request, REQUEST_TIMEOUT)
                .await;
            match response {
                Ok(JoinResponse::Member) => {}
                Ok(JoinResponse::MustStop(reason)) => self.stop_broker(&reason),
                Ok(JoinResponse::Failed(reason)) => {
                    if attempts.last_rejection.as_ref() != Some(&reason) {
                        tracing::warn!(broker, reason, "join request rejected; retrying");
                        attempts.last_rejection = Some(reason);
                    }
                }
                Ok(JoinResponse::NotLeader) | Err(_) => continue,
            }
            attempts.controller = Some(broker);
            return;
        }
    }

    /// Learns broker addresses from connected peers, because the active controller may not be known
    /// to this broker yet. `first` selects the peers to ask.
    async fn discover_from_peers(&self, first: usize) {
        let mut peers = self.context.peers.live_brokers();
        let first = first.checked_rem(peers.len()).unwrap_or(0);
        peers.rotate_left(first);
        for broker in peers.into_iter().take(PEERS_PER_DISCOVERY) {
            if let Some(status) = self.request_bootstrap_status(broker).await {
                self.discovery.record_addresses(status.others);
            }
        }
    }

    async fn backoff(&self) -> Result<(), Error> {
        tokio::select! {
            () = self.context.stop.cancelled() => Err(Error::Stopped),
            () = tokio::time::sleep(RETRY_BACKOFF) => Ok(()),
        }
    }

    pub(crate) async fn bootstrap_status(&self) -> BootstrapStatus {
        let is_empty = match self.context.engine() {
            Some(engine) if !engine.has_metadata() => Some(true),
            Some(_) => self
                .context
                .metadata
                .status()
                .await
                .map(|status| status.last_index == 0 && status.membership.voters.is_empty()),
            None => None,
        };
        BootstrapStatus {
            metadata_replica: self.context.metadata_replica,
            is_empty,
            others: self.discovery.known_addresses(),
        }
    }

    /// Adds a broker's metadata replica as a learner, and removes the broker's previous replica, if
    /// any.
    pub(crate) async fn handle_join(&self, broker: BrokerId, request: JoinRequest) -> JoinResponse {
        let replica = request.replica;
        let metadata = &self.context.metadata;
        let status = match metadata.status().await {
            Some(status) if status.role == RaftRole::Leader => status,
            _ => return JoinResponse::NotLeader,
        };

        let members: BTreeSet<PeerId> = status.membership.all().collect();
        if members.contains(&replica) {
            return JoinResponse::Member;
        }
        let image = metadata.image();
        if image.fenced_replicas.contains(&replica) {
            return JoinResponse::Failed(format!("{FENCED_REASON}: {REJOIN_ADVICE}"));
        }
        if image.times_replaced(broker, replica) >= MAX_REPLACEMENTS {
            return JoinResponse::MustStop(format!(
                "another directory has twice taken this one's place as broker {broker}. Make sure \
                 that only one process has this node.id, and then run `millrace metadata join` on \
                 the directories that are to stay"
            ));
        }
        if request.is_running {
            return JoinResponse::MustStop(format!(
                "another process has taken this one's place as broker {broker}. Make sure that it \
                 stays stopped, and start this broker again"
            ));
        }

        let previous = image
            .brokers
            .get(&broker)
            .map(|known| known.metadata_replica);
        if let Some(previous) = previous.filter(|previous| members.contains(previous)) {
            tracing::warn!(
                broker,
                previous = previous.0,
                replica = replica.0,
                "broker rejoined with a new directory; removing its old metadata replica"
            );
        }
        if previous.is_some_and(|previous| status.membership.voters.contains(&previous)) {
            self.replacements.lock().insert(broker, replica);
        }

        let changes = if previous.is_some() {
            voters::admit(&members, replica, previous)
        } else {
            voters::admit_together(&members, replica, self.new_nodes(&image))
        };
        match self.change_members(changes).await {
            Ok(_) => JoinResponse::Member,
            Err(RaftError::NotLeader { .. }) => JoinResponse::NotLeader,
            Err(error) => JoinResponse::Failed(error.to_string()),
        }
    }

    /// Returns the metadata replicas of the connected nodes that have never been in a cluster.
    fn new_nodes(&self, image: &metadata::MetadataImage) -> Vec<PeerId> {
        let up = self.liveness.connected();
        up.iter()
            .filter(|(broker, info)| {
                !info.has_joined_cluster
                    && !image.brokers.contains_key(*broker)
                    && !image.fenced_replicas.contains(&info.metadata_replica)
            })
            .map(|(_, info)| info.metadata_replica)
            .collect()
    }

    /// Tells `broker` to stop if it was decommissioned or fenced by a recovery. Fenced brokers that
    /// return together could otherwise form their own cluster. The notice is sent on connect and
    /// repeated until the broker disconnects.
    pub(crate) fn notify_if_fenced(&self, broker: BrokerId, replica: PeerId) {
        let metadata = &self.context.metadata;
        if metadata.image().fenced_replicas.contains(&replica) {
            tracing::warn!(
                broker,
                replica = replica.0,
                "a broker that was decommissioned or abandoned by a recovery is running with its \
                 old data; telling it to stop"
            );
            self.context
                .peers
                .notify(broker, &FencedNotification { replica });
        }
    }

    /// Handles another broker's notice that this broker's metadata replica was fenced.
    pub(crate) fn on_fenced_notice(&self, from: BrokerId, replica: PeerId) {
        if replica != self.context.metadata_replica {
            return;
        }
        tracing::warn!(
            from,
            replica = replica.0,
            "this broker was fenced: {FENCED_REASON}; {REJOIN_ADVICE}"
        );
        self.stop_broker(FENCED_REASON);
    }

    pub(crate) async fn change_members(
        &self,
        changes: Vec<ConfChangeSingle>,
    ) -> Result<ConfState, RaftError<MembershipChangeError>> {
        let engine = self.context.engine().ok_or(RaftError::Stopped)?;
        let change = members::change(changes);
        let (sender, receiver) = oneshot::channel();
        let reply = Reply::new(move |result| {
            let _ = sender.send(result);
        });
        engine.change_metadata_members(change, reply);
        let changed = tokio::time::timeout(REQUEST_TIMEOUT, receiver).await;
        changed
            .unwrap_or(Ok(Err(RaftError::Stopped)))
            .unwrap_or(Err(RaftError::Stopped))
    }
}
