//! Unclean leader election, which only an administrator's ElectLeaders request starts. It surveys a
//! partition's replicas and commits the chosen survivor to the metadata. Each broker's reconciler
//! then restarts or replaces its replica. See `docs/design/unclean-election.md`.

mod adoption;
mod choice;

use super::Leadership;
use crate::connections::dispatcher::{SURVEY_REPLICA, decode, encode};
use crate::reconcile::evidence;
use choice::{ReplicaReport, choose_survivor};
use millrace_common::ports::{PeerId, RaftGroupId, Term};
use millrace_metadata::{BrokerId, MetadataCommand, MetadataError, Partition, Topic};
use millrace_partition::epochs::leader_epoch_of;
use serde::{Deserialize, Serialize};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// How far the term skips ahead of the highest known term. Unreachable replicas may have held
/// further elections, and clients ignore a leader whose epoch is lower than one they have seen.
const SKIPPED_TERMS: u64 = 100_000;

/// The maximum number of partitions whose replicas this broker surveys and elects at a time.
pub(super) const MAX_CONCURRENT_ELECTIONS: usize = 32;

const SURVEY_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
pub enum UncleanElectionError {
    #[error("a majority of the partition's replicas is running, so raft elects its leader")]
    NotNeeded,
    #[error("no running replica of the partition has a usable log")]
    NoSurvivor,
    #[error(
        "broker {0} is up but did not report its replica, which may be the most complete: try \
         again, or stop that broker"
    )]
    NoReport(BrokerId),
    #[error(
        "the replica on broker {0} has violated an invariant, and may be the only correct one: \
         copy that broker's log directory, and then restart or stop the broker"
    )]
    InvariantViolated(BrokerId),
    #[error("the partition has no leader epochs left")]
    EpochsExhausted,
    #[error("the election did not finish in time, but may still take effect")]
    TimedOut,
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

/// A broker's response to a `SURVEY_REPLICA` request.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum SurveyResponse {
    Running(ReplicaReport),
    /// The replica does not exist, is corrupt or a stray, or its directory is offline.
    Lost,
    /// The replica has not started yet, or not under the requested peer ID.
    Starting,
    /// The replica has violated an invariant, and may have the only correct copy.
    Violated,
}

impl Leadership {
    /// Returns the number of unclean elections that this broker has committed since startup.
    pub fn unclean_elections(&self) -> u64 {
        self.unclean_elections.load(Ordering::Relaxed)
    }

    /// Continues partition `index` of `topic` from its most complete running replica, if it has
    /// lost its majority. Returns once that replica leads. Calls `on_start` before any change.
    pub async fn elect_unclean_leader(
        &self,
        topic: &Topic,
        index: u32,
        partition: &Partition,
        deadline: Instant,
        on_start: impl FnOnce(),
    ) -> Result<(), UncleanElectionError> {
        let election = async {
            let term = self
                .commit_election(topic, index, partition, on_start)
                .await?;
            while self
                .leaders
                .get(partition.group)
                .is_none_or(|leader| leader.term <= term)
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok(())
        };
        let result = tokio::time::timeout_at(deadline, election).await;
        result.unwrap_or(Err(UncleanElectionError::TimedOut))
    }

    /// Chooses the survivor, commits it to the metadata, and returns the election's term.
    async fn commit_election(
        &self,
        topic: &Topic,
        index: u32,
        partition: &Partition,
        on_start: impl FnOnce(),
    ) -> Result<Term, UncleanElectionError> {
        // The semaphore is never closed.
        let _permit = self.unclean_election_permits.acquire().await;
        let reports = self.survey(partition).await?;
        let survivor = choose_survivor(&reports)?;

        // The new term must be above every term that the group is known to have reached.
        let known_terms = reports
            .iter()
            .map(|report| report.term)
            .chain(self.leaders.last_term(partition.group))
            .chain(partition.unclean_election.map(|election| election.term));
        let term = known_terms
            .max()
            .unwrap_or(Term::ZERO)
            .saturating_add(SKIPPED_TERMS);
        let leader_epoch =
            leader_epoch_of(term.saturating_add(1)).ok_or(UncleanElectionError::EpochsExhausted)?;

        let is_running = |broker: &BrokerId| reports.iter().any(|report| report.broker == *broker);
        let mut unavailable = partition.replicas.clone();
        unavailable.retain(|broker| !is_running(broker));

        // Log first, because the command may commit even if its response is lost.
        on_start();
        tracing::warn!(
            topic = topic.name,
            partition = index,
            survivor = survivor.broker,
            ?unavailable,
            leader_epoch,
            committed_offset = survivor.committed_offset,
            log_end_offset = survivor.log_end_offset,
            "requesting an unclean election: records from log_end_offset on will be lost even if \
             they were acknowledged, and those from committed_offset on will be kept even if they \
             were not"
        );

        let command = MetadataCommand::ElectUncleanLeader {
            id: topic.id,
            partition: index,
            surveyed: Box::new(partition.clone()),
            survivor: survivor.broker,
            term,
        };
        let metadata = self.context.metadata.get();
        metadata
            .ok_or(MetadataError::Stopped)?
            .submit(command)
            .await?;
        self.unclean_elections.fetch_add(1, Ordering::Relaxed);
        Ok(term)
    }

    /// Returns the reports of the partition's running replicas, in assignment order.
    async fn survey(
        &self,
        partition: &Partition,
    ) -> Result<Vec<ReplicaReport>, UncleanElectionError> {
        let mut reports = Vec::new();
        for (peer, broker) in partition.members() {
            let response = if broker == self.context.me {
                Some(self.survey_replica(partition.group, peer).await)
            } else if self.context.is_up(broker) {
                let peers = self.context.peers();
                let request = encode(&(partition.group, peer));
                let response = peers
                    .request(broker, SURVEY_REPLICA, request, SURVEY_TIMEOUT)
                    .await;
                response.ok().and_then(|response| decode(broker, &response))
            } else {
                continue;
            };
            match response {
                Some(SurveyResponse::Running(report)) => reports.push(report),
                Some(SurveyResponse::Lost) => {}
                Some(SurveyResponse::Violated) => {
                    return Err(UncleanElectionError::InvariantViolated(broker));
                }
                Some(SurveyResponse::Starting) | None => {
                    return Err(UncleanElectionError::NoReport(broker));
                }
            }
        }
        Ok(reports)
    }

    /// Reports the local replica of `group`, which the metadata knows as `peer`.
    pub(crate) async fn survey_replica(&self, group: RaftGroupId, peer: PeerId) -> SurveyResponse {
        let (Some(engine), me) = (self.context.engine(), self.context.me) else {
            return SurveyResponse::Starting;
        };
        let image = self.context.metadata.get().map(|metadata| metadata.image());
        let history_id = self.context.history_id();
        let response = tokio::task::spawn_blocking(move || {
            // Read this first, so that a replica that starts meanwhile is not missed.
            let is_dormant = engine.is_dormant(group);
            let is_lost = match engine.partition(group) {
                Some(handle) => handle.is_offline(),
                None => {
                    !is_dormant
                        || engine.is_faulty(group)
                        || image.is_some_and(|image| {
                            evidence::is_stray(&image, history_id, me, group, &engine)
                        })
                }
            };
            match engine.log_summary(group).filter(|log| log.peer == peer) {
                _ if engine.has_violated_invariant(group) => SurveyResponse::Violated,
                _ if is_lost => SurveyResponse::Lost,
                Some(log) => SurveyResponse::Running(ReplicaReport::new(me, log)),
                None => SurveyResponse::Starting,
            }
        });
        response.await.unwrap_or(SurveyResponse::Starting)
    }
}
