//! Waits until nothing that a switch depends on differs between the clusters, or changes.

use super::SwitchOptions;
use crate::compare::{self, Difference, Impact, Kind, Observation};
use crate::groups::{CopiedOffsets, GroupCopier, Pass};
use crate::{Error, Shard};
use millrace_client::{Client, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use std::time::Instant;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Tells whether a difference concerns the operation.
pub(super) type Concerns = fn(&Observation, &Difference) -> bool;

/// The last observation before a switch, and the warnings and accepted differences in it.
pub(super) struct Settled {
    pub observation: Observation,
    pub differences: Vec<Difference>,
}

pub(super) struct Settler<'a> {
    pub source: &'a Client,
    pub target: &'a Client,
    pub options: &'a SwitchOptions,
    pub concerns: Concerns,
    pub pass: Pass,
}

impl Settler<'_> {
    pub async fn settle(&self) -> Result<Settled, Error> {
        let started_at = Instant::now();
        loop {
            match Box::pin(self.attempt()).await {
                Err(error)
                    if error.is_retriable() && started_at.elapsed() < self.options.timeout =>
                {
                    sleep(POLL_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    async fn attempt(&self) -> Result<Settled, Error> {
        let first = self.observe().await?;
        let mut differences = self.differences(&first, None);
        differences.retain(|difference| !is_resolved_by_copy(difference));
        self.refuse(&differences)?;

        let failures = self.copy_groups(&first).await?;
        sleep(self.options.quiet_period).await;

        let observation = self.observe().await?;
        let mut differences = self.differences(&observation, Some(&first));
        for difference in &mut differences {
            if is_resolved_by_copy(difference)
                && let Some(error) = failures.get(&difference.name.subject)
            {
                difference.detail += &format!(", and copying failed: {error}");
            }
        }
        self.refuse(&differences)?;
        Ok(Settled {
            observation,
            differences,
        })
    }

    async fn observe(&self) -> Result<Observation, Error> {
        let observation = compare::observe(Some(self.source), self.target, &self.options.scope);
        let observation = observation.await?;
        let mut topics = observation.topics.values();
        if self.pass != Pass::BeforeMove && topics.all(|topic| topic.mirrors.is_empty()) {
            return Err(Error::NoMirrors);
        }
        Ok(observation)
    }

    fn differences(&self, current: &Observation, earlier: Option<&Observation>) -> Vec<Difference> {
        let mut differences = current.differences(earlier);
        differences.retain(|difference| (self.concerns)(current, difference));
        differences
    }

    /// Fails unless each difference is a warning or was accepted.
    fn refuse(&self, differences: &[Difference]) -> Result<(), Error> {
        let mut obstacles = differences.to_vec();
        obstacles.retain(|difference| {
            difference.impact != Impact::Warning
                && !self.options.accepted.contains(&difference.name)
        });
        if obstacles.is_empty() {
            Ok(())
        } else {
            Err(Error::Differences(obstacles))
        }
    }

    /// Copies the groups once more, and returns their errors. The comparison that follows decides
    /// whether an error matters.
    async fn copy_groups(
        &self,
        observation: &Observation,
    ) -> Result<BTreeMap<String, Error>, Error> {
        let mut topics = BTreeSet::new();
        let mut copied_back = BTreeSet::new();
        for (name, topic) in &observation.topics {
            if topic.unreversed().next().is_some() {
                topics.insert(name.clone());
            }
            for (&index, log) in &topic.source_logs {
                if log.is_copied_back {
                    copied_back.insert(TopicPartition::new(name.as_str(), index));
                }
            }
        }

        let copier = GroupCopier {
            source: self.source,
            target: self.target,
            committer: self.target,
            topics: &topics,
            groups: &self.options.scope.groups,
            shard: Shard::default(),
            pass: self.pass,
            copied_back: &copied_back,
        };
        copier.copy(&mut CopiedOffsets::new()).await
    }
}

fn is_resolved_by_copy(difference: &Difference) -> bool {
    let is_copied = matches!(
        difference.name.kind,
        Kind::GroupBehind | Kind::GroupSettings
    );
    is_copied && difference.impact != Impact::Blocking
}
