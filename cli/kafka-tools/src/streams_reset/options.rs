//! The options of `kafka-streams-application-reset` and their valid combinations.

use crate::connect::{self, Connection};
use crate::consumer_groups::offsets::ResetTarget;
use clap::Parser;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Make a stopped Kafka Streams application process its input again: move its input offsets and
/// delete its internal topics. This cannot be undone, so try --dry-run first. Output topics stay as
/// they are. Before restarting an instance, delete its local state or call KafkaStreams.cleanUp().
#[derive(Debug, Parser)]
#[command(name = "kafka-streams-application-reset")]
#[command(mut_arg("bootstrap_server", |arg| arg.default_value(connect::DEFAULT_BOOTSTRAP)))]
pub struct StreamsResetArgs {
    #[command(flatten)]
    pub connection: Connection,
    /// The application's application.id. Required.
    #[arg(long, value_name = "id")]
    pub application_id: String,
    /// Deprecated; use --command-config.
    #[arg(long, value_name = "file", conflicts_with = "command_config")]
    pub config_file: Option<PathBuf>,
    /// Topics whose offsets to move, by default to the start of each partition.
    #[arg(long, value_name = "topic,...", value_delimiter = ',')]
    pub input_topics: Vec<String>,
    /// Deprecated. Topics that the application both writes and reads. Their offsets move to the
    /// end.
    #[arg(long, value_name = "topic,...", value_delimiter = ',')]
    pub intermediate_topics: Vec<String>,
    /// Delete only these of the internal topics that --dry-run lists.
    #[arg(long, value_name = "topic,...", value_delimiter = ',')]
    pub internal_topics: Vec<String>,
    /// Show the changes without making them.
    #[arg(long)]
    pub dry_run: bool,
    /// Remove the group's members instead of failing. Use this only for stopped instances whose
    /// sessions have not expired yet.
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub target: ResetTarget,
}

/// Returns the distinct topics of a list, without empty names.
pub fn topic_list(names: &[String]) -> BTreeSet<&str> {
    let names = names.iter().map(String::as_str);
    names.filter(|name| !name.is_empty()).collect()
}
