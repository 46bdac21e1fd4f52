//! `millracectl topic`.

use super::configs::{self, affects_retention, warn_about_ignored};
use super::topic_traffic::{self, BusiestClients};
use super::{Gaps, acl, damage, deleted_topics, group, replicas, settings_of};
use crate::output::{self, Value, fields};
use crate::session::Session;
use crate::{completion, input};
use anyhow::{Context as _, Result, bail, ensure};
use clap::{ArgGroup, Args, Subcommand, value_parser};
use millrace_admin::activity::traffic::TopicTraffic;
use millrace_admin::health::{
    drop_unreachable_leaders, is_offline, is_under_replicated, reachable_offsets,
};
use millrace_admin::offsets::{self, Offsets, Position};
use millrace_admin::reassignment::ReplicaChange;
use millrace_admin::topics::{is_internal, traffic};
use millrace_client::admin::{
    AclFilter, AclResourceType, ConfigResource, NewPartitions, NewTopic, OffsetSpec, PatternType,
    TopicRef,
};
use millrace_client::consumer::Isolation;
use millrace_client::uuid::Uuid;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Topic, TopicPartition, TopicSelection, uuid};
use std::collections::BTreeSet;

#[derive(Subcommand)]
pub enum Command {
    /// List the topics with their sizes and rates.
    #[command(alias = "ls")]
    List {
        /// Include internal topics, whose names start with an underscore.
        #[arg(short, long)]
        all: bool,
        /// List the deleted topics that can still be undeleted instead (Millrace only).
        #[arg(long)]
        deleted: bool,
    },
    /// Create topics.
    Create(CreateOptions),
    /// Show a topic's partitions, offsets, rates, busiest clients and settings.
    Describe {
        /// The topic.
        #[arg(add = completion::topics())]
        name: String,
        /// Include the settings that have their default value.
        #[arg(short, long)]
        all: bool,
    },
    /// Show a topic's traffic, the groups that consume it, and its ACLs.
    Usage {
        /// The topic.
        #[arg(add = completion::topics())]
        name: String,
    },
    /// Show a topic's settings with their descriptions, units and built-in defaults.
    Settings {
        /// The topic.
        #[arg(add = completion::topics())]
        name: String,
        #[command(flatten)]
        search: configs::Search,
    },
    /// Change a topic's settings or replication factor, or add partitions.
    Alter(AlterOptions),
    /// Move a partition to other brokers, and show the progress. This pins the topic.
    Move(replicas::MoveOptions),
    /// Show or cancel the moves of a topic's partitions.
    Moves {
        /// The topic.
        #[arg(add = completion::topics())]
        name: String,
        /// Return the moving partitions to their old replicas.
        #[arg(long)]
        cancel: bool,
    },
    /// Delete a topic's oldest records. This cannot be undone.
    Trim(TrimOptions),
    /// Give up damaged records that no replica can read, so that consumers get past them.
    ///
    /// In a compacted topic, a key whose newest record or tombstone is among them may return to an
    /// older value.
    DiscardDamaged(damage::DiscardOptions),
    /// Delete topics with all their records.
    ///
    /// Millrace keeps a deleted topic for `topic undelete`, by default for 24 hours.
    Delete(DeleteOptions),
    /// Bring back a deleted topic with its records, settings and groups' offsets (Millrace only).
    Undelete(deleted_topics::UndeleteOptions),
}

#[derive(Args)]
pub struct DeleteOptions {
    /// The exact names of the topics.
    #[arg(required = true, add = completion::topics())]
    names: Vec<String>,
    /// Remove a live topic, or the deleted topics with the name, at once and for good (Millrace
    /// only).
    #[arg(long)]
    purge: bool,
    /// With --purge: only the topic with this ID. It is required if a live and a deleted topic
    /// have the name.
    #[arg(long, value_parser = uuid::parse, allow_hyphen_values = true, requires = "purge")]
    id: Option<Uuid>,
}

#[derive(Args)]
pub struct CreateOptions {
    /// The names of the topics.
    #[arg(required = true)]
    names: Vec<String>,
    /// The number of partitions. The default is the cluster's.
    #[arg(short, long, value_name = "N", value_parser = value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// The number of replicas. The default is the cluster's.
    #[arg(short, long, value_name = "N")]
    #[arg(value_parser = value_parser!(i16).range(1..), alias = "replication-factor")]
    replicas: Option<i16>,
    /// A setting. Times and sizes can have a unit, as in 7d or 1GiB. This option can be repeated.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = configs::parse_setting)]
    config: Vec<(String, String)>,
    /// Leave a topic that already exists as it is.
    #[arg(long)]
    if_not_exists: bool,
}

#[derive(Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub struct AlterOptions {
    /// The topic.
    #[arg(add = completion::topics())]
    name: String,
    /// The new total of partitions, which can only grow. Keys then map to other partitions.
    #[arg(short, long, value_name = "N", group = "change")]
    partitions: Option<i32>,
    /// A setting. Times and sizes can have a unit, as in 7d or 1GiB. This option can be repeated.
    #[arg(short, long, value_name = "NAME=VALUE")]
    #[arg(value_parser = configs::parse_setting, group = "change")]
    config: Vec<(String, String)>,
    /// Return a setting to its default. This option can be repeated.
    #[arg(long, value_name = "NAME", group = "change")]
    unset: Vec<String>,
    /// The new replication factor. New replicas go to other racks where possible.
    #[arg(short, long, value_name = "N", group = "change")]
    #[arg(alias = "replication-factor", conflicts_with_all = ["partitions", "config", "unset"])]
    replicas: Option<u16>,
    /// With --replicas: return once the change has started.
    #[arg(long, requires = "replicas")]
    no_wait: bool,
}

#[derive(Args)]
pub struct TrimOptions {
    /// The topic.
    #[arg(add = completion::topics())]
    name: String,
    /// The first record to keep: an offset, -N, an age such as 7d, a time, or `end` for none.
    #[arg(long, value_name = "POSITION")]
    #[arg(value_parser = input::parse_position, allow_hyphen_values = true)]
    before: Position,
    /// Only these partitions, separated by commas.
    #[arg(short, long, value_name = "N", value_delimiter = ',')]
    partitions: Vec<i32>,
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    match command {
        Command::List { deleted: true, .. } => deleted_topics::list(session).await,
        Command::List { all, .. } => list(all, session).await,
        Command::Create(options) => create(options, session).await,
        Command::Describe { name, all } => describe(&name, all, session).await,
        Command::Alter(options) => alter(options, session).await,
        Command::Usage { name } => usage(&name, session).await,
        Command::Settings { name, search } => {
            let kafka = session.kafka().await?;
            find(&kafka, &name).await?;
            configs::show(&kafka, &ConfigResource::topic(name), search, session).await
        }
        Command::Move(options) => replicas::move_partition(options, session).await,
        Command::Moves { name, cancel } => replicas::moves(&name, cancel, session).await,
        Command::Trim(options) => trim(options, session).await,
        Command::DiscardDamaged(options) => damage::discard(options, session).await,
        Command::Delete(options) => delete(options, session).await,
        Command::Undelete(options) => deleted_topics::undelete(options, session).await,
    }
}

/// Fetches a topic's metadata. Never creates the topic.
pub async fn find(kafka: &Client, name: &str) -> Result<Topic> {
    let topic = find_if_exists(kafka, name).await?;
    topic.with_context(|| format!("topic {name} does not exist"))
}

pub async fn find_if_exists(kafka: &Client, name: &str) -> Result<Option<Topic>> {
    let topic = kafka
        .topics(TopicSelection::Named(&[name]))
        .await?
        .pop()
        .filter(|topic| topic.error != ErrorCode::UnknownTopicOrPartition);
    if let Some(topic) = &topic {
        topic.check().with_context(|| format!("topic {name}"))?;
    }
    Ok(topic)
}

/// Returns the partitions with the given IDs, or all partitions if the list is empty.
pub fn select(topic: &Topic, ids: &[i32]) -> Result<Vec<TopicPartition>> {
    let all = BTreeSet::from_iter(topic.partitions.iter().map(|partition| partition.id));
    if let Some(id) = ids.iter().find(|id| !all.contains(id)) {
        bail!(
            "topic {} has no partition {id}; it has {}, counted from 0",
            topic.name,
            all.len()
        );
    }
    let selected = all
        .into_iter()
        .filter(|id| ids.is_empty() || ids.contains(id));
    Ok(selected
        .map(|id| TopicPartition::new(&*topic.name, id))
        .collect())
}

/// Fails if `position` is an offset that was lowered to the end of a partition to get `resolved`.
pub fn reject_offset_past_end(position: Position, resolved: &Offsets) -> Result<()> {
    if let Position::Offset(offset) = position
        && let Some((tp, end)) = resolved.iter().find(|(_, end)| **end < offset)
    {
        // In place of a time, `end` would skip or delete all records.
        let advice = input::advise_on_time(offset)
            .unwrap_or_else(|| "select other --partitions, or the position `end`".to_owned());
        bail!("{tp} ends at offset {end}; {advice}");
    }
    Ok(())
}

/// Like [`find`], but refuses a topic that holds the state of groups, transactions or schemas.
pub async fn find_for_change(kafka: &Client, name: &str) -> Result<Topic> {
    let topic = find(kafka, name).await?;
    check_changeable(&topic)?;
    Ok(topic)
}

pub fn check_changeable(topic: &Topic) -> Result<()> {
    let name = &topic.name;
    ensure!(
        !topic.is_internal && name != "_schemas",
        "topic {name} holds the cluster's own state; only Kafka's scripts change it"
    );
    Ok(())
}

async fn list(includes_internal: bool, session: &Session) -> Result<()> {
    let (kafka, health) = session.kafka_with_health().await?;
    let mut topics = kafka.list_topics().await?;
    topics.retain(|topic| includes_internal || !is_internal(topic));
    let measured = topic_traffic::measure(&kafka, &health, &Vec::from_iter(&topics)).await;

    let rows = topics.iter_mut().map(|topic| {
        drop_unreachable_leaders(&health, topic);
        let partitions = || topic.partitions.iter();
        let mut row = fields! {
            name: topic.name,
            partitions: partitions().count(),
            replicas: partitions().map(|partition| partition.replicas.len()).min(),
            under_replicated: partitions().filter(is_under_replicated).count(),
            offline: partitions().filter(is_offline).count(),
        };
        let total = measured.get(&topic.name).and_then(TopicTraffic::total);
        topic_traffic::add_fields(&mut row, total);
        row
    });
    session.print(&rows.collect())
}

async fn create(options: CreateOptions, session: &Session) -> Result<()> {
    let configs = Vec::from_iter(
        options
            .config
            .iter()
            .map(|(name, value)| (name.clone(), Some(value.clone()))),
    );
    let topics = Vec::from_iter(options.names.iter().map(|name| NewTopic {
        name: name.clone(),
        partitions: options.partitions,
        replication_factor: options.replicas,
        configs: configs.clone(),
        ..NewTopic::default()
    }));
    let kafka = session.kafka().await?;
    let results = kafka.create_topics(&topics, false).await?;

    // The new topics have the same settings, so one of them stands for all.
    if let Some(created) = results.iter().position(Result::is_ok) {
        warn_about_ignored(
            &kafka,
            &ConfigResource::topic(&options.names[created]),
            &options.config,
        )
        .await;
    }

    let results = options.names.iter().zip(results).filter(|(name, result)| {
        let code = result.as_ref().err().and_then(|error| error.code());
        let is_skipped = options.if_not_exists && code == Some(ErrorCode::TopicAlreadyExists);
        if is_skipped {
            output::note(format!("topic {name} already exists"));
        }
        !is_skipped
    });
    session.report("topic", "created", results)
}

async fn describe(name: &str, includes_defaults: bool, session: &Session) -> Result<()> {
    let (kafka, health) = session.kafka_with_health().await?;
    let mut topic = find(&kafka, name).await?;
    let mut gaps = Gaps::default();
    drop_unreachable_leaders(&health, &mut topic);
    kafka.refresh(TopicSelection::Named(&[name]), false).await?;
    let all = select(&topic, &[])?;
    let offsets = |spec| reachable_offsets(&kafka, &health, &all, spec, None);
    let (starts, ends) = tokio::join!(offsets(OffsetSpec::Earliest), offsets(OffsetSpec::Latest));
    if starts.len().min(ends.len()) < all.len() {
        gaps.add("the offsets of some partitions are unknown".to_owned());
    }

    let measured = topic_traffic::measure(&kafka, &health, &[&topic]).await;
    let measured = measured.get(name);
    let hot = measured.and_then(TopicTraffic::hot_partition);
    let clients = BusiestClients::fetch(&kafka, &health, name).await;

    let partitions = topic.partitions.iter().zip(&all).map(|(partition, tp)| {
        let mut row = fields! {
            partition: partition.id,
            leader: partition.leader,
            replicas: partition.replicas,
            in_sync: partition.in_sync,
            start_offset: starts.get(tp),
            end_offset: ends.get(tp),
        };
        let traffic = measured.and_then(|measured| *measured.partitions.get(&partition.id)?);
        topic_traffic::add_fields(&mut row, traffic);
        row
    });
    let settings = settings_of(&kafka, &ConfigResource::topic(name), includes_defaults).await;
    let mut result = fields! {
        name: name,
        id: uuid::to_text(topic.id),
        hot_partition: hot.map(|hot| hot.partition),
        partitions: Value::from_iter(partitions),
        producers: clients.as_ref().map(BusiestClients::producers),
        consumers: clients.as_ref().map(BusiestClients::consumers),
        config: gaps.take("the settings, which need DescribeConfigs", settings),
    };
    topic_traffic::add_fields(&mut result, measured.and_then(TopicTraffic::total));
    session.print(&result)?;

    if let Some(hot) = hot {
        topic_traffic::warn_about_hot_partition(name, hot);
    }
    if let Some(clients) = &clients {
        clients.note_omissions(name);
    }
    gaps.finish()
}

async fn usage(name: &str, session: &Session) -> Result<()> {
    let (kafka, health) = session.kafka_with_health().await?;
    let topic = find(&kafka, name).await?;
    let mut gaps = Gaps::default();

    let windows = traffic(&kafka, &health, &topic, None).await?;
    if windows.iter().any(|window| window.records.is_none()) {
        gaps.add("the traffic: some partitions do not respond".to_owned());
    }
    let groups = group::list(&kafka, &health, Some(name), &mut gaps).await;

    let filter = AclFilter {
        resource_type: AclResourceType::Topic,
        name: Some(name.to_owned()),
        pattern_type: PatternType::Match,
        ..AclFilter::ANY
    };
    let acls = match kafka.describe_acls(&filter).await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {
            output::note("ACLs are not enabled, so every client may use this topic.");
            None
        }
        result => gaps.take("the ACLs, which need Describe on the cluster", result),
    };

    session.print(&fields! {
        name: name,
        traffic: windows,
        groups: gaps.take("the groups", groups),
        acls: acls.as_deref().map(acl::rows),
    })?;
    gaps.finish()
}

async fn alter(options: AlterOptions, session: &Session) -> Result<()> {
    if let Some(factor) = options.replicas {
        let change = ReplicaChange::ReplicationFactor(factor);
        return replicas::reassign(&options.name, &change, options.no_wait, session).await;
    }

    let kafka = session.kafka().await?;
    let name = &options.name;
    find_for_change(&kafka, name).await?;

    let changes = configs::to_changes(&options.config, &options.unset);
    let apply = async |validate_only| -> Result<()> {
        if !changes.is_empty() {
            kafka
                .alter_configs(&ConfigResource::topic(name), &changes, validate_only)
                .await?;
        }
        if let Some(total) = options.partitions {
            let request = [NewPartitions {
                topic: name.clone(),
                total,
                assignment: None,
            }];
            for result in kafka.create_partitions(&request, validate_only).await? {
                result.context("cannot add partitions")?;
            }
        }
        Ok(())
    };

    // Both changes are validated first, so that a mistake in one prevents the other.
    apply(true).await?;
    if changes
        .iter()
        .any(|change| affects_retention(change.name()))
    {
        session.confirm(&format!(
            "change the retention of topic {name}, which can delete records,"
        ))?;
    }
    if let Some(total) = options.partitions {
        session.confirm(&format!("grow topic {name} to {total} partitions for good"))?;
    }

    apply(false).await?;
    warn_about_ignored(&kafka, &ConfigResource::topic(name), &options.config).await;
    session.done("topic", name, "altered")
}

async fn trim(options: TrimOptions, session: &Session) -> Result<()> {
    let kafka = session.kafka().await?;
    let name = &options.name;
    let topic = find_for_change(&kafka, name).await?;
    let partitions = select(&topic, &options.partitions)?;
    let resolve =
        |position| offsets::resolve(&kafka, &partitions, position, Isolation::ReadUncommitted);
    let (starts, targets) = tokio::try_join!(resolve(Position::Start), resolve(options.before))?;
    reject_offset_past_end(options.before, &targets)?;
    session.preview(&Value::from_iter(targets.iter().map(|(tp, target)| {
        fields! { partition: tp.partition, start_offset: starts.get(tp), new_start_offset: target }
    })));
    session.confirm(&format!("delete these records of topic {name}"))?;
    ensure!(
        find(&kafka, name).await?.id == topic.id,
        "topic {name} was recreated meanwhile"
    );
    let results = kafka.delete_records(&Vec::from_iter(targets)).await?;
    session.report("partition", "trimmed", results)
}

async fn delete(options: DeleteOptions, session: &Session) -> Result<()> {
    let mut names = options.names;
    names.sort();
    names.dedup();
    if options.purge {
        return deleted_topics::purge(&names, options.id, session).await;
    }

    let kafka = session.kafka().await?;
    let mut ids = Vec::new();
    let mut topics = Vec::new();
    for name in &names {
        // The ID protects a topic that is created under the same name while the question is open.
        let id = find_for_change(&kafka, name).await?.id;
        ids.push(id);
        topics.push(if id.is_nil() {
            TopicRef::Name(name.clone())
        } else {
            TopicRef::Id(id)
        });
    }
    session.confirm(&format!(
        "delete topic {} with all records",
        names.join(", ")
    ))?;

    // Some topics may be deleted even if the report is an error.
    let results = kafka.delete_topics(&topics).await?;
    let reported = session.report("topic", "deleted", names.iter().zip(results));
    deleted_topics::note_undo(&kafka, &ids, session).await;
    reported
}
