//! How a cluster begins, how brokers join it, and who votes in it.
//!
//! One broker decides who the first voters of the metadata are: the first of those that the settings, or `format`, name. It asks all of
//! them, and only when each says that it knows of no cluster it writes down who they are, by the numbers that their directories got when they were
//! formatted. The others begin with an empty replica, and learn everything from whoever leads. So a volume that was wiped and formatted anew is
//! somebody new, who is let in and gets no vote before it knows what the others know; and brokers that are started together, in any order, make one
//! cluster or none.

use super::hub::{GIVEN_UP, JOIN, WHO, decode, encode};
use super::members;
use super::voters::{self, Beginning, Heard};
use super::{Cluster, Inner};
use millrace_replica::{self as replica, Engine};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_rpc::Address;
use millrace_common::ports::{PeerId, named};
use millrace_raft::{ChangeRefusal, Failure, Progress, Reply, Role};
use raft::eraftpb::{ConfChangeSingle, ConfState};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How long a broker may take to answer, and how long is waited before it is asked again.
const PATIENCE: Duration = Duration::from_secs(2);
const AGAIN: Duration = Duration::from_millis(100);

/// How often a broker that waits for the cluster asks those whom it sees for others.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// How often a broker that waits for others says so.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// How often who leads the metadata looks whether the right ones vote.
const KEEP_INTERVAL: Duration = Duration::from_secs(1);

/// For so long a voter may be away before another broker votes in its place.
const VOTER_PATIENCE: Duration = Duration::from_secs(60);

const GIVEN_UP_REASON: &str = "its replica of the metadata was given up by `millrace recover`, which went on without what it knows";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Engine(#[from] replica::Error),
    #[error("stopped before the cluster was there")]
    Stopped,
}

/// What a broker says of its replica of the metadata.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Who {
    metadata_replica: PeerId,
    /// Whether it knows of no cluster; `None` when it cannot say yet.
    is_empty: Option<bool>,
    /// Where others are: who comes may know this broker only.
    #[serde(default)]
    others: BTreeMap<BrokerId, Vec<Address>>,
}

impl Who {
    fn heard(&self) -> Heard {
        match self.is_empty {
            Some(true) => Heard::IsNew(self.metadata_replica),
            Some(false) => Heard::KnowsACluster,
            None => Heard::Nothing,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum LetIn {
    Member,
    /// Somebody else leads, or nobody.
    NotLeader,
    Failed(String),
}

impl Cluster {
    pub(super) async fn found(
        &self,
        engine: &Arc<Engine>,
        metadata: &metadata::Handle,
    ) -> Result<(), Error> {
        if !engine.has_metadata() {
            let first = self.inner.controllers.iter().map(|one| one.id).min();
            let voters = match first == Some(self.inner.me) {
                true => self.first_voters().await?,
                false => Vec::new(),
            };
            tracing::info!(?voters, "the replica of the metadata is made");
            let engine = engine.clone();
            let found = tokio::task::spawn_blocking(move || engine.found_metadata(&voters));
            found.await.map_err(|_| Error::Stopped)??;
        }
        tokio::select! {
            member = self.become_member(metadata) => member,
            // Others may say meanwhile that this replica was given up.
            failed = engine.metadata_failed() => Err(failed.into()),
        }
    }

    /// All that are to be, when none of them knows of a cluster; nobody, when there is one already.
    async fn first_voters(&self) -> Result<Vec<PeerId>, Error> {
        let mut reported = Instant::now();
        loop {
            let mut heard = BTreeMap::new();
            for controller in &self.inner.controllers {
                if controller.id != self.inner.me {
                    let who = self.ask_who(controller.id).await;
                    heard.insert(controller.id, who.map_or(Heard::Nothing, |who| who.heard()));
                }
            }
            let missing = match voters::begin(self.inner.metadata_replica, &heard) {
                Beginning::Wait(missing) => missing,
                Beginning::Join => return Ok(Vec::new()),
                // One that was formatted anew as the first of all does not begin a second cluster beside the one that it lost.
                Beginning::Found(_) if self.inner.is_a_cluster_known().await => {
                    return Ok(Vec::new());
                }
                Beginning::Found(voters) => return Ok(voters),
            };
            if reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                tracing::warn!(
                    ?missing,
                    "a new cluster begins when all of its first controllers are there"
                );
            }
            self.rest().await?;
        }
    }

    async fn ask_who(&self, broker: BrokerId) -> Option<Who> {
        let answer = self.peers().ask(broker, WHO, encode(&()), PATIENCE).await;
        decode(broker, &answer.ok()?)
    }

    /// The last entry that the replica of the metadata here has.
    pub(super) async fn metadata_log_end(&self, metadata: &metadata::Handle) -> Result<u64, Error> {
        loop {
            match metadata.status().await {
                Some(status) => return Ok(status.last_index),
                None => self.rest().await?,
            }
        }
    }

    /// Returns when this broker's replica belongs to the metadata's group, and knows who leads it.
    async fn become_member(&self, metadata: &metadata::Handle) -> Result<(), Error> {
        let mut reported = Instant::now();
        let mut asked: Option<Instant> = None;
        let mut refused = None;
        loop {
            if let Some(status) = metadata.status().await {
                let is_member = named(&status.membership).any(|peer| peer == status.peer);
                let is_led = status.leader != 0;
                if is_member && is_led {
                    return Ok(());
                }
                if !is_member {
                    self.ask_to_be_let_in(&mut refused).await;
                }
            }
            if asked.is_none_or(|asked| asked.elapsed() >= ASK_INTERVAL) && self.up().len() > 1 {
                asked = Some(Instant::now());
                self.ask_for_others().await;
            }
            if reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                tracing::warn!(up = ?self.up(), bootstrap = ?self.inner.bootstrap, "waiting for the metadata to have a leader, and to let this broker in");
            }
            self.rest().await?;
        }
    }

    /// `refused` is why not, the last time: it is asked often, and said once.
    async fn ask_to_be_let_in(&self, refused: &mut Option<String>) {
        for broker in self.peers().up() {
            let body = encode(&self.inner.metadata_replica);
            let answer = self.peers().ask(broker, JOIN, body, PATIENCE).await;
            match answer.ok().and_then(|answer| decode(broker, &answer)) {
                Some(LetIn::Member) => return,
                Some(LetIn::Failed(reason)) => {
                    if refused.as_ref() != Some(&reason) {
                        tracing::warn!(broker, reason, "this broker is not let in yet");
                        *refused = Some(reason);
                    }
                }
                Some(LetIn::NotLeader) | None => {}
            }
        }
    }

    /// Who leads may be somebody whom only others know.
    async fn ask_for_others(&self) {
        for broker in self.peers().up() {
            if let Some(who) = self.ask_who(broker).await {
                self.inner.note_met(who.others);
            }
        }
    }

    async fn rest(&self) -> Result<(), Error> {
        tokio::select! {
            () = self.inner.stop.cancelled() => Err(Error::Stopped),
            () = tokio::time::sleep(AGAIN) => Ok(()),
        }
    }

    /// Sees to it, while this broker's replica leads, that as many vote as should.
    pub(super) fn keep_members(&self) {
        let inner = self.inner.clone();
        self.inner.tasks.spawn(async move {
            let mut away: BTreeMap<PeerId, Instant> = BTreeMap::new();
            let mut noted = Instant::now();
            loop {
                tokio::select! {
                    () = inner.stop.cancelled() => return,
                    () = tokio::time::sleep(KEEP_INTERVAL) => {}
                }
                inner.keep_members(&mut away, &mut noted).await;
            }
        });
    }
}

impl Inner {
    pub(super) async fn who(&self) -> Who {
        let is_empty = match (self.engine(), self.metadata.get()) {
            (Some(engine), Some(_)) if !engine.has_metadata() => Some(true),
            (Some(_), Some(metadata)) => metadata
                .status()
                .await
                .map(|status| status.last_index == 0 && status.membership.voters.is_empty()),
            _ => None,
        };
        Who {
            metadata_replica: self.metadata_replica,
            is_empty,
            others: self.others(),
        }
    }

    /// Makes a broker's replica a learner of the metadata; one that the broker had before is none any more.
    pub(super) async fn let_in(&self, broker: BrokerId, replica: PeerId) -> LetIn {
        let Some(metadata) = self.metadata.get() else {
            return LetIn::NotLeader;
        };
        let status = match metadata.status().await {
            Some(status) if status.role == Role::Leader => status,
            _ => return LetIn::NotLeader,
        };
        let members: BTreeSet<PeerId> = named(&status.membership).collect();
        if members.contains(&replica) {
            return LetIn::Member;
        }
        let image = metadata.image();
        if image.given_up.contains(&replica) {
            return LetIn::Failed(format!("{GIVEN_UP_REASON}: format its directories anew"));
        }
        let before = image
            .brokers
            .get(&broker)
            .map(|known| known.metadata_replica);
        if let Some(before) = before.filter(|before| members.contains(before)) {
            tracing::warn!(
                broker,
                before,
                replica,
                "a broker comes with a new directory: its old replica of the metadata is given up"
            );
        }
        let changes = voters::admit(&members, replica, before);
        match self.change_members(changes).await {
            Ok(_) => LetIn::Member,
            Err(Failure::NotLeader { .. }) => LetIn::NotLeader,
            Err(error) => LetIn::Failed(error.to_string()),
        }
    }

    /// A broker that was given up, and comes back, may take others that come back with it for a cluster. It is told as soon as it is
    /// seen, and again until it goes.
    pub(super) fn tell_if_given_up(&self, broker: BrokerId, replica: PeerId) {
        let Some(metadata) = self.metadata.get() else {
            return;
        };
        if metadata.image().given_up.contains(&replica) {
            tracing::error!(
                broker,
                replica,
                "a broker that was given up by a recovery is back with its old data, and is told to stop"
            );
            self.peers().post_note(broker, GIVEN_UP, encode(&replica));
        }
    }

    /// Another broker says that this one's replica was given up.
    pub(super) fn given_up(&self, from: BrokerId, replica: PeerId) {
        if replica != self.metadata_replica {
            return;
        }
        tracing::error!(
            from,
            replica,
            "this broker was given up while it was away: {GIVEN_UP_REASON}; format its directories anew, and start it as a new member"
        );
        match self.engine() {
            Some(engine) => engine.give_up_metadata(GIVEN_UP_REASON),
            None => self.stop.cancel(),
        }
    }

    pub(super) async fn change_members(
        &self,
        changes: Vec<ConfChangeSingle>,
    ) -> Result<ConfState, Failure<ChangeRefusal>> {
        let engine = self.engine().ok_or(Failure::Stopped)?;
        let change = members::change(changes);
        let (sender, receiver) = oneshot::channel();
        let reply = Reply::new(move |result| {
            let _ = sender.send(result);
        });
        engine.change_metadata_members(change, reply);
        let changed = tokio::time::timeout(PATIENCE, receiver).await;
        changed
            .unwrap_or(Ok(Err(Failure::Stopped)))
            .unwrap_or(Err(Failure::Stopped))
    }

    /// `noted` is when it was last written down who has what.
    async fn keep_members(&self, away: &mut BTreeMap<PeerId, Instant>, noted: &mut Instant) {
        let Some(metadata) = self.metadata.get() else {
            return;
        };
        self.forget_strangers();
        let up = self.up().clone();
        for (broker, about) in up {
            self.tell_if_given_up(broker, about.metadata_replica);
            // Known now, perhaps, and not when it came.
            if let Err(reason) = self.check_copy(broker, &about) {
                tracing::error!(broker, reason, "a broker is told to stop");
            }
        }
        let status = match metadata.status().await {
            Some(status) if status.role == Role::Leader => status,
            _ => return away.clear(),
        };
        let now = Instant::now();
        let is_there = |one: &Progress| one.peer == status.peer || self.is_connected(one.peer);
        for one in &status.progress {
            match is_there(one) {
                true => {
                    away.remove(&one.peer);
                }
                false => {
                    away.entry(one.peer).or_insert(now);
                }
            }
        }
        self.note_held(&status, noted, away).await;
        let is_lost = |peer: &PeerId| {
            let since = away.get(peer);
            since.is_some_and(|since| now.duration_since(*since) >= VOTER_PATIENCE)
        };
        let lost: Vec<PeerId> = status
            .membership
            .voters
            .iter()
            .copied()
            .filter(is_lost)
            .collect();
        let ready = status.progress.iter().filter(|one| {
            !one.is_voter
                && is_there(one)
                && self.may_vote(one.peer)
                && members::is_close(one, &status)
        });
        let ready: Vec<PeerId> = ready.map(|one| one.peer).collect();
        let changes = voters::better_voters(&status.membership.voters, &lost, &ready);
        if changes.is_empty() {
            return;
        }
        tracing::info!(?changes, "who votes on the metadata changes");
        match self.change_members(changes).await {
            Ok(_) => {}
            // It is looked at again before long, here or by who leads then.
            Err(
                error @ (Failure::Refused(ChangeRefusal::Pending)
                | Failure::NotLeader { .. }
                | Failure::Transferring { .. }),
            ) => tracing::debug!(%error, "who votes on the metadata is not changed now"),
            Err(error) => {
                tracing::warn!(%error, "who votes on the metadata could not be changed");
            }
        }
    }

    fn may_vote(&self, replica: PeerId) -> bool {
        let up = self.up();
        let mut those = up
            .iter()
            .filter(|(_, about)| about.metadata_replica == replica);
        let is_kept = |broker: &BrokerId| {
            let metadata = self.metadata.get();
            metadata.is_some_and(|metadata| metadata.image().kept_from_voting.contains(broker))
        };
        those.any(|(broker, about)| about.is_controller && !is_kept(broker))
    }
}
