//! Where brokers are found that neither the settings nor the metadata name by id: by addresses alone, by hearsay, and because they came.
//!
//! A broker that is not let in yet looks at all addresses of `controller.quorum.bootstrap.servers`, again and again, and asks whom it finds for
//! the others. Once it is, it looks there only when it sees nobody. What it finds is dialed like any other broker, which proves who it is.

use super::hub::{About, decode};
use super::{Cluster, Inner, lock};
use millrace_metadata::BrokerId;
use millrace_rpc::{Address, Seen, Sight};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// From one look to the next, doubled each time.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// For so long a broker that is about to begin a cluster waits for addresses where nobody answers.
const ANSWER_PATIENCE: Duration = Duration::from_secs(5);

/// A broker that nobody registered, and that is not there, is dialed for so long.
const STRANGER_PATIENCE: Duration = Duration::from_secs(60);

/// Brokers that are remembered, and addresses of each. What comes beyond that is passed over.
const MAX_MET: usize = 4096;
const MAX_ADDRESSES: usize = 4;

#[derive(Debug)]
struct Meeting {
    at: Vec<Address>,
    since: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Meetings {
    met: Mutex<BTreeMap<BrokerId, Meeting>>,
    /// Of the addresses that the settings name: those where somebody was when they were last looked at.
    reached: Mutex<BTreeMap<String, bool>>,
}

impl Meetings {
    fn met(&self) -> MutexGuard<'_, BTreeMap<BrokerId, Meeting>> {
        lock(&self.met)
    }

    /// Whether that is news.
    fn note(&self, broker: BrokerId, mut at: Vec<Address>) -> bool {
        at.truncate(MAX_ADDRESSES);
        let mut met = self.met();
        if at.is_empty() || (met.len() >= MAX_MET && !met.contains_key(&broker)) {
            return false;
        }
        let since = Instant::now();
        let is_new = met.get(&broker).is_none_or(|known| known.at != at);
        met.insert(broker, Meeting { at, since });
        is_new
    }

    /// Whether somebody was.
    fn forget(&self, is_stranger: impl Fn(BrokerId) -> bool, patience: Duration) -> bool {
        let mut met = self.met();
        let before = met.len();
        met.retain(|broker, meeting| meeting.since.elapsed() < patience || !is_stranger(*broker));
        met.len() < before
    }

    pub(super) fn known(&self) -> BTreeMap<BrokerId, Vec<Address>> {
        let met = self.met();
        let known = met.iter();
        known.map(|(id, one)| (*id, one.at.clone())).collect()
    }

    fn count_reached(&self) -> usize {
        let reached = lock(&self.reached);
        reached.values().filter(|is_there| **is_there).count()
    }

    fn note_look(&self, at: &Address, is_there: bool) {
        let mut reached = lock(&self.reached);
        reached.insert(at.to_string(), is_there);
    }
}

/// What came of looking at one of the addresses that the settings name.
struct Look {
    /// Somebody there does.
    knows_a_cluster: bool,
    /// What is wrong there, for the log.
    complaints: String,
}

impl Cluster {
    /// Looks for brokers where the settings say that some are, while this one needs them.
    pub(super) fn seek(&self) {
        for server in self.inner.bootstrap.clone() {
            let inner = self.inner.clone();
            self.inner.tasks.spawn(async move {
                tokio::select! {
                    () = inner.stop.cancelled() => {}
                    () = keep_seeking(&inner, &server) => {}
                }
            });
        }
    }

    /// Of the addresses of `controller.quorum.bootstrap.servers` that are others': where somebody was when they were last looked at, and all.
    /// `None` where there are none.
    pub fn bootstrap_servers(&self) -> Option<(usize, usize)> {
        let count = self.inner.bootstrap.len();
        (count > 0).then(|| (self.inner.meetings.count_reached(), count))
    }
}

async fn keep_seeking(inner: &Arc<Inner>, server: &Address) {
    let mut pause = MIN_PAUSE;
    let mut complained_of = String::new();
    loop {
        let is_needed = !inner.has_joined.load(Ordering::Relaxed) || inner.up().is_empty();
        if !is_needed {
            pause = MIN_PAUSE;
            tokio::time::sleep(MAX_PAUSE).await;
            continue;
        }
        let complaints = inner.look_at(server).await.complaints;
        if !complaints.is_empty() && complaints != complained_of {
            tracing::warn!(%server, reason = complaints, "no broker is found at an address of controller.quorum.bootstrap.servers");
        }
        complained_of = complaints;
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

impl Inner {
    async fn look_at(&self, server: &Address) -> Look {
        let sights = self.peers().seek(server).await;
        let is_there = sights.iter().any(|sight| sight.who.is_ok());
        self.meetings.note_look(server, is_there);
        let mut complaints = Vec::new();
        let mut knows_a_cluster = false;
        for Sight { at, who } in sights {
            match who {
                Ok(Seen { is_self: true, .. }) => {}
                Ok(Seen {
                    broker, at, about, ..
                }) => {
                    let about = decode::<About>(broker, &about);
                    knows_a_cluster |= about.is_some_and(|about| about.knows_a_cluster);
                    if self.meetings.note(broker, at) {
                        tracing::info!(%server, broker, "found a broker of controller.quorum.bootstrap.servers");
                        self.look_for();
                    }
                }
                Err(why) => complaints.push(format!("{at}: {why}")),
            }
        }
        Look {
            knows_a_cluster,
            complaints: complaints.join("; "),
        }
    }

    /// Whether somebody at one of the addresses, or who has come meanwhile, belongs to a cluster already. Where nobody answers, that may come: the
    /// network of a pod takes a moment.
    pub(super) async fn is_a_cluster_known(&self) -> bool {
        let began = Instant::now();
        loop {
            let mut has_answers = true;
            for server in &self.bootstrap {
                let look = self.look_at(server).await;
                if look.knows_a_cluster {
                    return true;
                }
                has_answers &= look.complaints.is_empty();
            }
            if self.up().values().any(|about| about.knows_a_cluster) {
                return true;
            }
            if has_answers || began.elapsed() >= ANSWER_PATIENCE || self.stop.is_cancelled() {
                return false;
            }
            tokio::time::sleep(MIN_PAUSE).await;
        }
    }

    /// Others say, or it says itself, where a broker is.
    pub(super) fn note_met(&self, others: BTreeMap<BrokerId, Vec<Address>>) {
        let mut is_new = false;
        for (broker, at) in others {
            is_new |= broker != self.me && self.meetings.note(broker, at);
        }
        if is_new {
            self.look_for();
        }
    }

    /// Brokers that are gone, and that the metadata does not know (any more), are not dialed for ever.
    pub(super) fn forget_strangers(&self) {
        let Some(metadata) = self.metadata.get() else {
            return;
        };
        let image = metadata.image();
        let is_stranger = |id| !image.brokers.contains_key(&id) && !self.is_up(id);
        if self.meetings.forget(is_stranger, STRANGER_PATIENCE) {
            self.look_for();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> Vec<Address> {
        let host = "there".to_owned();
        vec![Address { host, port }]
    }

    #[test]
    fn the_newest_address_of_a_broker_counts() {
        let meetings = Meetings::default();
        assert!(meetings.note(3, at(1)));
        assert!(!meetings.note(3, at(1)));
        assert!(meetings.note(3, at(2)));
        assert!(!meetings.note(4, Vec::new()));
        assert_eq!(meetings.known(), [(3, at(2))].into());
    }

    #[test]
    fn strangers_are_forgotten_after_a_while() {
        let meetings = Meetings::default();
        meetings.note(3, at(1));
        meetings.note(4, at(1));
        assert!(!meetings.forget(|_| true, STRANGER_PATIENCE));
        assert!(meetings.forget(|id| id == 4, Duration::ZERO));
        assert_eq!(meetings.known(), [(3, at(1))].into());
    }
}
