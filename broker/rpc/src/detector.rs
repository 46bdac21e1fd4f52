//! The failure detector: decides which brokers to ping, and when a silent broker is down. It has no
//! sockets or clocks. `monitor.rs` ticks it once per keepalive interval and performs its actions.
//!
//! A *link* is the set of connections with one other broker. A *ping* is a keepalive that asks for
//! a keepalive in return. A link is *monitored* while it is pinged on every tick, and is otherwise
//! idle and costs nothing. A broker monitors:
//!
//! - its neighbors on the ring (`ring.rs`);
//! - the brokers to which it has just sent raft messages;
//! - a broker that has not answered yet, or that another broker has reported as silent;
//! - one further broker per tick, in turn. This finds connections that broke while they were idle,
//!   and keeps firewalls from expiring them.
//!
//! A broker that has been silent for a quarter of the timeout is *suspected*. Its neighbors report
//! that to all brokers, which then ping it themselves.
//!
//! **Invariant:** a broker times out only on this broker's own unanswered pings, never on a report
//! alone. Silence is counted in ticks, so the time for which this process was paused does not count
//! against other brokers.

use std::collections::{BTreeMap, BTreeSet};

use super::BrokerId;
use super::frame::SilenceReport;
use super::ring::{Neighbors, Ring};

/// A ping may be answered on the other broker's next tick, so a shorter silence is normal.
const MIN_SUSPICION_TICKS: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkState {
    /// There is no urgent connection in either direction.
    Closed,
    /// One direction is missing.
    AlwaysMonitored,
    /// The broker still counts as up, but the connection to it is missing. No ping reaches it, so
    /// its frames are not answers, and it times out unless the connection is reopened.
    OutboundLost,
    /// The broker is up. Only these brokers are on the ring.
    MayIdle,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Ping,
    Keepalive,
    /// Lets TCP find out whether the bulk connection still works. It is not answered.
    BulkKeepalive,
    Report(SilenceReport),
    /// Closes the connections from the broker, if there are any.
    TimeOut,
}

#[derive(Debug, Default)]
struct MonitoredLink {
    pings_sent: u32,
    /// The number of further pings to send even if all are answered.
    pings_left: u32,
    /// Set while a frame is expected.
    silence: Option<Silence>,
    /// Whether the state is [`LinkState::OutboundLost`].
    is_outbound_lost: bool,
}

#[derive(Debug)]
struct Silence {
    ticks: u32,
    timeout_ticks: u32,
    is_reported_to_all: bool,
}

impl Silence {
    fn is_timed_out(&self) -> bool {
        self.ticks >= self.timeout_ticks
    }
}

impl MonitoredLink {
    /// Expects a frame within `ticks` from now, unless one is already expected sooner.
    fn expect_frame(&mut self, ticks: u32) -> &Silence {
        let silence = self.silence.get_or_insert(Silence {
            ticks: 0,
            timeout_ticks: ticks,
            is_reported_to_all: false,
        });
        let timeout_ticks = silence.ticks.saturating_add(ticks);
        silence.timeout_ticks = silence.timeout_ticks.min(timeout_ticks);
        silence
    }
}

#[derive(Debug, Default)]
pub(super) struct FailureDetector {
    me: BrokerId,
    timeout_ticks: u32,
    /// The brokers whose links are not closed.
    connected: BTreeSet<BrokerId>,
    ring: Ring,
    neighbors: Neighbors,
    monitored: BTreeMap<BrokerId, MonitoredLink>,
    /// The brokers that get a keepalive on the next tick.
    keepalives_due: BTreeSet<BrokerId>,
    /// The neighbors that disconnected since the last tick. If their host failed, other brokers may
    /// not have seen their connections close.
    lost_neighbors: Vec<BrokerId>,
    /// The broker whose turn it was on the last tick.
    last_turn: BrokerId,
}

impl FailureDetector {
    pub(super) fn new(me: BrokerId, timeout_ticks: u32) -> FailureDetector {
        FailureDetector {
            me,
            timeout_ticks,
            last_turn: me,
            ..FailureDetector::default()
        }
    }

    pub(super) fn has_links(&self) -> bool {
        !self.connected.is_empty()
    }

    /// Returns the number of ticks for which a frame from `broker` has been expected.
    pub(super) fn silent_ticks(&self, broker: BrokerId) -> u32 {
        self.silence(broker).map_or(0, |silence| silence.ticks)
    }

    /// Returns whether an [`Action::TimeOut`] still applies, because nothing has arrived since.
    pub(super) fn is_timed_out(&self, broker: BrokerId) -> bool {
        self.silence(broker).is_some_and(Silence::is_timed_out)
    }

    /// Must be called after every change to an urgent connection.
    pub(super) fn set_link(&mut self, broker: BrokerId, state: LinkState) {
        if state == LinkState::MayIdle {
            self.ring.insert(broker);
        } else if self.ring.remove(broker) && self.is_unreported_neighbor(broker) {
            self.lost_neighbors.push(broker);
        }
        if state == LinkState::Closed {
            self.connected.remove(&broker);
            self.monitored.remove(&broker);
        } else {
            self.connected.insert(broker);
            // This exchanges the keepalive payloads, and tests the connections that did not change.
            self.on_activity(broker);
            let link = self.monitored.entry(broker).or_default();
            link.is_outbound_lost = state == LinkState::OutboundLost;
        }
    }

    /// Monitors a link for a while, such as after raft messages were sent on it.
    pub(super) fn on_activity(&mut self, broker: BrokerId) {
        self.ping(broker, self.suspicion_ticks());
    }

    /// Records that data arrived on the urgent connection from `broker`.
    pub(super) fn on_received(&mut self, broker: BrokerId, wants_keepalive: bool) {
        if let Some(link) = self.monitored.get_mut(&broker)
            && !link.is_outbound_lost
        {
            link.silence = None;
        }
        if wants_keepalive {
            self.keepalives_due.insert(broker);
        }
    }

    /// Returns the answer to a ping if it must not wait for the next tick. A starved process often
    /// runs its overdue tick before it reads the ping, and is paused again before the next tick. A
    /// monitored link needs no such answer, because every tick sends a ping on it.
    pub(super) fn immediate_answer(&self, broker: BrokerId) -> Option<Action> {
        (!self.monitored.contains_key(&broker)).then_some(Action::Keepalive)
    }

    pub(super) fn on_payload_changed(&mut self) {
        self.keepalives_due.extend(&self.connected);
    }

    /// Checks the brokers in a report. The reporter's neighbors also pass the report on to each
    /// suspect. If only the link between those two is broken, both ends then find out.
    pub(super) fn on_report(&mut self, report: &SilenceReport) -> Vec<(BrokerId, Action)> {
        let reporter = report.reporter;
        let mut actions = Vec::new();
        for &suspect in &report.suspects {
            if suspect == self.me {
                self.check(reporter);
                continue;
            }
            self.check(suspect);
            if self.neighbors.brokers.contains(&reporter) && self.is_responsive(suspect) {
                let suspects = vec![suspect];
                let forwarded = SilenceReport { reporter, suspects };
                actions.push((suspect, Action::Report(forwarded)));
            }
        }
        actions
    }

    /// Returns the actions to perform, each with the broker that it applies to.
    pub(super) fn tick(&mut self) -> Vec<(BrokerId, Action)> {
        let links = self.monitored.values_mut();
        for silence in links.filter_map(|link| link.silence.as_mut()) {
            silence.ticks = silence.ticks.saturating_add(1);
        }
        self.choose_links();
        let mut actions = self.reports();
        let bulk_interval = self.timeout_ticks.div_ceil(4);
        for (&broker, link) in &mut self.monitored {
            actions.push((broker, Action::Ping));
            self.keepalives_due.remove(&broker);
            if link.pings_sent.is_multiple_of(bulk_interval) {
                actions.push((broker, Action::BulkKeepalive));
            }
            link.pings_sent = link.pings_sent.wrapping_add(1);
            link.pings_left = link.pings_left.saturating_sub(1);
            if link.expect_frame(self.timeout_ticks).is_timed_out() {
                actions.push((broker, Action::TimeOut));
            }
        }
        let due = std::mem::take(&mut self.keepalives_due).into_iter();
        actions.extend(due.map(|broker| (broker, Action::Keepalive)));
        actions
    }

    /// Updates the set of monitored links.
    fn choose_links(&mut self) {
        let neighbors = self.ring.neighbors(self.me, |id| self.is_suspected(id));
        // This broker may be cut off, or the failure is so large that reports may not arrive.
        if neighbors.has_silent_side && !self.neighbors.has_silent_side {
            for broker in Vec::from_iter(self.ring.after(self.me)) {
                self.check(broker);
            }
        }
        self.last_turn = self.ring.after(self.last_turn).next().unwrap_or(self.me);
        for broker in neighbors.brokers.iter().copied().chain([self.last_turn]) {
            self.ping(broker, 1);
        }
        self.neighbors = neighbors;
        self.monitored.retain(|broker, link| {
            link.pings_left > 0 || link.silence.is_some() || !self.ring.contains(*broker)
        });
    }

    /// Reports newly suspected neighbors to all brokers, and other suspects only to the neighbors.
    /// A failure therefore causes a constant number of reports for each broker.
    fn reports(&mut self) -> Vec<(BrokerId, Action)> {
        let mut for_all = std::mem::take(&mut self.lost_neighbors);
        let mut for_neighbors = Vec::new();
        let suspicion_ticks = self.suspicion_ticks();
        for (&broker, link) in &mut self.monitored {
            let Some(silence) = &mut link.silence else {
                continue;
            };
            if silence.ticks < suspicion_ticks || silence.is_reported_to_all {
                continue;
            }
            if self.neighbors.brokers.contains(&broker) {
                silence.is_reported_to_all = true;
                for_all.push(broker);
            } else if silence.ticks == suspicion_ticks && self.ring.contains(broker) {
                for_neighbors.push(broker);
            }
        }
        let mut actions = self.report(for_all, self.ring.after(self.me));
        actions.extend(self.report(for_neighbors, self.neighbors.brokers.iter().copied()));
        actions
    }

    fn report(
        &self,
        suspects: Vec<BrokerId>,
        recipients: impl Iterator<Item = BrokerId>,
    ) -> Vec<(BrokerId, Action)> {
        if suspects.is_empty() {
            return Vec::new();
        }
        let reporter = self.me;
        let action = Action::Report(SilenceReport { reporter, suspects });
        recipients
            .filter(|broker| self.is_responsive(*broker))
            .map(|broker| (broker, action.clone()))
            .collect()
    }

    /// Pings `broker` on at least the next `ticks` ticks.
    fn ping(&mut self, broker: BrokerId, ticks: u32) {
        if self.connected.contains(&broker) {
            let link = self.monitored.entry(broker).or_default();
            link.pings_left = link.pings_left.max(ticks);
        }
    }

    /// Pings a broker that has probably been silent for a quarter of the timeout already. It gets
    /// the rest of the timeout to answer, so that all brokers time it out at about the same moment.
    fn check(&mut self, broker: BrokerId) {
        if self.ring.contains(broker) {
            let link = self.monitored.entry(broker).or_default();
            link.expect_frame(self.timeout_ticks - self.timeout_ticks / 4);
        }
    }

    fn suspicion_ticks(&self) -> u32 {
        (self.timeout_ticks / 4).max(MIN_SUSPICION_TICKS)
    }

    fn silence(&self, broker: BrokerId) -> Option<&Silence> {
        self.monitored.get(&broker)?.silence.as_ref()
    }

    pub(super) fn is_suspected(&self, broker: BrokerId) -> bool {
        self.silent_ticks(broker) >= self.suspicion_ticks()
    }

    fn is_responsive(&self, broker: BrokerId) -> bool {
        self.ring.contains(broker) && !self.is_suspected(broker)
    }

    fn is_unreported_neighbor(&self, broker: BrokerId) -> bool {
        let silence = self.silence(broker);
        self.neighbors.brokers.contains(&broker)
            && !silence.is_some_and(|silence| silence.is_reported_to_all)
    }
}
