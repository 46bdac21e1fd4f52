//! Random sequences of switches, outages, changes of retention and recreated topics, checked against
//! a model: no record that a side should keep is lost, none comes back, and no group skips one
//! unreported.
//!
//! All records are two days old, and each side keeps records either for one day or forever. A side
//! may therefore delete exactly those records that it had, or could get, while its retention was
//! short. `MILLRACE_SEEDS` sets the number of sequences, and `MILLRACE_SEED` runs a single one.

use crate::harness::*;
use millrace_client::Client;
use millrace_client::admin::ConfigResource;
use millrace_client::producer::ProducerRecord;
use millrace_mirror::compare::{Impact, Kind};
use millrace_mirror::{Error, Selection, State, SwitchOptions, force_promote, promote, reverse};
use millrace_wire::mirror::{LOCAL_SETTINGS, MOVED_SETTING};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use std::ops::Range;

const STEPS: usize = 40;
const DAY_MS: i64 = 86_400_000;
const GROUP: &str = "billing";

/// What the model knows about the topic on one cluster.
struct Side<'a> {
    client: &'a Client,
    may_be_short: bool,
    /// Whether the side keeps its own retention while it is the standby.
    has_own_retention: bool,
    /// The side may delete the records below this offset.
    expirable_end: i64,
    /// The offsets that the side had when it was last checked.
    seen: Range<i64>,
}

impl<'a> Side<'a> {
    fn new(client: &'a Client) -> Side<'a> {
        Side {
            client,
            may_be_short: false,
            has_own_retention: false,
            expirable_end: 0,
            seen: 0..0,
        }
    }

    async fn set_retention(&mut self, is_short: bool) {
        let retention_ms = if is_short { DAY_MS } else { -1 };
        let topic = ConfigResource::topic(TOPIC);
        set(
            self.client,
            &topic,
            "retention.ms",
            &retention_ms.to_string(),
        )
        .await;
        self.may_be_short = is_short;
    }

    /// Checks the side's records against `log`, which has the timestamp of each offset.
    async fn check(&mut self, log: &[i64]) {
        if self.may_be_short {
            self.expirable_end = log.len() as i64;
        }
        let range = log_range(self.client).await;
        let deleted = self.seen.start..range.start.min(self.seen.end);
        assert!(
            deleted.is_empty() || deleted.end <= self.expirable_end,
            "{deleted:?} are lost"
        );
        assert!(range.end >= self.seen.end, "the log was truncated");
        assert!(range.start >= self.seen.start, "records have come back");

        // Retention can overtake the read.
        for header in headers(self.client, range.start).await.unwrap_or_default() {
            let expected = log.get(header.base_offset as usize);
            let is_expected =
                header.record_count == 0 || expected == Some(&header.max_timestamp_ms);
            assert!(is_expected, "offset {} has come back", header.base_offset);
        }
        self.seen = range;
    }
}

struct World<'a> {
    rng: SmallRng,
    active: Side<'a>,
    standby: Side<'a>,
    copier: Option<RunningCopier>,
    /// The timestamp of each offset. No two records ever have the same.
    log: Vec<i64>,
    next_timestamp_ms: i64,
    committed: Option<i64>,
}

impl World<'_> {
    async fn step(&mut self) {
        let choice = self.rng.random_range(0..20);
        println!("step {choice}, with {} records", self.log.len());
        match choice {
            0..6 => self.produce().await,
            6..9 => self.consume().await,
            9..11 if self.copier.is_some() => self.copier = None,
            9..11 => self.start_copier(),
            11 | 12 => self.active.set_retention(self.rng.random()).await,
            13 | 14 => self.give_standby_own_retention().await,
            15..18 => self.switch(true).await,
            18 => self.fail_over().await,
            _ => self.promote_and_recreate().await,
        }

        if !self.standby.has_own_retention {
            self.standby.may_be_short |= self.active.may_be_short;
            self.standby.expirable_end = self.standby.expirable_end.max(self.active.expirable_end);
        }
        self.active.check(&self.log).await;
        self.standby.check(&self.log).await;
    }

    async fn produce(&mut self) {
        let mut record = ProducerRecord::new(TOPIC, "order");
        record.timestamp_ms = Some(self.next_timestamp_ms);
        let offset = write(self.active.client, record).await;
        assert_eq!(offset, self.log.len() as i64);
        self.log.push(self.next_timestamp_ms);
        self.next_timestamp_ms += 1;
    }

    async fn consume(&mut self) {
        let unread = self.committed.unwrap_or(0)..=self.log.len() as i64;
        let offset = self.rng.random_range(unread);
        commit(self.active.client, GROUP, offset).await;
        self.committed = Some(offset);
    }

    fn start_copier(&mut self) {
        self.copier = Some(start_copier(self.active.client, self.standby.client));
    }

    /// The copier is restarted, because it notices a new setting only with its next pass.
    async fn give_standby_own_retention(&mut self) {
        self.copier = None;
        let topic = ConfigResource::topic(TOPIC);
        set(self.standby.client, &topic, LOCAL_SETTINGS, "retention.ms").await;
        self.standby.has_own_retention = true;
        self.standby.set_retention(self.rng.random()).await;
        self.start_copier();
    }

    /// Makes a planned switch, and accepts the differences that block it.
    async fn switch(&mut self, reverses: bool) {
        self.start_copier();
        let mut options = accepting(&[]);
        while !self.try_switch(reverses, &mut options).await {}
        let was_reported = |kind| options.accepted.iter().any(|name| name.kind == kind);

        // The new active side has every record that the old one promises to keep.
        let old = log_range(self.active.client).await;
        let new = log_range(self.standby.client).await;
        assert_eq!(new.end, self.log.len() as i64);
        let is_complete = new.start <= old.start.max(self.active.expirable_end);
        assert!(is_complete || was_reported(Kind::LogStart) || was_reported(Kind::Retention));

        let committed = self.standby_offset().await;
        if committed != self.committed {
            assert!(committed > self.committed && committed <= Some(new.start));
            assert!(was_reported(Kind::GroupExpired) || self.committed < Some(old.start));
        }
        self.committed = committed;

        // The old active side keeps its retention if the new one has another.
        if !self.standby.has_own_retention {
            self.standby.may_be_short = self.active.may_be_short;
            self.standby.expirable_end = self.standby.expirable_end.max(self.active.expirable_end);
        }
        self.active.has_own_retention |= self.active.may_be_short != self.standby.may_be_short;
        std::mem::swap(&mut self.active, &mut self.standby);
        if reverses {
            // A reversal finds only the groups that have offsets.
            if self.committed.is_none() {
                return_group(self.standby.client).await;
            }
            self.start_copier();
        }
    }

    async fn try_switch(&mut self, reverses: bool, options: &mut SwitchOptions) -> bool {
        let (source, target) = (self.active.client, self.standby.client);
        let result = if reverses {
            reverse(source, target, options).await
        } else {
            promote(source, target, options).await
        };
        let mut differences = match result {
            Ok(_) => return true,
            Err(Error::Differences(differences)) => differences,
            Err(error) => panic!("{error}"),
        };

        println!("{differences:?}");
        differences.retain(|difference| difference.impact == Impact::Blocking);
        assert!(!differences.is_empty(), "the switch waits for nothing");
        if differences
            .iter()
            .any(|found| found.name.kind == Kind::Stopped)
        {
            assert!(self.standby.has_own_retention);
            self.mirror_again().await;
            return false;
        }
        for difference in differences {
            let expected = [Kind::Retention, Kind::LogStart, Kind::GroupExpired];
            assert!(expected.contains(&difference.name.kind), "{difference}");
            options.accepted.insert(difference.name);
        }
        false
    }

    async fn standby_offset(&self) -> Option<i64> {
        let committed = committed(self.standby.client, GROUP).await;
        committed.map(|committed| committed.offset)
    }

    /// Forces a promotion, and copies the topic again to the cluster that was active.
    async fn fail_over(&mut self) {
        self.copier = None;
        force_promote(self.standby.client, &Selection::all())
            .await
            .unwrap();
        let new = log_range(self.standby.client).await;
        self.log.truncate(new.end as usize);

        let committed = self.standby_offset().await;
        assert!(committed <= self.committed.max(Some(new.start)));
        self.committed = committed;

        // The model does not know which settings were copied, so it asks.
        self.standby.may_be_short = retention(self.standby.client).await != "-1";
        self.standby.expirable_end = self.standby.expirable_end.min(new.end);
        std::mem::swap(&mut self.active, &mut self.standby);
        self.mirror_again().await;
    }

    /// Replaces a promoted topic with an empty one, while its old source and copier still run.
    async fn promote_and_recreate(&mut self) {
        self.switch(false).await;
        let client = self.active.client;
        delete_topic(client).await;
        wait_for_errors(self.copier.as_ref().unwrap()).await;
        create_topic(client, 1).await;
        wait_for_errors(self.copier.as_ref().unwrap()).await;

        self.active = Side::new(client);
        self.active.set_retention(false).await;
        self.log.clear();
        self.committed = None;
        self.produce().await;
        self.mirror_again().await;
    }

    async fn mirror_again(&mut self) {
        let client = self.standby.client;
        self.copier = None;
        delete_topic(client).await;
        wait_until("the offset is deleted", async || {
            self.standby_offset().await.is_none()
        })
        .await;
        return_group(client).await;
        create_pending_mirror(client).await;
        self.standby = Side::new(client);

        self.start_copier();
        wait_until("the standby follows", async || {
            mirror(client).await.unwrap().state() == State::Mirroring
        })
        .await;
    }
}

/// A promotion has recorded the group as moved, on a cluster that now becomes the standby.
async fn return_group(client: &Client) {
    set(
        client,
        &ConfigResource::group(GROUP),
        MOVED_SETTING,
        "false",
    )
    .await;
}

fn seeds() -> Range<u64> {
    let variable = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    match variable("MILLRACE_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..variable("MILLRACE_SEEDS").unwrap_or(3),
    }
}

#[test]
fn random_switches_lose_nothing_and_bring_nothing_back() {
    for seed in seeds() {
        println!("MILLRACE_SEED={seed}");
        with_cleaning_clusters(async |east, west| {
            let mut world = World {
                rng: SmallRng::seed_from_u64(seed),
                active: Side::new(east),
                standby: Side::new(west),
                copier: None,
                log: Vec::new(),
                next_timestamp_ms: millrace_process::clock::now_ms() - 2 * DAY_MS,
                committed: None,
            };
            create_topic(east, 1).await;
            world.start_copier();
            wait_for_ends(west, &[0]).await;

            for _ in 0..STEPS {
                Box::pin(world.step()).await;
            }
        });
    }
}
