//! Builds the parts that ShareFetch and ShareAcknowledge responses have in common.

use crate::Broker;
use millrace_delivery::PartitionId;
use millrace_serving::topics;

/// Returns a partition's leader and its epoch (KIP-951), or -1 for both if it is unknown.
pub fn leader_hint(broker: &Broker, id: PartitionId) -> (i32, i32) {
    broker
        .replicas
        .hosted()
        .topic_by_id(&id.topic)
        .and_then(|topic| topics::leader_elsewhere(broker.replicas.cluster(), topic, id.index))
        .unwrap_or((-1, -1))
}

/// Fills a response with partitions that are ordered by topic, and adds the leader to those that
/// have NOT_LEADER_OR_FOLLOWER in one of the given fields. The two APIs use distinct types with the
/// same fields.
macro_rules! fill_response {
    ($ctx:expr, $response:ident, $topic:ty, $endpoint:ty, $partitions:expr, $($error:ident),+) => {
        let not_leader = millrace_wire::ErrorCode::NotLeaderOrFollower.code();
        let mut leaders = std::collections::BTreeSet::new();
        for (id, mut data) in $partitions {
            data.partition_index = id.index;
            if $(data.$error == not_leader)||+ {
                let (leader, epoch) =
                    $crate::handlers::share_groups::response::leader_hint(&$ctx.broker, id);
                data.current_leader.leader_id = leader;
                data.current_leader.leader_epoch = epoch;
                leaders.insert(leader);
            }

            match $response.responses.last_mut() {
                Some(topic) if topic.topic_id == id.topic => topic.partitions.push(data),
                _ => {
                    let topic = <$topic>::default().with_topic_id(id.topic);
                    $response.responses.push(topic.with_partitions(vec![data]));
                }
            }
        }

        if !leaders.is_empty() {
            $response.node_endpoints = $crate::handlers::topics::metadata::brokers($ctx)
                .into_iter()
                .filter(|broker| leaders.contains(&broker.node_id.0))
                .map(|broker| {
                    <$endpoint>::default()
                        .with_node_id(broker.node_id)
                        .with_host(broker.host)
                        .with_port(broker.port)
                        .with_rack(broker.rack)
                })
                .collect();
        }
    };
}
pub(crate) use fill_response;
