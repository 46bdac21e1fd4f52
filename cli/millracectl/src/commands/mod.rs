//! One module for each command, and the helpers that several of them use.

pub mod acl;
pub mod broker;
pub mod cluster;
mod configs;
pub mod connector;
pub mod context;
mod damage;
pub mod debug;
mod deleted_topics;
pub mod demo;
pub mod group;
mod group_activity;
mod group_undo;
pub mod mirror;
pub mod quota;
mod replicas;
pub mod restore_point;
pub mod schema;
pub mod sql;
pub mod top;
pub mod topic;
mod topic_traffic;
pub mod transaction;
pub mod user;
pub mod whoami;

use crate::output::{self, Value, fields};
use anyhow::{Result, bail};
use futures_util::future::join_all;
use millrace_client::admin::{ConfigEntry, ConfigResource, ConfigSource};
use millrace_client::health::Health;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};
use millrace_settings::secrets::{MASK, hide_setting};

/// The reasons why parts of a result are missing. A command prints the rest, and then fails.
#[derive(Default)]
pub struct Gaps(Vec<String>);

impl Gaps {
    fn add(&mut self, reason: String) {
        self.0.push(reason);
    }

    /// Returns the value, or records why `part` is missing.
    fn take<T>(&mut self, part: &str, result: Result<T, impl std::fmt::Display>) -> Option<T> {
        result
            .map_err(|error| self.add(format!("{part}: {error:#}")))
            .ok()
    }

    fn finish(self) -> Result<()> {
        if !self.0.is_empty() {
            bail!("the result is incomplete:\n  {}", self.0.join("\n  "));
        }
        Ok(())
    }
}

/// Returns a measurement that only Millrace's brokers make. A command's result is useful without
/// it, so a failure only prints a warning. Against Apache Kafka, this returns `None` silently.
fn if_measured<T>(part: &str, result: Result<T, Error>) -> Option<T> {
    if let Err(error) = &result
        && error.code() != Some(ErrorCode::UnsupportedVersion)
    {
        output::note(format!("warning: cannot get {part}: {error}"));
    }
    result.ok()
}

/// Collects the items that each broker coordinates. A broker that the cluster has fenced is not in
/// the metadata, and its items have moved to another broker unless their partition is offline.
async fn ask_coordinators<T>(
    (kafka, health): (&Client, &Health),
    state_topic: &str,
    gaps: &mut Gaps,
    list: impl AsyncFn(i32) -> Result<Vec<T>, Error>,
) -> Result<Vec<T>> {
    let topics = [state_topic];
    let metadata = kafka
        .refresh(millrace_client::TopicSelection::Named(&topics), false)
        .await?;
    let is_complete = match metadata.topics.get(state_topic) {
        Some(topic) => topic.partitions.iter().all(|partition| {
            partition
                .leader
                .is_some_and(|leader| !health.is_unreachable(leader))
        }),
        // The topic does not exist yet, or the principal may not describe it.
        None => health.problems().is_empty(),
    };
    if !is_complete {
        gaps.add(format!(
            "some partitions of {state_topic} may have no reachable leader"
        ));
    }
    let brokers = metadata
        .brokers
        .keys()
        .filter(|id| !health.is_unreachable(**id));
    let mut items = Vec::new();
    for (id, listed) in join_all(brokers.map(async |&id| (id, list(id).await))).await {
        items.extend(
            gaps.take(&format!("broker {id}"), listed)
                .unwrap_or_default(),
        );
    }
    Ok(items)
}

/// Returns the settings of a topic or a broker, without secrets.
async fn settings_of(
    kafka: &Client,
    resource: &ConfigResource,
    includes_defaults: bool,
) -> Result<Value, Error> {
    let mut entries = kafka.describe_configs(resource).await?;
    entries.retain(|entry| includes_defaults || entry.source != ConfigSource::Default);
    Ok(setting_rows(entries))
}

/// Returns a row for each setting, sorted by name and without secrets.
fn setting_rows(mut entries: Vec<ConfigEntry>) -> Value {
    entries.sort_by(|left, right| left.name.cmp(&right.name));
    let rows = entries.iter().map(|entry| {
        let value = if entry.is_sensitive {
            Some(MASK)
        } else {
            entry.value.as_deref()
        };
        let value = value.map(|value| hide_setting(&entry.name, value));
        let note = entry
            .ignored_reason
            .as_ref()
            .map(|reason| format!("no effect: {reason}"));
        fields! { name: entry.name, source: entry.source.name(), value: value, note: note }
    });
    rows.collect()
}
