//! The copier, which runs four loops: for topics, for records, for groups and ACLs, and for audits.
//!
//! The topic loop publishes a [`Plan`], which the other ones follow. Each loop has its own
//! connections, because a broker answers the requests of a connection in order, and a fetch waits.

use crate::groups::{CopiedOffsets, GroupCopier, Pass};
use crate::topics::{Plan, TopicCopier};
use crate::{CopierConfig, Error, Monitor, acls, audit, cluster, records};
use millrace_client::{Client, ClientConfig};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// The delay after a change to a topic. It doubles up to the sync interval while nothing changes.
const MIN_SYNC_DELAY: Duration = Duration::from_millis(100);

/// Limits the retries of one request, so that an unavailable partition delays the others little.
const API_TIMEOUT: Duration = Duration::from_secs(15);

/// Copies the selected topics of one cluster to another. It stores nothing itself.
pub struct Copier {
    source: ClientConfig,
    target: ClientConfig,
    config: CopierConfig,
    monitor: Monitor,
}

impl Copier {
    pub fn new(mut source: ClientConfig, mut target: ClientConfig, config: CopierConfig) -> Copier {
        source.api_timeout = API_TIMEOUT;
        target.api_timeout = API_TIMEOUT;
        Copier {
            source,
            target,
            config,
            monitor: Monitor::default(),
        }
    }

    pub fn monitor(&self) -> Monitor {
        self.monitor.clone()
    }

    /// Copies until the future is dropped. Fails only at the start, if a cluster rejects the login
    /// or cannot be the target. All later failures are logged and retried.
    pub async fn run(self) -> Result<!, Error> {
        while let Err(error) = self.check_clusters().await {
            if !error.is_retriable() {
                return Err(error);
            }
            self.monitor.report("topics", &error);
            sleep(MIN_SYNC_DELAY).await;
        }

        // The loops are boxed, because their futures are large.
        let (publisher, plan) = watch::channel(Arc::new(Plan::new()));
        let topics = Box::pin(self.copy_topics(&publisher));
        let groups = Box::pin(self.copy_groups_and_acls(plan.clone()));
        let audits = Box::pin(audit::run(
            Client::new(self.source.clone()),
            Client::new(self.target.clone()),
            &self.monitor,
            plan.clone(),
        ));
        let records = Box::pin(records::copy(
            &self.source,
            &self.target,
            self.config.max_bytes_per_second,
            &self.monitor,
            plan,
        ));
        tokio::select! {
            never = topics => never,
            never = groups => never,
            never = audits => never,
            never = records => never,
        }
    }

    async fn check_clusters(&self) -> Result<(), Error> {
        let source = Client::new(self.source.clone());
        let target = Client::new(self.target.clone());
        cluster::require_millrace(&target).await?;

        // The cluster IDs alone do not tell, because a sample configuration may have supplied both.
        let source = cluster::metadata(&source).await.map_err(Error::Source)?;
        let target = cluster::metadata(&target).await.map_err(Error::Target)?;
        if source.cluster_id == target.cluster_id && source.brokers == target.brokers {
            return Err(Error::Refused(
                "the source and the target are the same cluster".to_owned(),
            ));
        }
        Ok(())
    }

    async fn copy_topics(&self, publisher: &watch::Sender<Arc<Plan>>) -> ! {
        let copier = TopicCopier {
            source: Client::new(self.source.clone()),
            target: Client::new(self.target.clone()),
            config: &self.config,
            monitor: &self.monitor,
        };
        let mut delay = MIN_SYNC_DELAY;
        loop {
            delay = (delay * 2).min(self.config.sync_interval);
            match copier.sync(publisher).await {
                Ok(true) => delay = MIN_SYNC_DELAY,
                Ok(false) => {}
                Err(error) => self.monitor.report("topics", &error),
            }
            sleep(delay).await;
        }
    }

    async fn copy_groups_and_acls(&self, mut plan: watch::Receiver<Arc<Plan>>) -> ! {
        let source = Client::new(self.source.clone());
        let target = Client::new(self.target.clone());
        // A retried commit could overwrite the newer offsets that a promotion has copied meanwhile.
        let committer = Client::new(ClientConfig {
            api_timeout: Duration::ZERO,
            ..self.target.clone()
        });

        let mut copied = CopiedOffsets::new();
        loop {
            // After the last promotion, the target's offsets and ACLs are its own.
            let topics = BTreeSet::from_iter(plan.borrow_and_update().keys().cloned());
            if topics.is_empty() {
                let _ = plan.changed().await;
                continue;
            }

            let copier = GroupCopier {
                source: &source,
                target: &target,
                committer: &committer,
                topics: &topics,
                groups: &self.config.groups,
                shard: self.config.shard,
                pass: Pass::Periodic,
                copied_back: &BTreeSet::new(),
            };
            match copier.copy(&mut copied).await {
                Ok(failures) => {
                    for (group, error) in failures {
                        self.monitor.report(format!("group {group}"), &error);
                    }
                }
                Err(error) => self.monitor.report("groups", &error),
            }

            if let Err(error) = acls::copy(&source, &target, &self.config).await {
                self.monitor.report("ACLs", &error);
            }
            sleep(self.config.sync_interval).await;
        }
    }
}
