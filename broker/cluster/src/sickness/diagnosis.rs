//! Decides from the measurements of this broker and its peers whether this one is sick, and for how
//! long it demotes itself. It has no clock and no sockets.

use millrace_wire::condition_tag::{Condition, Symptom};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::time::{Duration, Instant};

/// A duration is bad if it exceeds both this and a multiple of the other brokers' median.
const MIN_BAD_DURATION: Duration = Duration::from_millis(100);
const BAD_MULTIPLE: u32 = 5;

/// A duration must stay bad for this long to be a symptom.
const SYMPTOM_DELAY: Duration = Duration::from_secs(10);

/// Two stalls within this time are a symptom, until the later one is [`STALL_SYMPTOM_TIME`] old.
const STALL_WINDOW: Duration = Duration::from_secs(120);
const STALL_SYMPTOM_TIME: Duration = Duration::from_secs(20);

/// A demoted broker must be healthy for a *probation*, which doubles with each relapse up to the
/// maximum. It starts over after the broker has stayed healthy for that maximum.
const MIN_PROBATION: Duration = Duration::from_secs(30);
const MAX_PROBATION: Duration = Duration::from_secs(3_600);

/// One broker's recent measurements.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Vitals {
    /// The sync time of the slowest log directory.
    pub sync_time: Duration,
    /// How late timers fire.
    pub scheduling_delay: Duration,
    /// The median round trip to the other brokers.
    pub round_trip: Duration,
    /// The time since the latest stall of a disk or of the process, and since the one before it.
    pub stall_ages: [Option<Duration>; 2],
}

type DurationOf = fn(&Vitals) -> Duration;

const COMPARED_DURATIONS: [(Symptom, DurationOf); 3] = [
    (Symptom::SlowSyncs, |vitals| vitals.sync_time),
    (Symptom::Starved, |vitals| vitals.scheduling_delay),
    (Symptom::SlowLinks, |vitals| vitals.round_trip),
];

impl Vitals {
    /// Returns whether these measurements are worth comparing with those of the other brokers.
    pub(super) fn is_suspicious(&self) -> bool {
        let is_long = |(_, of): &(Symptom, DurationOf)| of(self) > MIN_BAD_DURATION;
        COMPARED_DURATIONS.iter().any(is_long) || self.stalls_repeatedly()
    }

    /// Returns whether a disk was slow when it was last used, and may have recovered while idle.
    pub(super) fn has_disk_to_probe(&self) -> bool {
        self.sync_time > MIN_BAD_DURATION || self.has_stalled()
    }

    fn has_stalled(&self) -> bool {
        self.stall_ages[0].is_some_and(|age| age < STALL_WINDOW)
    }

    fn stalls_repeatedly(&self) -> bool {
        let [Some(latest), Some(earlier)] = self.stall_ages else {
            return false;
        };
        latest < STALL_SYMPTOM_TIME && earlier < STALL_WINDOW
    }
}

/// The measurements of the other brokers that have replicas.
#[derive(Default)]
pub(super) struct PeerVitals {
    pub responses: Vec<Vitals>,
    pub asked: usize,
}

impl PeerVitals {
    /// Returns whether the brokers that have responded are a majority even without this one.
    fn are_majority(&self) -> bool {
        self.responses.len() * 2 > self.asked + 1
    }

    /// Returns the upper median, so that one of two peers is enough to excuse this broker.
    fn median<T: Ord>(&self, of: impl Fn(&Vitals) -> T) -> Option<T> {
        let mut values = Vec::from_iter(self.responses.iter().map(of));
        values.sort_unstable();
        let middle = values.len() / 2;
        self.are_majority().then(|| values.swap_remove(middle))
    }
}

#[derive(Default)]
pub(super) struct Diagnosis {
    /// Since when each of [`COMPARED_DURATIONS`] has been bad.
    bad_since: [Option<Instant>; 3],
    current: Condition,
    demotion: Option<Demotion>,
    /// When the latest demotion ended, and its probation.
    promotion: Option<(Instant, Duration)>,
}

struct Demotion {
    /// The symptoms that have caused or prolonged it.
    causes: Condition,
    sick_at: Instant,
    probation: Duration,
}

impl Diagnosis {
    /// The symptoms that a diagnosis can find.
    pub const SYMPTOMS: [Symptom; 4] = [
        Symptom::SlowSyncs,
        Symptom::Starved,
        Symptom::SlowLinks,
        Symptom::RepeatedStalls,
    ];

    /// `demoted_peer` is set if another broker has demoted itself, to the order of its ID.
    pub fn update(
        &mut self,
        own: &Vitals,
        peers: &PeerVitals,
        demoted_peer: Option<Ordering>,
        now: Instant,
    ) {
        self.find_symptoms(own, peers, now);

        // Leaderships would have to cross the same slow links as the records do now.
        let mut causes = self.current;
        causes.set(Symptom::SlowLinks, false);

        match &mut self.demotion {
            // Two brokers have demoted themselves at the same moment, and only one may.
            Some(_) if demoted_peer == Some(Ordering::Less) => self.demotion = None,
            Some(demotion) if causes.is_sick() => {
                demotion.causes.add(causes);
                demotion.sick_at = now;
            }
            Some(demotion) if now - demotion.sick_at >= demotion.probation => {
                self.promotion = Some((now, demotion.probation));
                self.demotion = None;
            }
            None if causes.is_sick() && demoted_peer.is_none() && peers.are_majority() => {
                self.demotion = Some(Demotion {
                    causes,
                    sick_at: now,
                    probation: self.next_probation(now),
                });
            }
            _ => {}
        }
    }

    /// Without a majority to compare with, a symptom neither begins nor ends unless this broker's
    /// own measurement is good.
    fn find_symptoms(&mut self, own: &Vitals, peers: &PeerVitals, now: Instant) {
        for ((symptom, of), since) in COMPARED_DURATIONS.into_iter().zip(&mut self.bad_since) {
            let is_worse = match peers.median(of) {
                Some(median) => of(own) > median * BAD_MULTIPLE,
                None => self.current.has(symptom),
            };
            let is_bad = is_worse && of(own) > MIN_BAD_DURATION;
            *since = is_bad.then(|| since.unwrap_or(now));

            let has_lasted = since.is_some_and(|since| now - since >= SYMPTOM_DELAY);
            self.current.set(symptom, has_lasted);
        }

        // A broker that is starved also answers its peers late.
        if self.current.has(Symptom::Starved) {
            self.current.set(Symptom::SlowLinks, false);
        }

        let is_alone = match peers.median(Vitals::has_stalled) {
            Some(have_stalled) => !have_stalled,
            None => self.current.has(Symptom::RepeatedStalls),
        };
        let stalls_alone = is_alone && own.stalls_repeatedly();
        self.current.set(Symptom::RepeatedStalls, stalls_alone);
    }

    fn next_probation(&self, now: Instant) -> Duration {
        match self.promotion {
            Some((at, probation)) if now - at < MAX_PROBATION => (probation * 2).min(MAX_PROBATION),
            _ => MIN_PROBATION,
        }
    }

    pub fn is_demoted(&self) -> bool {
        self.demotion.is_some()
    }

    pub fn probation(&self) -> Option<Duration> {
        self.demotion.as_ref().map(|demotion| demotion.probation)
    }

    /// Returns the current symptoms, and those for which the broker is still demoted.
    pub fn condition(&self) -> Condition {
        let mut condition = self.current;
        if let Some(demotion) = &self.demotion {
            condition.add(demotion.causes);
        }
        condition
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Broker {
        diagnosis: Diagnosis,
        now: Instant,
        asked: usize,
        demoted_peer: Option<Ordering>,
    }

    impl Broker {
        fn among(asked: usize) -> Broker {
            Broker {
                diagnosis: Diagnosis::default(),
                now: Instant::now(),
                asked,
                demoted_peer: None,
            }
        }

        /// Runs one check in each of `seconds`, and returns whether the broker is then demoted.
        fn run(&mut self, seconds: u64, own: Vitals, responses: &[Vitals]) -> bool {
            let peers = PeerVitals {
                responses: responses.to_vec(),
                asked: self.asked,
            };
            for _ in 0..seconds {
                self.now += Duration::from_secs(1);
                self.diagnosis
                    .update(&own, &peers, self.demoted_peer, self.now);
            }
            self.diagnosis.is_demoted()
        }
    }

    fn syncs(ms: u64) -> Vitals {
        Vitals {
            sync_time: Duration::from_millis(ms),
            ..Vitals::default()
        }
    }

    fn stalls(ages_s: [Option<u64>; 2]) -> Vitals {
        Vitals {
            stall_ages: ages_s.map(|age| age.map(Duration::from_secs)),
            ..Vitals::default()
        }
    }

    #[test]
    fn broker_demotes_itself_only_if_a_majority_is_much_faster() {
        let is_demoted = |asked, own, others: &[u64]| {
            let others = Vec::from_iter(others.iter().copied().map(syncs));
            Broker::among(asked).run(60, syncs(own), &others)
        };
        assert!(is_demoted(2, 700, &[5, 5]));
        assert!(is_demoted(4, 700, &[5, 5, 700]));
        assert!(!is_demoted(2, 90, &[1, 1]), "it is fast enough");
        assert!(!is_demoted(2, 700, &[5, 200]), "another is slow too");
        assert!(!is_demoted(2, 700, &[5]), "another is restarting");
        assert!(!is_demoted(1, 700, &[5]), "there are only two brokers");
    }

    #[test]
    fn brief_slowness_is_no_symptom() {
        let mut broker = Broker::among(2);
        for _ in 0..10 {
            assert!(!broker.run(9, syncs(700), &[syncs(5); 2]));
            broker.run(1, syncs(5), &[]);
        }
    }

    #[test]
    fn probation_doubles_with_each_relapse_and_starts_over_after_an_hour() {
        let mut broker = Broker::among(2);
        for (healthy_s, probation_s) in [(0, 30), (5, 60), (3_000, 120), (3_600, 30)] {
            broker.run(healthy_s, syncs(5), &[]);
            assert!(broker.run(11, syncs(700), &[syncs(5); 2]));
            assert!(broker.run(500, syncs(700), &[]), "its peers are silent");

            assert!(broker.run(probation_s - 1, syncs(5), &[]));
            assert!(broker.diagnosis.condition().has(Symptom::SlowSyncs));
            assert!(!broker.run(1, syncs(5), &[]));
            assert!(!broker.diagnosis.condition().is_sick());
        }
    }

    #[test]
    fn only_one_broker_demotes_itself_at_a_time() {
        let healthy = [syncs(5); 4];
        let mut broker = Broker::among(4);
        broker.demoted_peer = Some(Ordering::Greater);
        assert!(!broker.run(20, syncs(700), &healthy));
        assert!(broker.diagnosis.condition().is_sick());

        for (peer, is_demoted) in [
            (None, true),
            (Some(Ordering::Greater), true),
            (Some(Ordering::Less), false),
        ] {
            broker.demoted_peer = peer;
            assert_eq!(broker.run(1, syncs(700), &healthy), is_demoted);
        }
    }

    #[test]
    fn second_stall_demotes_unless_the_others_have_stalled_too() {
        let is_demoted = |own, others| Broker::among(2).run(1, stalls(own), &[stalls(others); 2]);
        assert!(is_demoted([Some(1), Some(15)], [None; 2]));
        assert!(!is_demoted([Some(1), None], [None; 2]));
        assert!(!is_demoted([Some(1), Some(600)], [None; 2]));
        assert!(!is_demoted([Some(1), Some(15)], [Some(15), None]));
    }

    #[test]
    fn slow_links_are_only_reported() {
        let own = Vitals {
            round_trip: Duration::from_millis(300),
            ..Vitals::default()
        };
        let mut broker = Broker::among(2);
        assert!(!broker.run(60, own, &[Vitals::default(); 2]));
        assert!(broker.diagnosis.condition().has(Symptom::SlowLinks));
    }
}
