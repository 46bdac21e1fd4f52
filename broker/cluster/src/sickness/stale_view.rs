//! Finds out whether this broker's metadata is current, and whether its clients would be better
//! served by another broker.

use super::SicknessMonitor;
use millrace_metadata::BrokerId;
use millrace_wire::condition_tag::Symptom;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// The pause between two read barriers that pass.
const BARRIER_INTERVAL: Duration = Duration::from_secs(1);
const BARRIER_RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// A waiting barrier is timed in steps of this length, so that a pause of the process counts once.
const WAIT_STEP: Duration = Duration::from_millis(500);

/// A broker tells its peers that it is behind well before it acts on that. After the loss of the
/// metadata quorum, each then knows that the others are no better.
const BEHIND_THRESHOLD: Duration = Duration::from_secs(3);
const STALE_THRESHOLD: Duration = Duration::from_secs(6);

/// A stale broker refuses for the first part of each cycle. In the rest, it answers the clients
/// that can reach no other broker.
const REFUSAL_CYCLE: Duration = Duration::from_secs(10);
const REFUSAL_TIME: Duration = Duration::from_secs(8);

/// The purpose for which a request needs this broker's view of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewUse {
    /// Finding leaders and coordinators. A stale answer is better than none for good.
    Discovery,
    /// Reading or changing the metadata, which would only time out here.
    Administration,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct StaleView {
    since: Instant,
    alternative: Alternative,
}

/// Where else a client could go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Alternative {
    /// This broker is connected, and its view is current.
    Known(BrokerId),
    /// No other broker can be reached from here, but clients may reach some.
    Possible,
}

/// What a stale broker knows of another broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerView {
    Current,
    Behind,
    /// It has shut down, or its host refuses connections.
    Stopped,
    Unreachable,
}

fn find_alternative(peers: &[(BrokerId, PeerView)]) -> Option<Alternative> {
    if let Some((broker, _)) = peers.iter().find(|(_, view)| *view == PeerView::Current) {
        return Some(Alternative::Known(*broker));
    }

    // Brokers that are behind together may be all that a lost zone has left.
    let has = |wanted| peers.iter().any(|(_, view)| *view == wanted);
    (has(PeerView::Unreachable) && !has(PeerView::Behind)).then_some(Alternative::Possible)
}

impl StaleView {
    fn refuses(&self, purpose: ViewUse, now: Instant) -> bool {
        let is_futile =
            purpose == ViewUse::Administration && self.alternative != Alternative::Possible;
        let time_in_cycle = (now - self.since).as_millis() % REFUSAL_CYCLE.as_millis();
        is_futile || time_in_cycle < REFUSAL_TIME.as_millis()
    }
}

impl SicknessMonitor {
    /// Returns whether the caller must close a client's connection, and counts that.
    pub fn turn_away(&self, purpose: ViewUse) -> bool {
        let view = *self.stale_view.lock();
        let refuses = view.is_some_and(|view| view.refuses(purpose, Instant::now()));
        if refuses {
            self.closed_connections.fetch_add(1, Ordering::Relaxed);
        }
        refuses
    }

    /// Returns a broker whose view is current, if the view of this one is stale.
    pub fn better_broker(&self) -> Option<BrokerId> {
        match (*self.stale_view.lock())?.alternative {
            Alternative::Known(broker) => Some(broker),
            Alternative::Possible => None,
        }
    }

    pub(super) async fn check_view_forever(&self) {
        loop {
            let mut barrier = pin!(self.catch_up());
            let mut waited = Duration::ZERO;
            while timeout(WAIT_STEP, &mut barrier).await.is_err() {
                waited += WAIT_STEP;
                self.judge_view(waited);
            }

            self.judge_view(Duration::ZERO);
            sleep(BARRIER_INTERVAL).await;
        }
    }

    /// Returns once this broker has applied everything that the active controller knows of.
    async fn catch_up(&self) {
        let metadata = &self.context.metadata;
        while metadata.image().brokers.len() > 1 && metadata.read_barrier().await.is_err() {
            sleep(BARRIER_RETRY_BACKOFF).await;
        }
    }

    fn judge_view(&self, waited: Duration) {
        // With a disk that hangs, the view is current only until the next change.
        let engine = self.context.engine();
        let hung_for = engine.map_or_default(|engine| engine.metadata_write_duration());
        let behind_for = waited.max(hung_for);
        let health = &self.leadership.health;
        health.reassess(|assessment| assessment.is_behind = behind_for >= BEHIND_THRESHOLD);

        let mut alternative = None;
        if behind_for >= STALE_THRESHOLD {
            alternative = find_alternative(&self.peer_views());
        }
        self.set_symptom(Symptom::StaleMetadata, alternative.is_some());

        let now = Instant::now();
        let mut view = self.stale_view.lock();
        let since = view.map_or(now, |view| view.since);
        *view = alternative.map(|alternative| StaleView { since, alternative });
    }

    /// Describes the other nodes that serve clients.
    fn peer_views(&self) -> Vec<(BrokerId, PeerView)> {
        let view_of = |id| {
            if !self.liveness.is_connected(id) {
                let has_stopped = self.liveness.has_shutdown_notice(id)
                    || self.context.peers.refuses_connections(id);
                return if has_stopped {
                    PeerView::Stopped
                } else {
                    PeerView::Unreachable
                };
            }

            let health = &self.leadership.health;
            if health.assessment_of(id).is_behind {
                PeerView::Behind
            } else {
                PeerView::Current
            }
        };

        let image = self.context.metadata.image();
        let brokers = image.brokers.values();
        brokers
            .filter(|broker| broker.id != self.context.me && !broker.is_dedicated_controller)
            .map(|broker| (broker.id, view_of(broker.id)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::PeerView::{Behind, Current, Stopped, Unreachable};
    use super::*;

    #[test]
    fn clients_are_turned_away_only_if_another_broker_may_be_better() {
        let find =
            |views: &[PeerView]| find_alternative(&Vec::from_iter((2..).zip(views.to_vec())));
        assert_eq!(find(&[Behind, Current]), Some(Alternative::Known(3)));
        assert_eq!(find(&[Unreachable, Stopped]), Some(Alternative::Possible));
        assert_eq!(find(&[Behind, Behind]), None, "the quorum is lost");
        assert_eq!(find(&[Behind, Unreachable, Unreachable]), None);
        assert_eq!(find(&[Stopped, Stopped]), None);
    }

    #[test]
    fn client_without_another_broker_gets_its_leaders_in_each_cycle() {
        let since = Instant::now();
        let answered = |alternative, purpose| {
            let view = StaleView { since, alternative };
            let is_answered = |s: &u64| !view.refuses(purpose, since + Duration::from_secs(*s));
            Vec::from_iter((0..20).filter(is_answered))
        };
        let known = Alternative::Known(2);
        assert_eq!(answered(known, ViewUse::Discovery), [8, 9, 18, 19]);
        assert!(answered(known, ViewUse::Administration).is_empty());
        assert_eq!(
            answered(Alternative::Possible, ViewUse::Administration).len(),
            4
        );
    }
}
