//! The health of a cluster as one client sees it, with its source and its age.
//!
//! No single broker can be trusted to describe an outage: it may hang, or be cut off from the
//! others and still list them as up. [`HealthProbe`] therefore asks every broker at the same time,
//! and [`Health`] combines their responses. This file has no I/O.

mod probe;
#[cfg(test)]
mod tests;

pub use probe::{HealthProbe, PROBE_TIMEOUT};

use crate::Broker;
use crate::wire::condition_tag::{Condition, DemotedBy, Symptom};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// The state of the metadata quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumState {
    /// This node is the active controller, and is connected to a majority of the voters.
    Led(i32),
    /// There is no such controller.
    Lost,
    /// No broker said so in time, or the principal may not describe the cluster.
    Unknown,
}

/// The result of probing one broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BrokerStatus {
    Up,
    /// The broker responds, but cannot reach the active controller that other brokers name, or
    /// most of the other brokers list it as fenced.
    Isolated,
    /// The broker closes new connections, and the other brokers do not report it as down. It is
    /// probably at a limit on connections, but it may also have died behind a TCP proxy.
    Refusing,
    /// The broker does not respond, for the given reason.
    Unreachable(String),
}

enum ProbeResult {
    /// The broker responded, with its own view of the quorum.
    Responded(QuorumState),
    /// The connection was accepted and then closed, for the given reason.
    Closed(String),
    Failed(String),
}

impl ProbeResult {
    fn quorum(&self) -> Option<QuorumState> {
        match self {
            ProbeResult::Responded(quorum) => Some(*quorum),
            ProbeResult::Closed(_) | ProbeResult::Failed(_) => None,
        }
    }
}

/// One broker's description of the other nodes.
#[derive(Default)]
struct ClusterView {
    /// The broker that responded. A bootstrap server's ID is unknown.
    source: Option<i32>,
    registered: Vec<Broker>,
    fenced: Vec<i32>,
    disconnected_voters: Vec<i32>,
    conditions: BTreeMap<i32, Condition>,
}

/// Whether most of the other brokers list `broker` as fenced. If only the link between two brokers
/// fails, each lists the other as fenced, although both still serve their clients.
fn is_fenced(views: &[ClusterView], broker: i32) -> bool {
    let others = views.iter().filter(|view| view.source != Some(broker));
    let fencing = others.clone().filter(|view| view.fenced.contains(&broker));
    fencing.count() * 2 > others.count()
}

/// The outcome of one probe of all brokers.
#[derive(Clone, Debug)]
pub struct Health {
    pub checked_at: Instant,
    /// When a broker last responded, in this check or an earlier one.
    pub responded_at: Option<Instant>,
    pub quorum: QuorumState,
    pub brokers: BTreeMap<i32, (Broker, BrokerStatus)>,
    /// The voters that are not brokers, and that the active controller is not connected to.
    pub disconnected_controllers: BTreeSet<i32>,
    /// The nodes that any broker describes as sick or demoted. Only Millrace does that, and only
    /// for a principal that may describe the cluster.
    pub conditions: BTreeMap<i32, Condition>,
}

impl Health {
    fn combine(
        results: Vec<(Broker, ProbeResult)>,
        views: &[ClusterView],
        responded_at: Option<Instant>,
    ) -> Health {
        let quorums = || results.iter().filter_map(|(_, result)| result.quorum());
        let quorum = quorums()
            .find(|quorum| matches!(quorum, QuorumState::Led(_)))
            .or_else(|| quorums().find(|quorum| *quorum == QuorumState::Lost))
            .unwrap_or(QuorumState::Unknown);

        let checked_at = Instant::now();
        let has_response = quorums().next().is_some() || !views.is_empty();
        let voters = views.iter().flat_map(|view| &view.disconnected_voters);
        let mut disconnected = BTreeSet::from_iter(voters.copied());

        // Without a quorum, a broker lists all others as up, whether they are or not.
        let has_reliable_view = !views.is_empty() && quorum != QuorumState::Lost;
        let brokers = BTreeMap::from_iter(results.into_iter().map(|(broker, result)| {
            let is_fenced = is_fenced(views, broker.id);
            let status = match result {
                ProbeResult::Closed(_)
                    if has_reliable_view && !is_fenced && !disconnected.contains(&broker.id) =>
                {
                    BrokerStatus::Refusing
                }
                ProbeResult::Closed(reason) | ProbeResult::Failed(reason) => {
                    BrokerStatus::Unreachable(reason)
                }
                ProbeResult::Responded(QuorumState::Lost) if quorum != QuorumState::Lost => {
                    BrokerStatus::Isolated
                }
                ProbeResult::Responded(QuorumState::Unknown) if is_fenced => BrokerStatus::Isolated,
                ProbeResult::Responded(_) => BrokerStatus::Up,
            };
            (broker.id, (broker, status))
        }));

        let mut conditions = BTreeMap::<i32, Condition>::new();
        for (id, condition) in views.iter().flat_map(|view| &view.conditions) {
            conditions.entry(*id).or_default().add(*condition);
        }

        // A voter that has never registered has the ID -1.
        disconnected.retain(|id| *id >= 0 && !brokers.contains_key(id));
        Health {
            checked_at,
            responded_at: has_response.then_some(checked_at).or(responded_at),
            quorum,
            brokers,
            disconnected_controllers: disconnected,
            conditions,
        }
    }

    /// Whether this check got no response from any broker.
    pub fn is_cut_off(&self) -> bool {
        self.brokers.keys().all(|id| self.is_unreachable(*id))
    }

    /// Returns the broker that is best asked about the cluster, or `None` if no broker is up.
    pub fn source(&self) -> Option<&Broker> {
        let brokers = self.brokers.values();
        brokers
            .filter(|(_, status)| *status == BrokerStatus::Up)
            .map(|(broker, _)| broker)
            .min_by_key(|broker| self.condition(broker.id).is_sick())
    }

    pub fn condition(&self, node: i32) -> Condition {
        self.conditions.get(&node).copied().unwrap_or_default()
    }

    /// Returns each symptom of a sick broker, with a sentence that describes it.
    pub fn symptoms(&self) -> Vec<(Symptom, String)> {
        let mut symptoms = Vec::new();
        for (id, condition) in &self.conditions {
            let demotion = if condition.is_demoted_by(DemotedBy::Itself) {
                ", and has demoted itself until it has been healthy for a while"
            } else {
                ""
            };
            let describe = |symptom: Symptom| {
                let sentence = format!("Broker {id} {}{demotion}.", symptom.description());
                (symptom, sentence)
            };
            symptoms.extend(condition.symptoms().map(describe));
        }
        symptoms
    }

    pub fn is_unreachable(&self, broker: i32) -> bool {
        matches!(
            self.brokers.get(&broker),
            Some((_, BrokerStatus::Unreachable(_)))
        )
    }

    /// Describes the outage in sentences. The list is empty if there is no outage.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.is_cut_off() {
            problems.push("No broker responds.".to_owned());
        }
        if self.quorum == QuorumState::Lost {
            let problem =
                "The metadata quorum is lost, so topics, settings and ACLs cannot change.";
            problems.push(problem.to_owned());
        }
        for (id, (broker, status)) in &self.brokers {
            let name = format!("Broker {id} at {}", broker.address);
            match status {
                BrokerStatus::Up => {}
                BrokerStatus::Isolated => {
                    problems.push(format!("{name} is cut off from the active controller."));
                }
                BrokerStatus::Refusing => problems.push(format!(
                    "{name} closes new connections, and may be at a limit on connections."
                )),
                BrokerStatus::Unreachable(reason) => {
                    problems.push(format!("{name} is unreachable: {reason}."));
                }
            }
        }
        for id in &self.disconnected_controllers {
            problems.push(format!(
                "Controller {id} is disconnected from the metadata quorum."
            ));
        }
        problems
    }
}
