//! A disk that hangs, or has no room, is a failure, although its broker is there: what is led on it goes to others, and does not come
//! back soon.

use super::hub::{decode, encode};
use super::succession::Heirs;
use super::{Cluster, Inner};
use millrace_replica::Handle;
use millrace_metadata::BrokerId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How often it is looked.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// A write that has been under way for so long is no hiccup.
pub(super) const HANG: Duration = Duration::from_secs(1);

/// One that takes longer than that hangs. Until then it may be as slow as all others, and a leadership that moves costs more syncs than one that waits: it goes
/// only to a disk that has been well for some time.
const SLOW: Duration = Duration::from_secs(5);

/// A disk that has failed so may do it again: for so long others are better leaders.
const RECOVERY: Duration = Duration::from_secs(30);

/// Every so many looks the same leaderships are offered to the next heir.
const LOOKS_PER_HEIR: usize = 4;

/// What a broker says of itself with each pulse, when there is something to say. Later releases may add fields.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Said {
    /// A disk takes nothing at this moment.
    #[serde(default)]
    is_stuck: bool,
    /// A disk does not, or did not a while ago; or the broker is about to end.
    #[serde(default)]
    is_slow: bool,
    #[serde(default)]
    is_leaving: bool,
}

#[derive(Debug, Default)]
pub(super) struct Health {
    /// This broker has a disk that hangs, or is full, or was not long ago.
    slow_until: Mutex<Option<Instant>>,
    is_stuck: AtomicBool,
    /// This broker is about to end.
    is_leaving: AtomicBool,
    /// The others that are slow, with all that they said.
    slow: Mutex<BTreeMap<BrokerId, Said>>,
}

impl Health {
    fn slow_until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.slow_until
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn slow(&self) -> MutexGuard<'_, BTreeMap<BrokerId, Said>> {
        self.slow.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Any other is a better leader from now on: of brokers that end together none hands over to the next.
    pub(super) fn leave(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }

    pub(super) fn pulse(&self) -> Bytes {
        let is_leaving = self.is_leaving.load(Ordering::Relaxed);
        let is_slow = self.slow_until().is_some() || is_leaving;
        match is_slow {
            true => encode(&Said {
                is_stuck: self.is_stuck.load(Ordering::Relaxed),
                is_slow,
                is_leaving,
            }),
            false => Bytes::new(),
        }
    }

    /// True when that broker says for the first time that it is about to end.
    pub(super) fn pulsed(&self, from: BrokerId, body: &[u8]) -> bool {
        let said = match body {
            [] => Some(Said::default()),
            body => decode::<Said>(from, body),
        };
        let Some(said) = said else {
            return false;
        };
        let before = match said.is_slow {
            true => self.slow().insert(from, said),
            false => self.slow().remove(&from),
        };
        said.is_leaving && !before.is_some_and(|before| before.is_leaving)
    }

    pub(super) fn lost(&self, broker: BrokerId) {
        self.slow().remove(&broker);
    }

    /// Whether others are better leaders than that broker.
    pub(super) fn is_slow(&self, broker: BrokerId) -> bool {
        self.slow().contains_key(&broker)
    }

    /// Whether anybody is.
    pub(super) fn is_stuck(&self, broker: BrokerId) -> bool {
        self.slow().get(&broker).is_some_and(|said| said.is_stuck)
    }

    /// Whether that broker, which may be `me`, is about to end.
    pub(super) fn is_leaving(&self, broker: BrokerId, me: BrokerId) -> bool {
        match broker == me {
            true => self.is_leaving.load(Ordering::Relaxed),
            false => self.slow().get(&broker).is_some_and(|said| said.is_leaving),
        }
    }

    /// Whether a disk does nothing now. True when that makes this broker a slow one, or ends it.
    fn look(&self, is_stuck: bool, now: Instant) -> bool {
        self.is_stuck.store(is_stuck, Ordering::Relaxed);
        let mut slow_until = self.slow_until();
        let before = slow_until.is_some();
        if is_stuck {
            *slow_until = Some(now + RECOVERY);
        } else {
            *slow_until = slow_until.filter(|until| now < *until);
        }
        slow_until.is_some() != before
    }
}

impl Cluster {
    pub(super) fn watch_disks(&self) {
        let inner = self.inner.clone();
        self.inner.tasks.spawn(async move {
            let mut looks = 0;
            loop {
                tokio::select! {
                    () = inner.stop.cancelled() => return,
                    () = tokio::time::sleep(LOOK_INTERVAL) => {}
                }
                inner.look_at_disks(&mut looks).await;
            }
        });
    }
}

impl Inner {
    /// `looks` counts those since a disk began to hang.
    async fn look_at_disks(&self, looks: &mut usize) {
        let (Some(engine), Some(metadata)) = (self.engine(), self.metadata.get()) else {
            return;
        };
        let writing_for = engine.writing_for();
        let (hangs, is_full) = (writing_for >= HANG, !engine.has_room());
        if self.health.look(hangs || is_full, Instant::now()) {
            match hangs || is_full {
                true => tracing::warn!(
                    is_full,
                    write_takes = ?writing_for,
                    "a disk takes nothing: others are to lead what is led on it"
                ),
                false => tracing::info!("all disks have been well for some time"),
            }
        }
        if !hangs && !is_full {
            *looks = 0;
            return;
        }
        if looks.is_multiple_of(LOOKS_PER_HEIR) {
            let offer = Some(*looks / LOOKS_PER_HEIR);
            let is_stuck = |handle: &Handle| handle.writing_for() >= HANG || !handle.has_room();
            let heirs = match is_full || writing_for >= SLOW {
                true => Heirs::Unstuck,
                false => Heirs::Well,
            };
            self.hand_over_partitions(&engine, offer, is_stuck, heirs);
            if engine.writing_metadata_for() >= HANG {
                self.hand_over_metadata(&engine, metadata, offer, heirs)
                    .await;
            }
        }
        *looks += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_whose_disk_hung_says_so_until_it_has_been_well_for_some_time() {
        let (health, start) = (Health::default(), Instant::now());
        let other = Health::default();
        let at = |seconds: u64, is_stuck: bool| {
            let now = start + Duration::from_secs(seconds);
            let is_news = health.look(is_stuck, now);
            other.pulsed(7, &health.pulse());
            (is_news, other.is_slow(7), other.is_stuck(7))
        };
        assert_eq!(at(0, false), (false, false, false));
        assert_eq!(at(5, true), (true, true, true));
        assert_eq!(at(10, true), (false, true, true));
        assert_eq!(at(11, false), (false, true, false));
        assert_eq!(at(39, false), (false, true, false));
        assert_eq!(at(40, false), (true, false, false));
    }

    #[test]
    fn a_broker_that_ends_is_the_worst_heir() {
        let (health, other) = (Health::default(), Health::default());
        health.leave();
        assert!(other.pulsed(7, &health.pulse()), "that is news");
        assert!(!other.pulsed(7, &health.pulse()));
        assert!(other.is_slow(7) && !other.is_stuck(7) && other.is_leaving(7, 1));
    }

    #[test]
    fn what_a_broker_said_of_its_disk_goes_with_it() {
        let health = Health::default();
        health.pulsed(7, br#"{"is_slow":true,"later":1}"#);
        assert!(health.is_slow(7));
        health.lost(7);
        assert!(!health.is_slow(7));
    }
}
