//! Inspecting and steering Millrace's balancer, which moves replicas between brokers.
//!
//! A client can read the balancer's plan, cordon or drain brokers, and pin topics, whose replicas
//! then move only off draining and dead brokers. These APIs are Millrace's own, so Apache Kafka
//! does not support them.

use crate::Error;
use crate::client::Client;
use crate::wire::messages::traits::Request;
use crate::wire::messages::{
    AlterBrokerDemotionsRequest, AlterBrokerStatesRequest, AlterTopicPinRequest,
    DescribeBalancerRequest, StrBytes,
};
use millrace_wire::ErrorCode;

/// The state that an administrator has set for a broker, which decides whether it gets replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BrokerState {
    #[default]
    Active = 0,
    /// The broker keeps its replicas, but receives no new ones.
    Cordoned = 1,
    /// The broker's replicas and its vote in the metadata quorum are moved to other nodes.
    Draining = 2,
}

/// The balancer's view of the cluster, with its planned moves if they were requested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BalancerDescription {
    pub is_enabled: bool,
    /// The number of partitions that are being reassigned.
    pub reassignments: i32,
    /// One explanation for each reassignment that cannot advance, up to 100.
    pub blocked_reassignments: Vec<String>,
    /// The reasons why leaders cannot be kept in their topics' preferred racks, up to 100.
    pub warnings: Vec<String>,
    pub nodes: Vec<BalancerNode>,
    pub pinned_topics: Vec<String>,
    pub moves: Vec<PlannedMove>,
}

/// The roles, state and load of one node, as the balancer sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BalancerNode {
    pub id: i32,
    pub rack: Option<String>,
    pub state: BrokerState,
    pub is_up: bool,
    /// False for a dedicated controller.
    pub is_broker: bool,
    pub is_voter: bool,
    pub replicas: i32,
    pub replicas_at_drain_start: i32,
    pub preferred_leaders: i32,
    pub size_bytes: i64,
    pub write_bytes_per_second: i64,
    /// Why some replicas cannot be moved off this draining or dead broker.
    pub blocker: Option<String>,
}

impl BalancerNode {
    /// Returns whether the node can be unregistered.
    pub fn is_drained(&self) -> bool {
        self.state == BrokerState::Draining && self.replicas == 0 && !self.is_voter
    }
}

/// A reassignment of one partition that the balancer plans, and the reason for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    pub topic: String,
    pub partition: i32,
    pub replicas: Vec<i32>,
    pub target_replicas: Vec<i32>,
    pub size_bytes: i64,
    pub reason: String,
}

impl Client {
    pub async fn describe_balancer(
        &self,
        include_plan: bool,
    ) -> Result<BalancerDescription, Error> {
        let request = DescribeBalancerRequest::default().with_include_plan(include_plan);
        let response = self
            .send_extension("describeBalancer", &request, |response| {
                Error::check(response.error_code, response.error_message.as_deref())
            })
            .await?;

        let nodes = response.nodes.into_iter().map(|node| BalancerNode {
            id: node.node_id,
            rack: node.rack.map(|rack| rack.to_string()),
            state: match node.state {
                0 => BrokerState::Active,
                2 => BrokerState::Draining,
                _ => BrokerState::Cordoned,
            },
            is_up: node.is_up,
            is_broker: node.is_broker,
            is_voter: node.is_voter,
            replicas: node.replicas,
            replicas_at_drain_start: node.replicas_at_drain_start,
            preferred_leaders: node.preferred_leaders,
            size_bytes: node.size_bytes,
            write_bytes_per_second: node.write_bytes_per_second,
            blocker: node.blocker.map(|blocker| blocker.to_string()),
        });
        let moves = response.moves.into_iter().map(|planned| PlannedMove {
            topic: planned.topic.to_string(),
            partition: planned.partition,
            replicas: planned.replicas,
            target_replicas: planned.target_replicas,
            size_bytes: planned.size_bytes,
            reason: planned.reason.to_string(),
        });

        Ok(BalancerDescription {
            is_enabled: response.is_enabled,
            reassignments: response.reassignments,
            blocked_reassignments: response
                .blocked_reassignments
                .iter()
                .map(ToString::to_string)
                .collect(),
            warnings: response.warnings.iter().map(ToString::to_string).collect(),
            nodes: nodes.collect(),
            pinned_topics: response
                .pinned_topics
                .iter()
                .map(ToString::to_string)
                .collect(),
            moves: moves.collect(),
        })
    }

    /// Sets the state of all `brokers` or of none. Draining fails with `INVALID_REQUEST` if the
    /// remaining brokers cannot take over.
    pub async fn alter_broker_states(
        &self,
        brokers: &[i32],
        state: BrokerState,
        validate_only: bool,
    ) -> Result<(), Error> {
        let request = AlterBrokerStatesRequest::default()
            .with_broker_ids(brokers.to_vec())
            .with_state(state as i8)
            .with_validate_only(validate_only);
        self.send_extension("alterBrokerStates", &request, |response| {
            Error::check(response.error_code, response.error_message.as_deref())
        })
        .await
        .map(drop)
    }

    /// Sets whether `brokers` lead only where no other replica can.
    pub async fn alter_broker_demotions(
        &self,
        brokers: &[i32],
        is_demoted: bool,
    ) -> Result<(), Error> {
        let request = AlterBrokerDemotionsRequest::default()
            .with_broker_ids(brokers.to_vec())
            .with_is_demoted(is_demoted);
        self.send_extension("alterBrokerDemotions", &request, |response| {
            Error::check(response.error_code, response.error_message.as_deref())
        })
        .await
        .map(drop)
    }

    pub async fn alter_topic_pin(&self, topic: &str, is_pinned: bool) -> Result<(), Error> {
        let request = AlterTopicPinRequest::default()
            .with_topic(StrBytes::from_string(topic.to_owned()))
            .with_is_pinned(is_pinned);
        // The broker's metadata is current, so retrying would not find the topic.
        let check = |response: &<AlterTopicPinRequest as Request>::Response| match ErrorCode::from(
            response.error_code,
        ) {
            ErrorCode::UnknownTopicOrPartition => Ok(()),
            _ => Error::check(response.error_code, response.error_message.as_deref()),
        };
        let response = self
            .send_extension("alterTopicPin", &request, check)
            .await?;
        Error::check(response.error_code, response.error_message.as_deref())
    }

    /// Sends a request of one of Millrace's own APIs. ApiVersions does not list them, and a broker
    /// that lacks them would close the connection, so the features are checked first.
    pub(super) async fn send_extension<R: Request>(
        &self,
        operation: &'static str,
        request: &R,
        check: impl Fn(&R::Response) -> Result<(), Error>,
    ) -> Result<R::Response, Error> {
        self.require_millrace().await?;
        self.retry(operation, || async {
            let response = self.any_broker().await?.send_version(0, request).await?;
            check(&response).map(|()| response)
        })
        .await
    }

    /// Fails with `UNSUPPORTED_VERSION` unless the cluster has Millrace's own APIs.
    pub async fn require_millrace(&self) -> Result<(), Error> {
        if self.is_millrace().await? {
            return Ok(());
        }
        let reason = "This operation requires a Millrace cluster.";
        Err(Error::from_code(
            ErrorCode::UnsupportedVersion,
            Some(reason),
        ))
    }
}
