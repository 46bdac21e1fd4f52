//! The commands for deleted topics that Millrace still keeps: `topic list --deleted`,
//! `topic undelete` and `topic delete --purge`. See docs/guides/undo.md.

use super::topic;
use crate::completion;
use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use millrace_admin::undo::find_deleted;
use millrace_client::Client;
use millrace_client::admin::{DeletedTopic, DeletedTopics};
use millrace_client::uuid::{self, Uuid};
use millrace_client::wire::ErrorCode;

#[derive(Args)]
pub struct UndeleteOptions {
    /// The name that the topic had when it was deleted.
    #[arg(add = completion::deleted_topics())]
    name: String,
    /// Bring the topic back under this name instead.
    #[arg(long = "as", value_name = "NEW")]
    new_name: Option<String>,
    /// The topic's ID, from `topic list --deleted`. The default is the latest deletion.
    #[arg(long, value_parser = uuid::parse, allow_hyphen_values = true)]
    id: Option<Uuid>,
    /// If a live topic has the name, delete it in the same step. It can be undeleted in turn.
    #[arg(long)]
    replace: bool,
}

/// A live or a deleted topic that is about to be purged.
struct PurgeTarget<'a> {
    name: &'a str,
    id: Uuid,
    is_deleted: bool,
}

impl PurgeTarget<'_> {
    fn describe(&self) -> String {
        let state = if self.is_deleted { "deleted" } else { "live" };
        let id = uuid::to_text(self.id);
        format!("the {state} topic {} (ID {id})", self.name)
    }
}

async fn fetch(kafka: &Client) -> Result<DeletedTopics> {
    let deleted = kafka.list_deleted_topics().await;
    deleted.context("cannot list the deleted topics")
}

pub async fn list(session: &Session) -> Result<()> {
    let deleted = fetch(&session.kafka().await?).await?;
    if deleted.retention.is_zero() {
        output::note("Deleted topics are not kept, as millrace.deleted.topic.retention.ms is 0.");
    }
    session.print(&deleted.topics.iter().map(row).collect())
}

fn row(topic: &DeletedTopic) -> Value {
    fields! {
        name: topic.name,
        id: uuid::to_text(topic.id),
        partitions: topic.partitions,
        size_bytes: topic.size_bytes,
        deleted_by: topic.deleted_by,
        deleted_at: output::time(topic.deleted_at_ms),
        kept_until: topic.kept_until_ms.and_then(output::time),
    }
}

pub async fn undelete(options: UndeleteOptions, session: &Session) -> Result<()> {
    let kafka = session.kafka().await?;
    let deleted = fetch(&kafka).await?;
    let topic = find_deleted(&deleted.topics, &options.name, options.id)
        .with_context(|| explain_absence(&deleted, &options.name))?;
    let name = options.new_name.as_ref().unwrap_or(&options.name);

    // The ID protects a topic that takes the name while the question is open.
    let mut replaced = None;
    if options.replace
        && let Some(live) = topic::find_if_exists(&kafka, name).await?
    {
        session.preview(&Value::from_iter([row(topic)]));
        output::note(format!(
            "Stop the clients of {name} first. A running consumer overwrites its group's position \
             in the deleted topic until `group undo`, and a running idempotent producer can fail."
        ));
        session.confirm(&format!(
            "delete the live topic {name} (ID {}), and put the deleted topic with ID {} in its place",
            uuid::to_text(live.id),
            uuid::to_text(topic.id),
        ))?;
        replaced = Some(live.id);
    }

    match kafka.undelete_topic(topic.id, name, replaced).await {
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => bail!(
            "a live topic has the name {name}; choose another name with --as NEW, or delete the \
             live topic in the same step with --replace"
        ),
        result => result.with_context(|| format!("cannot undelete topic {}", topic.name))?,
    }

    session.done("topic", name, "undeleted")?;
    if let Some(id) = replaced {
        output::note(format!(
            "If the replaced topic had records, it is kept with the ID {}.",
            uuid::to_text(id)
        ));
    }
    note_offline_partitions(&kafka, name).await;
    Ok(())
}

/// Warns of partitions that went offline while the topic was deleted, which no health check shows.
async fn note_offline_partitions(kafka: &Client, name: &str) {
    let Ok(Some(topic)) = topic::find_if_exists(kafka, name).await else {
        return;
    };
    let partitions = topic.partitions.iter();
    let offline = partitions.filter(|partition| partition.leader.is_none());
    if let count @ 1.. = offline.count() {
        output::note(format!(
            "{count} of the topic's partitions have no leader; see `millracectl cluster health`."
        ));
    }
}

/// Says why no deleted topic matches the name and the ID that the user gave.
fn explain_absence(deleted: &DeletedTopics, name: &str) -> String {
    if find_deleted(&deleted.topics, name, None).is_some() {
        format!("no deleted topic {name} has that ID; `topic list --deleted` shows the IDs")
    } else if deleted.retention.is_zero() {
        format!("no deleted topic {name} is kept, because millrace.deleted.topic.retention.ms is 0")
    } else {
        let retention = jiff::SignedDuration::try_from(deleted.retention);
        format!(
            "no deleted topic {name} is kept, or you may not describe it. A deleted topic is gone \
             after {:#}, or earlier if it had no records, was purged, or gave way to live topics \
             on a full disk or at a limit. The brokers log \"no longer kept\" with the reason",
            retention.unwrap_or(jiff::SignedDuration::MAX)
        )
    }
}

pub async fn purge(names: &[String], id: Option<Uuid>, session: &Session) -> Result<()> {
    ensure!(
        id.is_none() || names.len() == 1,
        "--id selects one topic, so give only one name"
    );
    let kafka = session.kafka().await?;
    let deleted = fetch(&kafka).await?;
    let mut targets = Vec::new();
    for name in names {
        targets.extend(select_for_purge(&kafka, &deleted, name, id).await?);
    }

    let descriptions = Vec::from_iter(targets.iter().map(PurgeTarget::describe));
    session.confirm(&format!(
        "purge {} with all records, which cannot be undone,",
        descriptions.join(", ")
    ))?;

    // The brokers refuse a topic that was deleted or undeleted while the question was open.
    let mut results = Vec::new();
    for target in targets {
        let result = kafka.purge_topic(target.id, target.is_deleted).await;
        results.push((target.name, result));
    }
    session.report("topic", "purged", results)
}

/// Returns the live topic with this name, or the deleted ones, but never both.
async fn select_for_purge<'a>(
    kafka: &Client,
    deleted: &DeletedTopics,
    name: &'a str,
    id: Option<Uuid>,
) -> Result<Vec<PurgeTarget<'a>>> {
    let target = |id, is_deleted| PurgeTarget {
        name,
        id,
        is_deleted,
    };
    let namesakes = deleted.topics.iter().filter(|topic| topic.name == name);
    let mut targets = Vec::from_iter(namesakes.map(|topic| target(topic.id, true)));
    if let Some(live) = topic::find_if_exists(kafka, name).await?
        && id.is_none_or(|id| id == live.id)
    {
        topic::check_changeable(&live)?;
        targets.insert(0, target(live.id, false));
    }

    if let Some(id) = id {
        targets.retain(|target| target.id == id);
        ensure!(
            !targets.is_empty(),
            "no live or deleted topic {name} has the ID {}",
            uuid::to_text(id)
        );
    }

    // A client may have created the topic again since the deletion, and --yes would not show that.
    match targets.as_slice() {
        [] => bail!("topic {name} does not exist, and no deleted topic with that name is kept"),
        [first, _, ..] if !first.is_deleted => bail!(
            "several topics have the name {name}; select one with --id:\n  {}",
            Vec::from_iter(targets.iter().map(PurgeTarget::describe)).join("\n  ")
        ),
        _ => Ok(targets),
    }
}

/// Prints the command that brings back each of the topics with these IDs, if the cluster keeps it.
pub async fn note_undo(kafka: &Client, ids: &[Uuid], session: &Session) {
    // Apache Kafka keeps no topics, and the deletion has succeeded in any case.
    let Ok(deleted) = kafka.list_deleted_topics().await else {
        return;
    };

    for topic in &deleted.topics {
        if ids.contains(&topic.id)
            && let Some(kept_until) = topic.kept_until_ms.and_then(output::time)
        {
            let id = format!("--id={}", uuid::to_text(topic.id));
            output::note(format!(
                "If topic {} had records, it is kept until {kept_until} while there is room. \
                 To undo:\n  {}",
                topic.name,
                session.command_line("topic undelete", &topic.name, &id)
            ));
        }
    }
}
