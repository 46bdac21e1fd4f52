//! Cluster metrics, from this broker's point of view.

use super::gather::{MetricFamily, MetricValue};
use millrace_api::Broker;
use millrace_cluster::{LeaderAndIsr, LocalQuorumStatus};
use millrace_common::metrics::table::{self, Metric};
use millrace_metadata::{BrokerId, Partition};
use millrace_rpc::PeerStats;
use millrace_wire::condition_tag::{DemotedBy, Symptom};
use std::collections::BTreeSet;

/// Counts over all partitions in the cluster. Each partition costs two map lookups.
#[derive(Debug, Default, PartialEq)]
struct PartitionCounts {
    under_replicated: u64,
    under_min_isr: u64,
    offline: u64,
    imbalanced: u64,
    led: u64,
    /// The number of partitions that this broker would lead if leadership were spread evenly over
    /// each partition's replicas.
    fair_share: f64,
}

/// This broker's ID, and the brokers that it sees as up.
struct LocalView<'a> {
    me: BrokerId,
    up: &'a BTreeSet<BrokerId>,
    demoted: BTreeSet<BrokerId>,
}

impl PartitionCounts {
    /// Counts one partition. `lead` is the announced leader, and `is_local_leader` is the local
    /// replica's actual state.
    fn add(
        &mut self,
        view: &LocalView<'_>,
        partition: &Partition,
        min_in_sync: usize,
        lead: Option<&LeaderAndIsr>,
        is_local_leader: bool,
    ) {
        let replicas = partition.replicas.len();
        if partition.replicas.contains(&view.me) {
            self.fair_share += 1.0 / replicas as f64;
        }
        if !is_local_leader {
            let is_led =
                |lead: &LeaderAndIsr| lead.broker != view.me && view.up.contains(&lead.broker);
            self.offline += u64::from(!lead.is_some_and(is_led));
            return;
        }
        self.led += 1;
        let announced = lead.filter(|lead| lead.broker == view.me);
        let in_sync = announced.map_or(1, |lead| lead.in_sync.len());
        // As in Kafka, replicas that are being added do not count as missing.
        let assigned = replicas - partition.adding.len().min(replicas);
        self.under_replicated += u64::from(in_sync < assigned);
        self.under_min_isr += u64::from(in_sync < min_in_sync.min(partition.replication_factor()));
        let preferred = partition.replicas.first();
        let could_lead = |id: &BrokerId| view.up.contains(id) && !view.demoted.contains(id);
        let is_imbalanced = preferred.is_some_and(|id| *id != view.me && could_lead(id));
        self.imbalanced += u64::from(is_imbalanced);
    }

    fn collect(broker: &Broker, up: &BTreeSet<BrokerId>) -> PartitionCounts {
        let cluster = broker.replicas.cluster();
        let me = broker.id();
        let mut demoted = up.clone();
        demoted.retain(|id| cluster.leadership().condition(*id).is_demoted());
        let view = LocalView { me, up, demoted };
        let mut counts = PartitionCounts::default();
        for topic in broker.replicas.hosted().topics.values() {
            let min_in_sync = topic.config.min_insync_replicas as usize;
            for (index, partition) in (0..).zip(&topic.topic.partitions) {
                let lead = cluster.leaders().get(partition.group);
                let handle = topic.partition(index);
                let is_local_leader = handle.is_some_and(|handle| {
                    handle.positions().is_serving_leader() && handle.fault().is_none()
                });
                counts.add(
                    &view,
                    partition,
                    min_in_sync,
                    lead.as_ref(),
                    is_local_leader,
                );
            }
        }
        counts
    }

    fn skew(&self) -> Option<f64> {
        (self.fair_share > 0.0).then(|| self.led as f64 / self.fair_share)
    }
}

fn sickness(families: &mut Vec<MetricFamily>, broker: &Broker) {
    let cluster = broker.replicas.cluster();
    let condition = cluster.leadership().condition(broker.id());
    let flag =
        |label: &str, is_set: bool| (vec![label.to_owned()], MetricValue::Integer(is_set.into()));
    let symptoms = Symptom::ALL.map(|symptom| flag(symptom.label(), condition.has(symptom)));
    let demotions = DemotedBy::ALL.map(|party| flag(party.label(), condition.is_demoted_by(party)));

    let stats = cluster.sickness().stats();
    let clock_offset = stats
        .clock_offset_ms
        .map(|ms| MetricValue::Float(ms as f64 / 1000.0));
    families.extend([
        MetricFamily::new(&table::BROKER_SYMPTOM, symptoms),
        MetricFamily::new(&table::BROKER_DEMOTED, demotions),
        MetricFamily::single(&table::SELF_DEMOTIONS, stats.self_demotions),
        MetricFamily::single(&table::STALE_CONNECTIONS_CLOSED, stats.closed_connections),
        MetricFamily::optional(&table::CLOCK_OFFSET, clock_offset),
    ]);
}

pub fn cluster(
    families: &mut Vec<MetricFamily>,
    broker: &Broker,
    quorum: Option<&LocalQuorumStatus>,
) {
    let cluster = broker.replicas.cluster();
    let up = cluster.up();
    let image = broker.metadata.image();
    let up_count = image.brokers.keys().filter(|id| up.contains(id)).count();
    let counts = PartitionCounts::collect(broker, &up);

    families.extend([
        by_state(&table::BROKERS, Some((up_count, image.brokers.len()))),
        MetricFamily::single(&table::UNDER_REPLICATED, counts.under_replicated),
        MetricFamily::single(&table::UNDER_MIN_ISR, counts.under_min_isr),
        MetricFamily::single(&table::OFFLINE_PARTITIONS, counts.offline),
    ]);
    sickness(families, broker);
    families.extend([
        MetricFamily::single(&table::IMBALANCED, counts.imbalanced),
        MetricFamily::optional(&table::LEADER_SKEW, counts.skew().map(MetricValue::Float)),
        MetricFamily::single(
            &table::LEADER_ELECTIONS,
            cluster.leadership().elections_won(),
        ),
        MetricFamily::single(
            &table::UNCLEAN_LEADER_ELECTIONS,
            broker.recovery.unclean_elections(),
        ),
    ]);

    let balancer = cluster.balancer().stats();
    families.extend([
        MetricFamily::single(
            &table::REASSIGNMENTS,
            image.topics.reassigning().count() as u64,
        ),
        MetricFamily::single(&table::BALANCER_MOVES, balancer.started_moves),
        MetricFamily::single(&table::BALANCER_QUEUED, balancer.queued_moves),
        MetricFamily::single(
            &table::BLOCKED_REASSIGNMENTS,
            balancer.blocked_reassignments,
        ),
        MetricFamily::single(&table::BALANCER_BLOCKED, balancer.blocked_replicas),
    ]);

    metadata(families, quorum);
    families.push(by_state(
        &table::BOOTSTRAP_SERVERS,
        cluster.discovery().bootstrap_servers(),
    ));
    peer_connections(families, &cluster.peers().stats());
}

fn metadata(families: &mut Vec<MetricFamily>, quorum: Option<&LocalQuorumStatus>) {
    let each = |metric, value: fn(&LocalQuorumStatus) -> u64| {
        MetricFamily::optional(metric, quorum.map(value).map(MetricValue::Integer))
    };
    families.extend([
        each(&table::METADATA_LEADER, |quorum| quorum.is_leader.into()),
        each(&table::METADATA_TERM, |quorum| quorum.term.0),
        each(&table::METADATA_COMMITTED, |quorum| quorum.commit.0),
        each(&table::METADATA_APPLIED, |quorum| quorum.applied.0),
        each(&table::METADATA_IMAGE_BYTES, |quorum| {
            quorum.image_bytes as u64
        }),
        by_state(
            &table::METADATA_VOTERS,
            quorum.map(|quorum| (quorum.voters_up, quorum.voters)),
        ),
    ]);
}

/// Builds the `up` and `down` series from the number that are up and the total.
fn by_state(metric: &'static Metric, counts: Option<(usize, usize)>) -> MetricFamily {
    let states = counts.map(|(up, all)| [("up", up), ("down", all.saturating_sub(up))]);
    let series = |(state, count): (&str, usize)| {
        let label = vec![state.to_owned()];
        (label, MetricValue::Integer(count as u64))
    };
    MetricFamily::new(metric, states.into_iter().flatten().map(series))
}

fn peer_connections(families: &mut Vec<MetricFamily>, peers: &[PeerStats]) {
    let each = |metric, value: fn(&PeerStats) -> Option<MetricValue>| {
        let series = peers
            .iter()
            .filter_map(|peer| Some((vec![peer.broker.to_string()], value(peer)?)));
        MetricFamily::new(metric, series)
    };
    let integer = |metric, value: fn(&PeerStats) -> u64| {
        let series = peers.iter().map(|peer| {
            (
                vec![peer.broker.to_string()],
                MetricValue::Integer(value(peer)),
            )
        });
        MetricFamily::new(metric, series)
    };
    let queued = peers.iter().flat_map(|peer| {
        let lanes = ["urgent", "bulk"].into_iter().zip(peer.queued_bytes);
        lanes.map(|(lane, bytes)| {
            let labels = vec![peer.broker.to_string(), lane.to_owned()];
            (labels, MetricValue::Integer(bytes as u64))
        })
    });
    families.extend([
        integer(&table::PEER_UP, |peer| peer.is_up.into()),
        integer(&table::PEER_SENT_BYTES, |peer| peer.sent_bytes),
        integer(&table::PEER_SENT_FRAMES, |peer| peer.sent_frames),
        integer(&table::PEER_RECEIVED_BYTES, |peer| peer.received_bytes),
        integer(&table::PEER_RECEIVED_FRAMES, |peer| peer.received_frames),
        MetricFamily::new(&table::PEER_QUEUED, queued),
        integer(&table::PEER_DROPPED, |peer| peer.dropped_messages),
        each(&table::PEER_ROUND_TRIP, |peer| {
            let round_trip = peer.round_trip?;
            Some(MetricValue::Float(round_trip.as_secs_f64()))
        }),
    ]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::{PeerId, RaftGroupId, Term};

    fn partition(replicas: &[BrokerId], adding: &[BrokerId]) -> Partition {
        Partition {
            group: RaftGroupId(7),
            replicas: replicas.to_vec(),
            peers: (1..=replicas.len() as u64).map(PeerId).collect(),
            last_peer: PeerId(replicas.len() as u64),
            adding: adding.to_vec(),
            removing: Vec::new(),
            is_original: adding.is_empty(),
            unclean_elections: Vec::new(),
            created: replicas.to_vec(),
        }
    }

    fn lead(broker: BrokerId, in_sync: &[BrokerId]) -> Option<LeaderAndIsr> {
        Some(LeaderAndIsr {
            term: Term(3),
            broker,
            in_sync: in_sync.into(),
        })
    }

    /// Counts a partition on broker 1, with brokers 1 and 2 up and `min.insync.replicas` of 2.
    fn counts(
        partition: &Partition,
        lead: Option<LeaderAndIsr>,
        is_local_leader: bool,
    ) -> PartitionCounts {
        let view = LocalView {
            me: 1,
            up: &BTreeSet::from([1, 2]),
            demoted: BTreeSet::new(),
        };
        let mut counts = PartitionCounts::default();
        counts.add(&view, partition, 2, lead.as_ref(), is_local_leader);
        counts
    }

    fn check(found: PartitionCounts, expected: [u64; 5]) {
        let PartitionCounts {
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
    fn leader_counts_missing_in_sync_replicas() {
        let three = partition(&[1, 2, 3], &[]);
        check(counts(&three, lead(1, &[1, 2, 3]), true), [0, 0, 0, 0, 1]);
        check(counts(&three, lead(1, &[1, 2]), true), [1, 0, 0, 0, 1]);
        check(counts(&three, lead(1, &[1]), true), [1, 1, 0, 0, 1]);
        // An ISR announced by another leader is ignored.
        check(counts(&three, lead(2, &[1, 2, 3]), true), [1, 1, 0, 0, 1]);
        let alone = partition(&[1], &[]);
        check(counts(&alone, lead(1, &[1]), true), [0, 0, 0, 0, 1]);
    }

    #[test]
    fn adding_replica_is_not_under_replicated() {
        let growing = partition(&[1, 2, 3], &[3]);
        check(counts(&growing, lead(1, &[1, 2]), true), [0, 0, 0, 0, 1]);
        check(counts(&growing, lead(1, &[1]), true), [1, 1, 0, 0, 1]);
    }

    #[test]
    fn down_preferred_leader_is_not_an_imbalance() {
        let prefers_2 = partition(&[2, 1, 3], &[]);
        check(
            counts(&prefers_2, lead(1, &[1, 2, 3]), true),
            [0, 0, 0, 1, 1],
        );
        let prefers_3 = partition(&[3, 1, 2], &[]);
        check(counts(&prefers_3, lead(1, &[1, 2]), true), [1, 0, 0, 0, 1]);
    }

    #[test]
    fn partition_without_live_leader_is_offline() {
        let elsewhere = partition(&[2, 3], &[]);
        check(counts(&elsewhere, lead(2, &[2]), false), [0; 5]);
        check(counts(&elsewhere, lead(3, &[3]), false), [0, 0, 1, 0, 0]);
        check(counts(&elsewhere, None, false), [0, 0, 1, 0, 0]);
        // This broker was announced as the leader, but no longer is.
        check(counts(&elsewhere, lead(1, &[1]), false), [0, 0, 1, 0, 0]);
    }

    #[test]
    fn fair_share_of_leaders_has_skew_1() {
        let view = LocalView {
            me: 1,
            up: &BTreeSet::from([1, 2]),
            demoted: BTreeSet::new(),
        };
        let mut counts = PartitionCounts::default();
        assert_eq!(counts.skew(), None);
        let two = partition(&[1, 2], &[]);
        counts.add(&view, &two, 1, None, true);
        counts.add(&view, &two, 1, lead(2, &[2]).as_ref(), false);
        assert_eq!(counts.skew(), Some(1.0));
        counts.add(&view, &partition(&[2, 3], &[]), 1, None, false);
        assert_eq!(
            counts.skew(),
            Some(1.0),
            "this broker has no replica of that partition"
        );
        counts.add(&view, &two, 1, None, true);
        counts.add(&view, &two, 1, None, true);
        assert_eq!(counts.skew(), Some(1.5));
    }
}
