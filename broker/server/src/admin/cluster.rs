//! The cluster in numbers, as this broker sees it.

use super::gather::{Family, Value};
use millrace_api::Broker;
use millrace_cluster::{Lead, Quorum};
use millrace_metadata::{BrokerId, Partition};
use millrace_common::metrics::table::{self, Metric};
use millrace_rpc::PeerStats;
use std::collections::BTreeSet;

/// All partitions of the cluster, looked at one after the other: a look at two maps for each.
#[derive(Debug, Default, PartialEq)]
struct Census {
    under_replicated: u64,
    under_min_isr: u64,
    offline: u64,
    imbalanced: u64,
    led: u64,
    /// How many would be led here if each replica led as often as the others of its partition.
    fair_share: f64,
}

/// Where a partition is looked at from.
struct Viewpoint<'a> {
    me: BrokerId,
    up: &'a BTreeSet<BrokerId>,
}

impl Census {
    /// `lead` is what was told of its leader, `is_led_here` what is so.
    fn add(
        &mut self,
        from: &Viewpoint<'_>,
        partition: &Partition,
        min_in_sync: usize,
        lead: Option<&Lead>,
        is_led_here: bool,
    ) {
        let replicas = partition.replicas.len();
        if partition.replicas.contains(&from.me) {
            self.fair_share += 1.0 / replicas as f64;
        }
        if !is_led_here {
            let is_led = |lead: &Lead| lead.broker != from.me && from.up.contains(&lead.broker);
            self.offline += u64::from(!lead.is_some_and(is_led));
            return;
        }
        self.led += 1;
        let told = lead.filter(|lead| lead.broker == from.me);
        let in_sync = told.map_or(1, |lead| lead.in_sync.len());
        // Those that are being added are not missed yet, as in Kafka.
        let wanted = replicas - partition.adding.len().min(replicas);
        self.under_replicated += u64::from(in_sync < wanted);
        self.under_min_isr += u64::from(in_sync < min_in_sync.min(replicas));
        let preferred = partition.replicas.first();
        let is_imbalanced = preferred.is_some_and(|id| *id != from.me && from.up.contains(id));
        self.imbalanced += u64::from(is_imbalanced);
    }

    fn of(broker: &Broker, up: &BTreeSet<BrokerId>) -> Census {
        let cluster = broker.replicas.cluster();
        let me = broker.id();
        let from = Viewpoint { me, up };
        let mut census = Census::default();
        for topic in broker.replicas.hosting().topics.values() {
            let min_in_sync = topic.config.min_insync_replicas as usize;
            for (index, partition) in (0..).zip(&topic.topic.partitions) {
                let lead = cluster.leaders().of(partition.group);
                let handle = topic.partition(index);
                let is_led_here = handle
                    .is_some_and(|handle| handle.positions().leads() && handle.fault().is_none());
                census.add(&from, partition, min_in_sync, lead.as_ref(), is_led_here);
            }
        }
        census
    }

    fn skew(&self) -> Option<f64> {
        (self.fair_share > 0.0).then(|| self.led as f64 / self.fair_share)
    }
}

pub fn cluster(families: &mut Vec<Family>, broker: &Broker, quorum: Option<&Quorum>) {
    let cluster = broker.replicas.cluster();
    let up = cluster.up();
    let image = broker.metadata.image();
    let there = image.brokers.keys().filter(|id| up.contains(id)).count();
    let census = Census::of(broker, &up);
    families.extend([
        by_state(&table::BROKERS, Some((there, image.brokers.len()))),
        Family::one(&table::UNDER_REPLICATED, census.under_replicated),
        Family::one(&table::UNDER_MIN_ISR, census.under_min_isr),
        Family::one(&table::OFFLINE_PARTITIONS, census.offline),
        Family::one(&table::IMBALANCED, census.imbalanced),
        Family::maybe(&table::LEADER_SKEW, census.skew().map(Value::Real)),
        Family::one(&table::LEADER_ELECTIONS, cluster.elections_won()),
    ]);
    metadata(families, quorum);
    families.push(by_state(
        &table::BOOTSTRAP_SERVERS,
        cluster.bootstrap_servers(),
    ));
    links(families, &cluster.peers().stats());
    let certificates = cluster.peers().certificates().into_iter().map(|one| {
        let listener = vec![one.listener().to_owned()];
        (listener, Value::Whole(one.valid_until()))
    });
    families.push(Family::new(&table::CERTIFICATE_EXPIRY, certificates));
}

fn metadata(families: &mut Vec<Family>, quorum: Option<&Quorum>) {
    let each = |metric, value: fn(&Quorum) -> u64| {
        Family::maybe(metric, quorum.map(value).map(Value::Whole))
    };
    families.extend([
        each(&table::METADATA_LEADER, |quorum| quorum.leads.into()),
        each(&table::METADATA_TERM, |quorum| quorum.term),
        each(&table::METADATA_COMMITTED, |quorum| quorum.commit),
        each(&table::METADATA_APPLIED, |quorum| quorum.applied),
        by_state(
            &table::METADATA_VOTERS,
            quorum.map(|quorum| (quorum.voters_up, quorum.voters)),
        ),
    ]);
}

/// Of so many that are up, and that there are.
fn by_state(metric: &'static Metric, counts: Option<(usize, usize)>) -> Family {
    let states = counts.map(|(up, all)| [("up", up), ("down", all.saturating_sub(up))]);
    let series = |(state, count): (&str, usize)| {
        let label = vec![state.to_owned()];
        (label, Value::Whole(count as u64))
    };
    Family::new(metric, states.into_iter().flatten().map(series))
}

fn links(families: &mut Vec<Family>, peers: &[PeerStats]) {
    let each = |metric, value: fn(&PeerStats) -> Option<Value>| {
        let series = peers
            .iter()
            .filter_map(|peer| Some((vec![peer.broker.to_string()], value(peer)?)));
        Family::new(metric, series)
    };
    let whole = |metric, value: fn(&PeerStats) -> u64| {
        let series = peers
            .iter()
            .map(|peer| (vec![peer.broker.to_string()], Value::Whole(value(peer))));
        Family::new(metric, series)
    };
    let queued = peers.iter().flat_map(|peer| {
        let lanes = ["urgent", "bulk"].into_iter().zip(peer.queued_bytes);
        lanes.map(|(lane, bytes)| {
            let labels = vec![peer.broker.to_string(), lane.to_owned()];
            (labels, Value::Whole(bytes as u64))
        })
    });
    families.extend([
        whole(&table::PEER_UP, |peer| peer.is_up.into()),
        whole(&table::PEER_SENT_BYTES, |peer| peer.sent_bytes),
        whole(&table::PEER_SENT_FRAMES, |peer| peer.sent_frames),
        whole(&table::PEER_RECEIVED_BYTES, |peer| peer.received_bytes),
        whole(&table::PEER_RECEIVED_FRAMES, |peer| peer.received_frames),
        Family::new(&table::PEER_QUEUED, queued),
        whole(&table::PEER_DROPPED, |peer| peer.dropped_messages),
        each(&table::PEER_ROUND_TRIP, |peer| {
            let round_trip = peer.round_trip?;
            Some(Value::Real(round_trip.as_secs_f64()))
        }),
    ]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::GroupId;

    fn partition(replicas: &[BrokerId], adding: &[BrokerId]) -> Partition {
        Partition {
            group: GroupId(7),
            replicas: replicas.to_vec(),
            peers: (1..=replicas.len() as u64).collect(),
            last_peer: replicas.len() as u64,
            adding: adding.to_vec(),
            removing: Vec::new(),
            is_original: adding.is_empty(),
            made: replicas.to_vec(),
        }
    }

    fn lead(broker: BrokerId, in_sync: &[BrokerId]) -> Option<Lead> {
        Some(Lead {
            term: 3,
            broker,
            in_sync: in_sync.into(),
        })
    }

    /// As broker 1 counts it, of which 1 and 2 are up, with a min.insync.replicas of 2.
    fn census(partition: &Partition, lead: Option<Lead>, is_led_here: bool) -> Census {
        let from = Viewpoint {
            me: 1,
            up: &BTreeSet::from([1, 2]),
        };
        let mut census = Census::default();
        census.add(&from, partition, 2, lead.as_ref(), is_led_here);
        census
    }

    fn check(found: Census, expected: [u64; 5]) {
        let Census {
            under_replicated,
            under_min_isr,
            offline,
            imbalanced,
            led,
            ..
        } = found;
        let found = [under_replicated, under_min_isr, offline, imbalanced, led];
        assert_eq!(
            found, expected,
            "under-replicated, under min ISR, offline, imbalanced, led"
        );
    }

    #[test]
    fn a_leader_counts_what_its_partitions_lack() {
        let three = partition(&[1, 2, 3], &[]);
        check(census(&three, lead(1, &[1, 2, 3]), true), [0, 0, 0, 0, 1]);
        check(census(&three, lead(1, &[1, 2]), true), [1, 0, 0, 0, 1]);
        check(census(&three, lead(1, &[1]), true), [1, 1, 0, 0, 1]);
        // What was told of another leader says nothing of this one.
        check(census(&three, lead(2, &[1, 2, 3]), true), [1, 1, 0, 0, 1]);
        let alone = partition(&[1], &[]);
        check(census(&alone, lead(1, &[1]), true), [0, 0, 0, 0, 1]);
    }

    #[test]
    fn a_replica_that_is_being_added_is_not_missed() {
        let growing = partition(&[1, 2, 3], &[3]);
        check(census(&growing, lead(1, &[1, 2]), true), [0, 0, 0, 0, 1]);
        check(census(&growing, lead(1, &[1]), true), [1, 1, 0, 0, 1]);
    }

    #[test]
    fn a_preferred_leader_that_is_down_is_no_imbalance() {
        let of_two = partition(&[2, 1, 3], &[]);
        check(census(&of_two, lead(1, &[1, 2, 3]), true), [0, 0, 0, 1, 1]);
        let of_three = partition(&[3, 1, 2], &[]);
        check(census(&of_three, lead(1, &[1, 2]), true), [1, 0, 0, 0, 1]);
    }

    #[test]
    fn a_partition_is_offline_when_nobody_who_is_up_leads_it() {
        let elsewhere = partition(&[2, 3], &[]);
        check(census(&elsewhere, lead(2, &[2]), false), [0; 5]);
        check(census(&elsewhere, lead(3, &[3]), false), [0, 0, 1, 0, 0]);
        check(census(&elsewhere, None, false), [0, 0, 1, 0, 0]);
        // This broker was said to lead, and does not any more.
        check(census(&elsewhere, lead(1, &[1]), false), [0, 0, 1, 0, 0]);
    }

    #[test]
    fn who_leads_as_many_as_others_has_no_skew() {
        let from = Viewpoint {
            me: 1,
            up: &BTreeSet::from([1, 2]),
        };
        let mut census = Census::default();
        assert_eq!(census.skew(), None);
        let two = partition(&[1, 2], &[]);
        census.add(&from, &two, 1, None, true);
        census.add(&from, &two, 1, lead(2, &[2]).as_ref(), false);
        assert_eq!(census.skew(), Some(1.0));
        census.add(&from, &partition(&[2, 3], &[]), 1, None, false);
        assert_eq!(census.skew(), Some(1.0), "it has no replica of that");
        census.add(&from, &two, 1, None, true);
        census.add(&from, &two, 1, None, true);
        assert_eq!(census.skew(), Some(1.5));
    }
}
