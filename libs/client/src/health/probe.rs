//! Probes all brokers at the same time, each with DescribeCluster and DescribeQuorum.
//!
//! A probe has connections of its own. A broker responds to a connection's requests in order, so on
//! a shared connection a slow request would make a healthy broker look unreachable. Only if
//! a broker closes the probe's connection, as it does at a limit on connections, does the probe
//! fall back to the connections that the client has open.

use super::{ClusterView, Health, ProbeResult, QuorumState};
use crate::address::Address;
use crate::admin::quorum::describe_quorum_request;
use crate::admin::{AclOperation, AuthorizedOperations};
use crate::connection::{Connection, ConnectionSlot, HANDSHAKE_INTERRUPTED};
use crate::wire::ErrorCode;
use crate::wire::condition_tag::{self, CONDITION_TAG};
use crate::wire::messages::{DescribeClusterRequest, DescribeClusterResponse};
use crate::{Broker, Client, ClientConfig, Error};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

/// The time for a broker to respond before it counts as unreachable.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

const FIRST_VERSION_WITH_FENCED_BROKERS: i16 = 2;

/// The brokers that earlier checks have found, and a connection to each of them.
#[derive(Debug, Default)]
pub struct HealthProbe {
    brokers: BTreeMap<i32, Broker>,
    connections: BTreeMap<Address, Arc<Mutex<ConnectionSlot>>>,
    responded_at: Option<Instant>,
}

/// The outcome of probing one broker. It has a view if the broker described the cluster.
struct Probed {
    broker: Broker,
    result: ProbeResult,
    view: Option<ClusterView>,
}

impl HealthProbe {
    /// Probes the brokers in `client`'s cached metadata, those of earlier checks, and any further
    /// brokers that they list. It takes at most [`PROBE_TIMEOUT`], or twice that if it finds a new
    /// broker that hangs.
    pub async fn check(&mut self, client: &Client) -> Health {
        let mut candidates = client.metadata().brokers.clone();
        // An earlier check has the newer addresses, unless it reached no broker.
        candidates.extend(self.brokers.clone());
        let shared = client.open_connections().await;

        let mut probed = Vec::<Probed>::new();
        let mut running = JoinSet::new();
        for broker in candidates.values() {
            running.spawn(self.probe(broker, client.config(), &shared));
        }

        // Collect the results, and also probe each broker that turns out to be new or changed.
        let mut registered = BTreeMap::new();
        let mut views = Vec::new();
        while let Some(finished) = running.join_next().await {
            let Ok(mut finished) = finished else { continue };
            for broker in finished.view.iter().flat_map(|view| &view.registered) {
                let is_first = registered.insert(broker.id, broker.clone()).is_none();
                if is_first && candidates.get(&broker.id) != Some(broker) {
                    running.spawn(self.probe(broker, client.config(), &shared));
                }
            }
            views.extend(finished.view.take());
            probed.push(finished);
        }

        let is_closed = |probed: &Probed| matches!(probed.result, ProbeResult::Closed(_));
        if views.is_empty() && probed.iter().any(is_closed) {
            // A bootstrap server's address may differ from all the addresses that were probed.
            if let Some(connection) = shared.first()
                && let Ok(Ok(cluster)) = timeout(PROBE_TIMEOUT, describe_cluster(connection)).await
            {
                views.push(cluster_view(None, &cluster));
            }
        }

        if registered.is_empty() {
            // The brokers may all have moved. A new login finds them through a bootstrap server.
            self.brokers.extend(client.metadata().brokers.clone());
        } else {
            // A broker that was removed from the cluster is not an outage.
            probed.retain(|probed| registered.contains_key(&probed.broker.id));
            self.brokers = registered;
        }
        let addresses = Vec::from_iter(self.brokers.values().map(|broker| &broker.address));
        self.connections
            .retain(|address, _| addresses.contains(&address));

        // A broker that moved was probed at two addresses. A response comes last, and so wins.
        probed.sort_by_key(|probed| probed.result.quorum().is_some());
        let results = probed
            .into_iter()
            .map(|probed| (probed.broker, probed.result));
        let health = Health::combine(results.collect(), &views, self.responded_at);
        self.responded_at = health.responded_at;
        health
    }

    fn probe(
        &mut self,
        broker: &Broker,
        config: &ClientConfig,
        shared: &[Connection],
    ) -> impl Future<Output = Probed> + use<> {
        let slot = self.connections.entry(broker.address.clone()).or_default();
        let fallback = shared.iter().find(|open| *open.address() == broker.address);
        probe(
            broker.clone(),
            slot.clone(),
            config.clone(),
            fallback.cloned(),
        )
    }
}

async fn probe(
    broker: Broker,
    slot: Arc<Mutex<ConnectionSlot>>,
    config: ClientConfig,
    fallback: Option<Connection>,
) -> Probed {
    let deadline = Instant::now() + PROBE_TIMEOUT;
    let described = timeout_at(deadline, async {
        let connection = connect(&broker.address, &slot, &config).await?;
        Ok((describe_cluster(&connection).await?, connection))
    });

    let mut view = None;
    let mut result = match described.await {
        Err(_) => ProbeResult::Failed(format!("no response within {PROBE_TIMEOUT:?}")),
        Ok(Err(error)) => classify(error),
        Ok(Ok((cluster, connection))) => {
            let view = view.insert(cluster_view(Some(broker.id), &cluster));
            // A denied request would add a line to the broker's audit log.
            let operations = AuthorizedOperations(cluster.cluster_authorized_operations);
            let mut quorum = QuorumState::Unknown;
            if operations.contains(AclOperation::Describe)
                && let Ok(Some(found)) = timeout_at(deadline, describe_quorum(&connection)).await
            {
                (quorum, view.disconnected_voters) = found;
            }
            ProbeResult::Responded(quorum)
        }
    };

    // DescribeQuorum can wait for the controller, so it is not sent on a shared connection.
    if let (ProbeResult::Closed(_), Some(connection)) = (&result, fallback)
        && let Ok(Ok(cluster)) = timeout_at(deadline, describe_cluster(&connection)).await
    {
        view = Some(cluster_view(Some(broker.id), &cluster));
        result = ProbeResult::Responded(QuorumState::Unknown);
    }

    Probed {
        broker,
        result,
        view,
    }
}

fn classify(error: Error) -> ProbeResult {
    match error {
        Error::Connect { reason, .. } if !reason.starts_with(HANDSHAKE_INTERRUPTED) => {
            ProbeResult::Failed(reason)
        }
        Error::Connect { reason, .. } | Error::Disconnected { reason, .. } => {
            ProbeResult::Closed(reason)
        }
        // A broker that rejects the login or the request has still responded.
        Error::Kafka { .. } | Error::Unsupported { .. } => {
            ProbeResult::Responded(QuorumState::Unknown)
        }
        error => ProbeResult::Failed(error.to_string()),
    }
}

fn cluster_view(source: Option<i32>, cluster: &DescribeClusterResponse) -> ClusterView {
    let registered = cluster.brokers.iter().filter_map(|listed| {
        Some(Broker {
            id: listed.broker_id.0,
            address: Address::new(listed.host.as_str(), listed.port.try_into().ok()?),
            rack: listed.rack.as_ref().map(|rack| rack.to_string()),
        })
    });
    let fenced = cluster.brokers.iter().filter(|listed| listed.is_fenced);
    ClusterView {
        source,
        registered: registered.collect(),
        fenced: fenced.map(|listed| listed.broker_id.0).collect(),
        disconnected_voters: Vec::new(),
        conditions: condition_tag::read(&cluster.unknown_tagged_fields),
    }
}

async fn connect(
    address: &Address,
    slot: &Mutex<ConnectionSlot>,
    config: &ClientConfig,
) -> Result<Connection, Error> {
    let mut slot = slot.lock().await;
    match slot.connection() {
        Some(connection) => Ok(connection.clone()),
        None => slot.open(vec![address.clone()], config).await,
    }
}

async fn describe_cluster(connection: &Connection) -> Result<DescribeClusterResponse, Error> {
    let version = connection.negotiated_version::<DescribeClusterRequest>(i16::MAX)?;
    let mut request = DescribeClusterRequest::default();
    request.include_cluster_authorized_operations = true;
    request.include_fenced_brokers = version >= FIRST_VERSION_WITH_FENCED_BROKERS;
    request
        .unknown_tagged_fields
        .insert(CONDITION_TAG, bytes::Bytes::new());
    let response = connection.send_version(version, &request).await?;
    Error::check(response.error_code, response.error_message.as_deref())?;
    Ok(response)
}

/// Returns the state of the quorum and, if it has an active controller, the disconnected voters.
async fn describe_quorum(connection: &Connection) -> Option<(QuorumState, Vec<i32>)> {
    let response = connection.send(&describe_quorum_request()).await.ok()?;
    let partition = response
        .topics
        .first()
        .and_then(|topic| topic.partitions.first());
    let error = partition.map_or(response.error_code, |partition| partition.error_code);
    if ErrorCode::from(error) == ErrorCode::NotLeaderOrFollower {
        return Some((QuorumState::Lost, Vec::new()));
    }
    let partition = partition.filter(|partition| partition.error_code == 0)?;
    // A controller that has lost its majority steps down only after an election timeout. Until
    // then, it reports the disconnected voters without a time of their last fetch.
    let voters = &partition.current_voters;
    let disconnected = voters.iter().filter(|voter| voter.last_fetch_timestamp < 0);
    let disconnected = Vec::from_iter(disconnected.map(|voter| voter.replica_id.0));
    Some(if disconnected.len() * 2 < voters.len() {
        (QuorumState::Led(partition.leader_id.0), disconnected)
    } else {
        (QuorumState::Lost, Vec::new())
    })
}
