//! `kafka-storage`: formats a broker's log directories, which gives them a cluster and node
//! identity before first use.
//!
//! `quorum.rs` derives the initial controllers from the options and the config.

mod quorum;
mod scram;
#[cfg(test)]
mod tests;

use crate::failure::Failure;
use crate::features::{parse_level, versions};
use crate::{Output, args};
use clap::{Args, Parser};
use millrace_client::properties::Properties;
use millrace_client::uuid;
use millrace_client::wire::features::{self, Feature, METADATA_VERSION};
use millrace_client::wire::meta_properties::{self, Error as MetaError, MetaProperties};
use quorum::InitialQuorum;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Prepare and inspect a node's log directories.
#[derive(Debug, Parser)]
#[command(name = "kafka-storage", infer_long_args = true)]
enum StorageCommand {
    /// Show which directories are formatted, and their metadata.
    Info {
        /// The node's server.properties. Required.
        #[arg(long, short = 'c', value_name = "file")]
        config: PathBuf,
    },
    /// Write meta.properties to each directory.
    Format(FormatArgs),
    /// Generate an ID for a cluster or a directory.
    RandomUuid,
}

#[derive(Debug, Args)]
pub struct FormatArgs {
    /// The node's server.properties. Required.
    #[arg(long, short = 'c', value_name = "file")]
    config: PathBuf,
    /// The cluster this node belongs to, from random-uuid. Required.
    #[arg(long, short = 't', value_name = "uuid")]
    cluster_id: String,
    /// Leave formatted directories as they are and format only the rest.
    #[arg(long, short = 'g')]
    ignore_formatted: bool,
    /// Start a new metadata quorum with this node as its only voter. Not valid with
    /// controller.quorum.voters.
    #[arg(long, short = 's', group = "quorum")]
    standalone: bool,
    /// Format this node to join an existing quorum, found through
    /// controller.quorum.bootstrap.servers.
    #[arg(long, short = 'N', group = "quorum")]
    no_initial_controllers: bool,
    /// Start a new metadata quorum with these voters. Give every node the same list. Not valid with
    /// controller.quorum.voters.
    #[arg(long, short = 'I', value_name = "id@host:port:directory-id,...")]
    #[arg(group = "quorum")]
    initial_controllers: Option<String>,
    /// A user with which a new cluster starts, for SCRAM-SHA-256 or SCRAM-SHA-512. The list can
    /// also have iterations, a base64 salt, and a base64 saltedpassword in place of the password.
    /// Give every node the same users. Can be repeated.
    #[arg(long, short = 'S', value_name = "mechanism=[name=...,password=...]")]
    add_scram: Vec<String>,
    /// Ignored: Millrace does not store a release in its directories.
    #[arg(long = "release-version", value_name = "release", short = 'r')]
    _release_version: Option<String>,
    /// The level at which a new cluster starts, for millrace.version, group.version, share.version,
    /// streams.version or transaction.version. The default is the highest. Give every node the same
    /// levels. Can be repeated.
    #[arg(long, short = 'f', value_name = "name=level")]
    feature: Vec<String>,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    execute(args::parse(args)?, out)
}

fn execute(command: StorageCommand, out: &mut Output) -> Result<(), Failure> {
    match command {
        StorageCommand::Info { config } => info(&config, out),
        StorageCommand::Format(args) => format(&args, out),
        StorageCommand::RandomUuid => Ok(writeln!(out, "{}", uuid::to_text(uuid::random()))?),
    }
}

fn load_config(path: &Path) -> Result<(Properties, NodeDirectories), Failure> {
    let properties = Properties::read(path)?;
    let directories = log_dirs(&properties)?;
    Ok((properties, directories))
}

/// Returns the directory that holds the node's metadata, according to its config.
pub fn metadata_directory(properties: &Properties) -> Result<PathBuf, Failure> {
    Ok(log_dirs(properties)?.metadata_dir)
}

struct NodeDirectories {
    /// Sorted by path, without duplicates, and never empty.
    all: Vec<PathBuf>,
    /// The first of `log.dirs`, regardless of where Kafka would keep the metadata.
    metadata_dir: PathBuf,
}

/// Resolves the directories as Kafka does: `log.dirs`, else `log.dir`, else `/tmp/kafka-logs`, plus
/// `metadata.log.dir`.
fn log_dirs(properties: &Properties) -> Result<NodeDirectories, Failure> {
    let dirs = properties
        .get("log.dirs")
        .or(properties.get("log.dir"))
        .unwrap_or("/tmp/kafka-logs");
    let metadata = properties.get("metadata.log.dir");
    let mut found: Vec<PathBuf> = Vec::new();
    for dir in dirs
        .split(',')
        .chain(metadata)
        .map(str::trim)
        .filter(|dir| !dir.is_empty())
    {
        let dir = PathBuf::from(dir);
        if !found.contains(&dir) {
            found.push(dir);
        }
    }
    let metadata_dir = found
        .first()
        .cloned()
        .ok_or_else(|| Failure::on_stderr("log.dirs is empty: list at least one directory"))?;
    found.sort();
    Ok(NodeDirectories {
        all: found,
        metadata_dir,
    })
}

fn info(config: &Path, out: &mut Output) -> Result<(), Failure> {
    let (_, directories) = load_config(config)?;
    let mut formatted = Vec::new();
    let mut problems = Vec::new();
    let mut metadata: BTreeMap<String, String> = BTreeMap::new();

    for directory in &directories.all {
        let path = directory.display();
        match MetaProperties::read(directory) {
            _ if !directory.exists() => problems.push(format!("{path} does not exist")),
            _ if !directory.is_dir() => problems.push(format!("{path} is not a directory")),
            Ok(None) => problems.push(format!("{path} is not formatted.")),
            Err(error) => problems.push(read_error(error)),
            Ok(Some(found)) => {
                formatted.push(path.to_string());
                if metadata.is_empty() {
                    metadata = found.entries();
                } else if metadata.get("cluster.id") != Some(&found.cluster_id) {
                    problems.push(format!("{path}/meta.properties belongs to another cluster: it has {:?}, while the first formatted directory has {metadata:?}", found.entries()));
                }
            }
        }
    }

    print_section(
        out,
        ["Found log directory:", "Found log directories:"],
        &formatted,
    )?;
    if !metadata.is_empty() {
        let pairs: Vec<String> = metadata
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        writeln!(out, "Found metadata: {{{}}}\n", pairs.join(", "))?;
    }
    print_section(out, ["Found problem:", "Found problems:"], &problems)?;

    if problems.is_empty() {
        return Ok(());
    }
    Err(Failure::silent(1))
}

/// Prints a heading and its lines, or nothing if there are no lines.
fn print_section(
    out: &mut Output,
    [singular, plural]: [&str; 2],
    lines: &[String],
) -> Result<(), Failure> {
    if lines.is_empty() {
        return Ok(());
    }
    writeln!(out, "{}", if lines.len() == 1 { singular } else { plural })?;
    for line in lines {
        writeln!(out, "  {line}")?;
    }
    Ok(writeln!(out)?)
}

fn format(args: &FormatArgs, out: &mut Output) -> Result<(), Failure> {
    let (properties, directories) = load_config(&args.config)?;
    let cluster_id = args.cluster_id.as_str();
    uuid::parse(cluster_id).map_err(|error| {
        Failure::on_stderr(format!(
            "invalid value '{cluster_id}' for --cluster-id (generate one with kafka-storage \
             random-uuid): {error}"
        ))
    })?;
    let node_id = node_id(&properties)?;
    let quorum = InitialQuorum::from_args(args, &properties, node_id)?;
    let initial_features = initial_features(args, out)?;
    let initial_users = scram::initial_users(args)?;

    // Check every directory before writing to any of them.
    let mut to_format = Vec::new();
    for directory in &directories.all {
        let path = directory.display();
        let found = MetaProperties::read(directory);
        match found.map_err(|error| Failure::on_stderr(read_error(error)))? {
            None => to_format.push(directory),
            Some(found) if found.cluster_id != cluster_id => {
                return Err(Failure::on_stderr(format!(
                    "--cluster-id is {cluster_id}, but {path}/meta.properties belongs to cluster \
                     {}",
                    found.cluster_id
                )));
            }
            Some(found) if found.node_id != node_id => {
                return Err(Failure::on_stderr(format!(
                    "{path}/meta.properties belongs to node {}, but the configuration has \
                     node.id={node_id}",
                    found.node_id
                )));
            }
            Some(_) if args.ignore_formatted => {}
            Some(_) => {
                return Err(Failure::on_stderr(format!(
                    "{path} is already formatted; pass --ignore-formatted to skip it"
                )));
            }
        }
    }
    if to_format.is_empty() {
        writeln!(out, "All of the log directories are already formatted.")?;
    }

    for directory in to_format {
        let is_metadata_dir = *directory == directories.metadata_dir;
        let kind = if is_metadata_dir {
            quorum.directory_label
        } else {
            "data directory"
        };
        writeln!(out, "Formatting {kind} {}.", directory.display())?;
        // `meta.properties` marks the directory as formatted, so it is written last.
        if is_metadata_dir {
            scram::write(directory, &initial_users)?;
        }

        let known_id = quorum.directory_id.filter(|_| is_metadata_dir);
        let meta = MetaProperties {
            cluster_id: cluster_id.to_owned(),
            node_id,
            directory_id: uuid::to_text(known_id.unwrap_or_else(uuid::random)),
            // Written to every directory, although only the first of log.dirs holds metadata,
            // because the list may be reordered later.
            metadata_replica: meta_properties::random_replica_id(),
            initial_controllers: quorum.initial_controllers.clone(),
            initial_features: initial_features.clone(),
        };
        meta.write(directory)
            .map_err(|error| Failure::on_stderr(format!("cannot format {error}")))?;
    }
    Ok(())
}

/// Returns the levels given with `--feature`. Kafka's features that have no effect in Millrace are
/// skipped with a notice, so that scripts written for Kafka keep working.
fn initial_features(args: &FormatArgs, out: &mut Output) -> Result<BTreeMap<String, i16>, Failure> {
    let mut levels = BTreeMap::new();
    for text in &args.feature {
        let invalid = |reason: String| {
            Failure::on_stderr(format!("invalid value '{text}' for --feature: {reason}"))
        };
        let (name, level) = parse_level(text)?;
        let known = features::find(&name).filter(|feature| *feature != METADATA_VERSION);
        let Some(Feature { min, max, .. }) = known else {
            versions::dependency(&name, level).map_err(invalid)?;
            writeln!(out, "Ignoring {name}, which has no effect in Millrace.")?;
            continue;
        };
        if !(min..=max).contains(&level) {
            return Err(invalid(format!(
                "this release supports levels {min} to {max}"
            )));
        }
        if levels.insert(name, level).is_some() {
            return Err(invalid("a feature can be given only once".to_owned()));
        }
    }
    Ok(levels)
}

fn read_error(error: MetaError) -> String {
    match error {
        MetaError::Io { path, error } => format!("cannot read {path}: {error}"),
        MetaError::Malformed { path, reason } => format!("cannot parse {path}: {reason}"),
    }
}

/// Reads `node.id`, or else its ZooKeeper-era name `broker.id`.
fn node_id(properties: &Properties) -> Result<i32, Failure> {
    let node = properties.number::<i32>("node.id")?;
    let id = match node {
        Some(id) => Some(id),
        None => properties.number::<i32>("broker.id")?,
    };
    match id {
        Some(id) if id >= 0 => Ok(id),
        Some(id) => Err(Failure::on_stderr(format!(
            "invalid node.id={id}: it cannot be negative"
        ))),
        None => Err(Failure::on_stderr(
            "node.id is not set; add it to the configuration, as in node.id=1",
        )),
    }
}
