//! Plans and commits unclean elections in a running cluster.

use crate::dependents::{COORDINATOR_TOPICS, Dependents};
use crate::plan::{Decision, Findings, Mode, Obstacle, PartitionRef};
use crate::preview::{Plan, Preview, coordinator_partitions};
use crate::rpc::{Request, RequestKind};
use crate::survey::BrokerSurvey;
use futures_util::future::join_all;
use millrace_cluster::reconcile::Replicas;
use millrace_common::ports::{Index, RaftGroupId};
use millrace_config::BrokerConfig;
use millrace_metadata::{
    BrokerId, ElectionRequest, ElectionSource, MetadataCommand, MetadataError, MetadataHandle,
    MetadataImage,
};
use millrace_process::clock;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};

/// The maximum number of elections that this broker submits to the metadata at a time.
const MAX_CONCURRENT_ELECTIONS: usize = 32;

/// The number of partitions in one survey request, whose response must fit in a frame.
const PARTITIONS_PER_REQUEST: usize = 2_000;

const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long `millrace recover` waits for the elected replicas to lead.
const LEADER_TIMEOUT: Duration = Duration::from_secs(300);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
pub enum ElectionError {
    #[error(transparent)]
    Blocked(#[from] Obstacle),
    #[error(
        "the metadata quorum has no leader. If its majority is permanently lost, stop the \
         surviving brokers, and run `millrace recover` with --lost on each of them"
    )]
    NoController,
    #[error("topic '{0}' does not exist")]
    UnknownTopic(String),
    #[error("broker {0} is not in this cluster")]
    UnknownBroker(BrokerId),
    #[error("what survives has changed since the plan was shown: run the command again")]
    PlanChanged,
    #[error("the election did not finish in time, but may still take effect")]
    TimedOut,
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

/// The arguments of `millrace recover`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecoveryRequest {
    pub lost: BTreeSet<BrokerId>,
    /// All topics are recovered if this is empty.
    pub topics: BTreeSet<String>,
}

/// This broker's part in recoveries.
pub struct Recovery {
    pub(crate) replicas: Replicas,
    pub(crate) metadata: MetadataHandle,
    pub(crate) config: Arc<BrokerConfig>,
    /// A survey holds a description of every requested replica, so only one runs at a time.
    surveys: Semaphore,
    elections: Semaphore,
    election_count: AtomicU64,
}

impl Recovery {
    pub fn start(
        replicas: Replicas,
        metadata: MetadataHandle,
        config: Arc<BrokerConfig>,
    ) -> Arc<Recovery> {
        let recovery = Arc::new(Recovery {
            replicas,
            metadata,
            config,
            surveys: Semaphore::new(1),
            elections: Semaphore::new(MAX_CONCURRENT_ELECTIONS),
            election_count: AtomicU64::new(0),
        });
        recovery.serve_other_brokers();
        recovery
    }

    /// Returns the number of unclean elections that this broker has committed since startup.
    pub fn unclean_elections(&self) -> u64 {
        self.election_count.load(Ordering::Relaxed)
    }

    /// Describes what `request` would change.
    pub async fn preview(
        self: &Arc<Self>,
        request: &RecoveryRequest,
    ) -> Result<Preview, ElectionError> {
        let (plan, version) = self.plan_request(request).await?;
        let mut dependents = BTreeMap::new();
        if plan.elections().next().is_some() {
            dependents = self.dependents(&plan, version).await;
        }
        Ok(plan.preview(&dependents))
    }

    /// Continues the partitions from the `confirmed` sources, which are those of a [`Preview`].
    /// Returns a line for each partition that has failed.
    pub async fn recover(
        self: &Arc<Self>,
        request: &RecoveryRequest,
        confirmed: &BTreeMap<u64, ElectionSource>,
    ) -> Result<Vec<String>, ElectionError> {
        // A lost majority may have returned while the administrator was reading the preview.
        let (plan, _) = self.plan_request(request).await?;
        let deadline = Instant::now() + LEADER_TIMEOUT;

        let mut elections = Vec::new();
        for (partition, decision) in &plan.decisions {
            let Some(source) = confirmed.get(&partition.group().0) else {
                continue;
            };
            elections.push(async move {
                let result = match decision {
                    Decision::Continue(election) if is_same_kind(&election.source, source) => {
                        self.elect(partition, election, deadline).await
                    }
                    Decision::Continue(_) => Err(ElectionError::PlanChanged),
                    Decision::Blocked(obstacle) => Err(obstacle.clone().into()),
                    Decision::HasMajority(_) => Ok(()),
                };
                result.err().map(|error| format!("{partition}: {error}"))
            });
        }
        Ok(join_all(elections).await.into_iter().flatten().collect())
    }

    /// Decides how each of `partitions`, which are from `image`, would continue in an ElectLeaders
    /// request.
    pub async fn plan_elections(
        self: &Arc<Self>,
        image: &MetadataImage,
        partitions: Vec<PartitionRef>,
    ) -> Plan {
        let findings = self.findings(image, Mode::ElectLeaders, BTreeSet::new());
        self.plan(findings, image.version, partitions, Vec::new())
            .await
    }

    /// Commits an election, and returns once its partition has a leader.
    pub async fn elect(
        &self,
        target: &PartitionRef,
        election: &ElectionRequest,
        deadline: Instant,
    ) -> Result<(), ElectionError> {
        let leaders = self.replicas.cluster().leaders();
        let elect = async {
            self.commit(target, election).await?;
            while leaders
                .get(target.group())
                .is_none_or(|leader| leader.term <= election.term)
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok(())
        };
        timeout_at(deadline, elect)
            .await
            .unwrap_or(Err(ElectionError::TimedOut))
    }

    async fn commit(
        &self,
        target: &PartitionRef,
        election: &ElectionRequest,
    ) -> Result<(), MetadataError> {
        // The semaphore is never closed.
        let _permit = self.elections.acquire().await;

        // Log first, because the command may commit even if its response is lost.
        tracing::warn!(
            topic = target.topic.name,
            partition = target.index,
            survivor = election.broker,
            source = ?election.source,
            term = election.term.0,
            log_end_offset = election.end_offset,
            "requesting an unclean election: records from log_end_offset on will be lost even if \
             they were acknowledged, and the last ones before it will be kept even if they were not"
        );
        let command = MetadataCommand::ElectUncleanLeader {
            surveyed: Box::new(target.partition().clone()),
            election: Box::new(election.clone()),
        };
        self.metadata.submit(command).await?;
        self.election_count.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the plan, and the version of the metadata that it is based on.
    async fn plan_request(
        self: &Arc<Self>,
        request: &RecoveryRequest,
    ) -> Result<(Plan, Index), ElectionError> {
        let barrier = timeout(
            CONTROLLER_TIMEOUT,
            self.metadata.linearizable_read_barrier(),
        );
        if !matches!(barrier.await, Ok(Ok(()))) {
            return Err(ElectionError::NoController);
        }

        let image = self.metadata.image();
        if let Some(name) = request
            .topics
            .iter()
            .find(|name| image.topic(name).is_none())
        {
            return Err(ElectionError::UnknownTopic(name.clone()));
        }
        if let Some(broker) = request
            .lost
            .iter()
            .find(|id| !image.brokers.contains_key(id))
        {
            return Err(ElectionError::UnknownBroker(*broker));
        }

        let is_requested =
            |name: &String| request.topics.is_empty() || request.topics.contains(name);
        let topics = image
            .topics
            .values()
            .filter(|topic| is_requested(&topic.name));
        let partitions = topics.flat_map(PartitionRef::all_of).collect();
        let internal = COORDINATOR_TOPICS
            .iter()
            .filter_map(|name| image.topic(name));
        let coordinators = coordinator_partitions(internal.flat_map(PartitionRef::all_of));

        let findings = self.findings(&image, Mode::Running, request.lost.clone());
        let plan = self
            .plan(findings, image.version, partitions, coordinators)
            .await;
        Ok((plan, image.version))
    }

    /// Returns the findings before any survey.
    pub(crate) fn findings(
        &self,
        image: &MetadataImage,
        mode: Mode,
        lost: BTreeSet<BrokerId>,
    ) -> Findings {
        let nodes = image
            .brokers
            .values()
            .filter(|node| !node.is_dedicated_controller);
        let mut brokers = Vec::from_iter(nodes.map(|node| node.id));
        brokers.sort_by_key(|broker| image.usage.replicas(*broker));

        let up = brokers
            .iter()
            .filter(|broker| self.replicas.cluster().is_up(**broker));
        Findings {
            mode,
            lost,
            surveys: up
                .map(|broker| (*broker, Some(BrokerSurvey::default())))
                .collect(),
            brokers,
            bucket: BTreeMap::new(),
            announced_terms: BTreeMap::new(),
            rewind_term: image.last_rewind.term,
            now_ms: clock::now_ms(),
        }
    }

    async fn plan(
        self: &Arc<Self>,
        mut findings: Findings,
        version: Index,
        partitions: Vec<PartitionRef>,
        coordinators: Vec<PartitionRef>,
    ) -> Plan {
        // The semaphore is never closed.
        let _permit = self.surveys.acquire().await;
        let groups = BTreeSet::from_iter(
            partitions
                .iter()
                .chain(&coordinators)
                .map(PartitionRef::group),
        );
        self.survey(&mut findings, version, groups.into_iter().collect(), false)
            .await;

        // Only the partitions that lack a majority are worth reading.
        let mut affected = partitions.clone();
        affected
            .retain(|partition| !matches!(findings.decide(partition), Decision::HasMajority(_)));
        findings.look_up_bucket(&self.config, &affected).await;
        let groups = affected.iter().map(PartitionRef::group).collect();
        self.survey(&mut findings, version, groups, true).await;

        Plan::new(findings, partitions, coordinators)
    }

    /// Asks every broker that has answered so far for its copies of `groups`.
    pub(crate) async fn survey(
        self: &Arc<Self>,
        findings: &mut Findings,
        version: Index,
        groups: Vec<RaftGroupId>,
        with_state: bool,
    ) {
        let leaders = self.replicas.cluster().leaders();
        let announced = groups
            .iter()
            .filter_map(|group| Some((*group, leaders.last_term(*group)?)));
        findings.announced_terms.extend(announced);

        for groups in groups.chunks(PARTITIONS_PER_REQUEST) {
            let request = Request {
                version,
                groups: groups.to_vec(),
                kind: RequestKind::Survey { with_state },
            };
            let mut calls = Vec::new();
            for (broker, known) in &mut findings.surveys {
                calls.push(self.extend_survey(*broker, known, request.clone()));
            }
            join_all(calls).await;
        }
    }

    async fn extend_survey(
        self: &Arc<Self>,
        broker: BrokerId,
        known: &mut Option<BrokerSurvey>,
        request: Request,
    ) {
        let Some(mut survey) = known.take() else {
            return;
        };
        for group in &request.groups {
            survey.copies.remove(&group.0);
        }

        if let Some(response) = self.call::<BrokerSurvey>(broker, request).await {
            survey.has_offline_directory |= response.has_offline_directory;
            survey.copies.extend(response.copies);
            *known = Some(survey);
        }
    }

    async fn dependents(
        self: &Arc<Self>,
        plan: &Plan,
        version: Index,
    ) -> BTreeMap<RaftGroupId, Dependents> {
        let mut by_broker: BTreeMap<BrokerId, Vec<RaftGroupId>> = BTreeMap::new();
        for (group, broker) in plan.coordinator_copies() {
            by_broker.entry(broker).or_default().push(group);
        }

        let selection = plan.selection();
        let mut calls = Vec::new();
        for (broker, groups) in by_broker {
            let kind = RequestKind::Dependents(selection.clone());
            calls.push(self.call::<BTreeMap<u64, Dependents>>(
                broker,
                Request {
                    version,
                    groups,
                    kind,
                },
            ));
        }

        let responses = join_all(calls).await.into_iter().flatten().flatten();
        responses
            .map(|(group, dependents)| (RaftGroupId(group), dependents))
            .collect()
    }
}

/// Returns true if both name the same copy, or both the bucket, where a later object is no worse.
fn is_same_kind(source: &ElectionSource, confirmed: &ElectionSource) -> bool {
    matches!(
        (source, confirmed),
        (ElectionSource::Bucket(_), ElectionSource::Bucket(_))
    ) || source == confirmed
}
