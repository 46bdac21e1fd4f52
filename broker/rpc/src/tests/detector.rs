//! Tests of the failure detector, in a simulated cluster without sockets.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::BrokerId;
use crate::detector::{Action, FailureDetector, LinkState};
use crate::ring::Ring;

const TIMEOUT_TICKS: u32 = 20;
/// The latest tick for a timeout that depends on one report.
const PROMPT_TICKS: u32 = TIMEOUT_TICKS + 2;
const SIZE: BrokerId = 100;

type Link = (BrokerId, BrokerId);

struct Cluster {
    detectors: BTreeMap<BrokerId, FailureDetector>,
    /// Frames between these brokers are lost, in both directions.
    cut: BTreeSet<Link>,
    /// The observer and the broker of each timeout.
    timeouts: BTreeSet<Link>,
    frames: usize,
}

impl Cluster {
    fn idle(size: BrokerId) -> Cluster {
        let connected = |me| {
            let mut detector = FailureDetector::new(me, TIMEOUT_TICKS);
            for other in (0..size).filter(|other| *other != me) {
                detector.set_link(other, LinkState::MayIdle);
            }
            (me, detector)
        };
        let mut cluster = Cluster {
            detectors: (0..size).map(connected).collect(),
            cut: BTreeSet::new(),
            timeouts: BTreeSet::new(),
            frames: 0,
        };
        cluster.run(10);
        cluster
    }

    fn detector(&mut self, broker: BrokerId) -> &mut FailureDetector {
        self.detectors.get_mut(&broker).expect("a known broker")
    }

    fn cut(&mut self, one: BrokerId, other: BrokerId) {
        self.cut.extend([(one, other), (other, one)]);
    }

    /// Cuts the brokers of `side` off from all others.
    fn partition(&mut self, side: &[BrokerId]) {
        for other in (0..SIZE).filter(|other| !side.contains(other)) {
            side.iter().for_each(|broker| self.cut(*broker, other));
        }
    }

    /// Runs `ticks` ticks, and returns the number of frames sent per broker and tick.
    fn run(&mut self, ticks: u32) -> usize {
        self.frames = 0;
        let brokers = Vec::from_iter(self.detectors.keys().copied());
        for _ in 0..ticks {
            for &from in &brokers {
                let actions = self.detector(from).tick().into_iter();
                self.perform(actions.map(|(to, action)| (from, to, action)).collect());
            }
        }
        self.frames / brokers.len() / ticks as usize
    }

    fn perform(&mut self, mut actions: VecDeque<(BrokerId, BrokerId, Action)>) {
        while let Some((from, to, action)) = actions.pop_front() {
            if action == Action::TimeOut {
                self.timeouts.insert((from, to));
                self.detector(from).set_link(to, LinkState::Closed);
                continue;
            }
            self.frames += 1;
            if action == Action::BulkKeepalive || self.cut.contains(&(from, to)) {
                continue;
            }
            self.detector(to).on_received(from, action == Action::Ping);
            if let Action::Report(report) = action {
                let forwarded = self.detector(to).on_report(&report).into_iter();
                actions.extend(forwarded.map(|(next, action)| (to, next, action)));
            }
        }
    }

    /// Checks that exactly the cut links time out: none early, and all within `ticks`.
    fn expect_timeouts(&mut self, ticks: u32) {
        self.run(TIMEOUT_TICKS - 2);
        assert_eq!(self.timeouts.len(), 0);
        self.run(ticks - (TIMEOUT_TICKS - 2));
        assert_eq!(self.timeouts.len(), self.cut.len());
        self.run(2 * TIMEOUT_TICKS);
        assert!(self.timeouts == self.cut);
    }
}

/// Returns the other brokers in the order of the ring, beginning after broker 0.
fn ring_order() -> Vec<BrokerId> {
    let mut ring = Ring::default();
    (1..SIZE).for_each(|broker| ring.insert(broker));
    ring.after(0).collect()
}

#[test]
fn idle_traffic_does_not_grow_with_the_cluster() {
    for size in [10, 50, SIZE] {
        let mut cluster = Cluster::idle(size);
        let frames = cluster.run(20);
        assert!((7..=10).contains(&frames), "{frames} with {size} brokers");
        assert_eq!(cluster.timeouts.len(), 0);
    }
}

#[test]
fn cut_off_broker_and_all_others_time_each_other_out_together() {
    let mut cluster = Cluster::idle(SIZE);
    cluster.partition(&[17]);
    cluster.expect_timeouts(PROMPT_TICKS);
}

#[test]
fn silent_rack_is_timed_out_by_all_brokers() {
    let mut cluster = Cluster::idle(SIZE);
    cluster.partition(&Vec::from_iter((0..SIZE).step_by(3)));
    cluster.expect_timeouts(PROMPT_TICKS + TIMEOUT_TICKS / 4);
}

#[test]
fn broker_that_fails_with_all_its_neighbors_is_timed_out() {
    let mut cluster = Cluster::idle(SIZE);
    cluster.partition(&ring_order()[..40]);
    cluster.expect_timeouts(PROMPT_TICKS + TIMEOUT_TICKS / 4);
}

#[test]
fn broken_link_is_found_at_both_ends_once_one_end_uses_it() {
    let mut cluster = Cluster::idle(SIZE);
    let distant = ring_order()[50];
    cluster.cut(0, distant);
    cluster.detector(0).on_activity(distant);
    cluster.expect_timeouts(PROMPT_TICKS);
}

#[test]
fn broken_idle_link_is_found_in_its_turn() {
    let mut cluster = Cluster::idle(SIZE);
    cluster.cut(0, ring_order()[50]);
    cluster.expect_timeouts(SIZE as u32 + PROMPT_TICKS);
}

#[test]
fn closed_connection_that_only_a_neighbor_sees_is_reported() {
    let mut cluster = Cluster::idle(SIZE);
    let lost = ring_order()[0];
    cluster.partition(&[lost]);
    cluster.detectors.remove(&lost);
    cluster.detector(0).set_link(lost, LinkState::Closed);
    // The other neighbors cannot suspect the broker yet.
    cluster.run(3);
    assert!(cluster.detector(ring_order()[50]).silent_ticks(lost) > 0);
}

#[test]
fn silence_is_zero_on_an_idle_link_and_grows_while_a_frame_is_expected() {
    let mut cluster = Cluster::idle(SIZE);
    let distant = ring_order()[50];
    cluster.cut(0, distant);
    cluster.run(5);
    assert_eq!(cluster.detector(0).silent_ticks(distant), 0);
    cluster.detector(0).on_activity(distant);
    cluster.run(8);
    assert_eq!(cluster.detector(0).silent_ticks(distant), 7);
    cluster.cut.clear();
    cluster.run(2 * TIMEOUT_TICKS);
    assert_eq!(cluster.detector(0).silent_ticks(distant), 0);
    assert_eq!(cluster.timeouts.len(), 0);
}

#[test]
fn ping_is_answered_at_once_unless_every_tick_pings_its_sender() {
    let mut cluster = Cluster::idle(SIZE);
    let detector = cluster.detector(0);
    let order = ring_order();
    assert_eq!(
        detector.immediate_answer(order[50]),
        Some(Action::Keepalive)
    );
    assert_eq!(detector.immediate_answer(order[0]), None);
}

#[test]
fn changed_payload_is_sent_to_every_broker_on_the_next_tick() {
    let mut cluster = Cluster::idle(SIZE);
    cluster.detector(0).on_payload_changed();
    let mut actions = cluster.detector(0).tick();
    actions.retain(|(_, action)| matches!(action, Action::Ping | Action::Keepalive));
    assert_eq!(actions.len(), SIZE as usize - 1);
}

#[test]
fn broker_connected_in_one_direction_gets_keepalives_on_both_lanes() {
    let mut cluster = Cluster::idle(SIZE);
    let one_way = ring_order()[50];
    let detector = cluster.detector(0);
    detector.set_link(one_way, LinkState::AlwaysMonitored);
    let mut actions = Vec::new();
    for _ in 0..40 {
        actions.extend(detector.tick().into_iter().filter(|(to, _)| *to == one_way));
        (1..SIZE).for_each(|broker| detector.on_received(broker, false));
    }
    let count = |kind| actions.iter().filter(|(_, action)| *action == kind).count();
    assert_eq!((count(Action::Ping), count(Action::BulkKeepalive)), (40, 8));
}
