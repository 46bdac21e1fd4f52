//! From which replica a consumer is to read (KIP-392): its leader says, when it is asked first and now and then.

use crate::{Broker, Call};
use millrace_cluster::Lead;
use millrace_metadata::{BrokerId, Image, Partition};
use millrace_wire::messages::{FetchRequest, StrBytes};
use std::sync::Arc;

/// Kafka's name for reading in one's own rack; the other that is taken is for reading from leaders.
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// A consumer that says where it stands, as leaders here see it.
pub struct Reader {
    rack: StrBytes,
    image: Arc<Image>,
}

impl Reader {
    /// `None` of one that is to read from leaders.
    pub fn of(call: &Call, request: &FetchRequest) -> Option<Reader> {
        let selector = call.broker.started_with.replica_selector_class.as_deref();
        let is_near = selector == Some(RACK_AWARE) && !request.rack_id.is_empty();
        is_near.then(|| Reader {
            rack: request.rack_id.clone(),
            image: call.broker.metadata.image(),
        })
    }

    /// Another broker's replica of a partition that is led here, if that is nearer. Only those in sync are: one that stays
    /// behind would keep its readers behind.
    pub fn nearer(
        &self,
        broker: &Broker,
        listener: &str,
        partition: &Partition,
    ) -> Option<BrokerId> {
        let cluster = broker.replicas.cluster();
        let lead = cluster.leaders().of(partition.group)?;
        // What was told of another leader's time says nothing of this one.
        if lead.broker != cluster.me() {
            return None;
        }
        let rack_of = |id: BrokerId| self.image.brokers.get(&id)?.rack.as_deref();
        let is_reachable = |id: BrokerId| {
            let known = self.image.brokers.get(&id);
            cluster.is_up(id) && known.is_some_and(|known| known.endpoint(listener).is_some())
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

/// The leader where it is in that rack, or nobody else is. Else the first in the partition's order, which differs from
/// partition to partition: Kafka takes the one that is furthest, but a leader here knows that of none to the offset.
fn choose<'a>(
    rack: &str,
    lead: &Lead,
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

    /// Brokers 1 to 5 in racks a, b, b, c and none; 1 leads.
    fn check(
        rack: &str,
        replicas: &[BrokerId],
        in_sync: &[BrokerId],
        up: &[BrokerId],
    ) -> Option<BrokerId> {
        let lead = Lead {
            term: 4,
            broker: 1,
            in_sync: in_sync.into(),
        };
        let racks = [Some("a"), Some("b"), Some("b"), Some("c"), None];
        let rack_of = |id: BrokerId| racks[id as usize - 1];
        choose(rack, &lead, replicas, rack_of, |id| up.contains(&id))
    }

    const ALL: [BrokerId; 5] = [1, 2, 3, 4, 5];

    #[test]
    fn a_replica_in_the_readers_rack_is_chosen() {
        assert_eq!(check("c", &ALL, &ALL, &ALL), Some(4));
        assert_eq!(
            check("b", &[1, 3, 2], &ALL, &ALL),
            Some(3),
            "the order decides"
        );
        assert_eq!(check("b", &[2, 3, 1], &ALL, &ALL), Some(2));
    }

    #[test]
    fn who_stands_where_the_leader_or_nobody_does_reads_from_the_leader() {
        assert_eq!(check("a", &ALL, &ALL, &ALL), None);
        assert_eq!(check("d", &ALL, &ALL, &ALL), None);
        assert_eq!(
            check("", &ALL, &ALL, &ALL),
            None,
            "no rack is not the empty one"
        );
        assert_eq!(check("c", &[1, 2, 3], &ALL, &ALL), None, "4 has no replica");
    }

    #[test]
    fn a_replica_that_is_behind_or_out_of_reach_is_passed_over() {
        assert_eq!(check("b", &ALL, &[1, 3], &ALL), Some(3));
        assert_eq!(check("b", &ALL, &ALL, &[1, 3]), Some(3));
        assert_eq!(check("b", &ALL, &[1, 2], &[1, 3]), None);
        assert_eq!(check("c", &ALL, &[1, 2, 3], &ALL), None);
    }
}
