//! Rack-aware replica selection (KIP-392). The leader picks a preferred read replica on a
//! consumer's first fetch, and whenever the consumer checks back with it.

use crate::{Broker, RequestContext};
use millrace_cluster::LeaderAndIsr;
use millrace_metadata::{BrokerId, MetadataImage, Partition};
use millrace_wire::messages::{FetchRequest, StrBytes};
use std::sync::Arc;

/// The `replica.selector.class` value that enables rack-aware reads. The only other accepted value
/// reads from leaders.
const RACK_AWARE_SELECTOR_CLASS: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Selects read replicas for a consumer that reported its rack.
pub struct RackSelector {
    rack: StrBytes,
    image: Arc<MetadataImage>,
}

impl RackSelector {
    /// Returns `None` if the consumer must read from leaders.
    pub fn for_request(ctx: &RequestContext, request: &FetchRequest) -> Option<RackSelector> {
        let selector = ctx.broker.static_config.replica_selector_class.as_deref();
        let is_enabled = selector == Some(RACK_AWARE_SELECTOR_CLASS) && !request.rack_id.is_empty();
        is_enabled.then(|| RackSelector {
            rack: crate::text(&*request.rack_id),
            image: ctx.broker.metadata.image(),
        })
    }

    /// Returns a follower in the consumer's rack, for a partition that this broker leads. Only
    /// in-sync replicas qualify, because a lagging replica would make its consumers lag too.
    pub fn preferred_replica(
        &self,
        broker: &Broker,
        listener: &str,
        partition: &Partition,
    ) -> Option<BrokerId> {
        let cluster = broker.replicas.cluster();
        let lead = cluster.leaders().get(partition.group)?;
        // An ISR announced by a previous leader may be stale.
        if lead.broker != cluster.me() {
            return None;
        }
        let rack_of = |id: BrokerId| self.image.brokers.get(&id)?.rack.as_deref();
        let is_reachable = |id: BrokerId| {
            let known = self.image.brokers.get(&id);
            cluster.is_up(id)
                && !cluster.leadership().is_avoided(id)
                && known.is_some_and(|known| known.endpoint(listener).is_some())
        };
        choose(
            &self.rack,
            &lead,
            &partition.replicas,
            rack_of,
            is_reachable,
        )
    }
}

/// Returns `None` if the leader is in `rack` or no eligible follower is. Otherwise returns the
/// first eligible follower in assignment order, which varies between partitions. Kafka picks the
/// most caught-up follower, but leaders here do not track followers' exact offsets.
fn choose<'a>(
    rack: &str,
    lead: &LeaderAndIsr,
    replicas: &[BrokerId],
    rack_of: impl Fn(BrokerId) -> Option<&'a str>,
    is_reachable: impl Fn(BrokerId) -> bool,
) -> Option<BrokerId> {
    if rack_of(lead.broker) == Some(rack) {
        return None;
    }
    let mut others = replicas.iter().copied().filter(|id| *id != lead.broker);
    others.find(|id| rack_of(*id) == Some(rack) && lead.in_sync.contains(id) && is_reachable(*id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::Term;

    /// Brokers 1 to 5 are in racks a, b, b, c and none. Broker 1 is the leader.
    fn check(
        rack: &str,
        replicas: &[BrokerId],
        in_sync: &[BrokerId],
        up: &[BrokerId],
    ) -> Option<BrokerId> {
        let lead = LeaderAndIsr {
            term: Term(4),
            broker: 1,
            in_sync: in_sync.into(),
        };
        let racks = [Some("a"), Some("b"), Some("b"), Some("c"), None];
        let rack_of = |id: BrokerId| racks[id as usize - 1];
        choose(rack, &lead, replicas, rack_of, |id| up.contains(&id))
    }

    const ALL: [BrokerId; 5] = [1, 2, 3, 4, 5];

    #[test]
    fn replica_in_consumer_rack_is_chosen() {
        assert_eq!(check("c", &ALL, &ALL, &ALL), Some(4));
        assert_eq!(
            check("b", &[1, 3, 2], &ALL, &ALL),
            Some(3),
            "assignment order breaks ties"
        );
        assert_eq!(check("b", &[2, 3, 1], &ALL, &ALL), Some(2));
    }

    #[test]
    fn leader_serves_its_own_rack_and_racks_without_replicas() {
        assert_eq!(check("a", &ALL, &ALL, &ALL), None);
        assert_eq!(check("d", &ALL, &ALL, &ALL), None);
        assert_eq!(
            check("", &ALL, &ALL, &ALL),
            None,
            "a broker without a rack does not match the empty rack"
        );
        assert_eq!(check("c", &[1, 2, 3], &ALL, &ALL), None, "4 has no replica");
    }

    #[test]
    fn lagging_or_unreachable_replica_is_skipped() {
        assert_eq!(check("b", &ALL, &[1, 3], &ALL), Some(3));
        assert_eq!(check("b", &ALL, &ALL, &[1, 3]), Some(3));
        assert_eq!(check("b", &ALL, &[1, 2], &[1, 3]), None);
        assert_eq!(check("c", &ALL, &[1, 2, 3], &ALL), None);
    }
}
