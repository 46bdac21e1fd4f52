//! `millrace metadata`: backs up the cluster metadata (topics, configs, ACLs, users) to a file,
//! restores a cluster from such a file, or lets a broker that lost its metadata rejoin.
//!
//! [`millrace_metadata::backup`] defines the file format, [`mod@take`] reads the metadata from a
//! log directory, and [`mod@restore`] writes it back. A backup contains no records.

mod restore;
mod take;

use crate::recover::OfflineLogDirs;
use millrace_config::BrokerConfig;
use millrace_metadata::RewindMode;
use millrace_metadata::backup::{Backup, write_atomically};
use millrace_process::clock;
use std::io::Write as _;
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct MetadataOptions {
    #[command(subcommand)]
    command: MetadataCommand,
}

#[derive(clap::Subcommand)]
enum MetadataCommand {
    /// Back up a broker's metadata to a file. The broker may be running
    Backup {
        #[command(flatten)]
        broker: BrokerArgs,
        /// The file to write, replacing any existing one. Use `-` for standard output
        file: PathBuf,
    },
    /// Restore a cluster that has lost all its metadata from a backup. Run it on one stopped broker
    /// with formatted directories
    Restore {
        #[command(flatten)]
        broker: BrokerArgs,
        /// A file written by `millrace metadata backup`
        file: PathBuf,
        /// Recreate all partitions empty, for when their log directories were lost too
        #[arg(long)]
        without_records: bool,
    },
    /// Let a stopped broker fetch the metadata from the other brokers as a new member, and keep its
    /// partitions: after its first log directory was reformatted, or after the cluster refused it
    Join {
        #[command(flatten)]
        broker: BrokerArgs,
    },
}

#[derive(clap::Args)]
pub struct BrokerArgs {
    /// The broker's config file, in Kafka's server.properties format
    pub settings: PathBuf,
    /// Override a setting from the file, as name=value. Can be repeated
    #[arg(long = "override", value_name = "NAME=VALUE")]
    pub overrides: Vec<String>,
}

pub fn run(
    options: &MetadataOptions,
    load: impl Fn(&Path, &[String]) -> Result<BrokerConfig, String>,
) -> Result<(), String> {
    let load = |broker: &BrokerArgs| load(&broker.settings, &broker.overrides);
    match &options.command {
        MetadataCommand::Backup { broker, file } => {
            let config = load(broker)?;
            let directory = config
                .log_dirs
                .first()
                .ok_or("log.dirs is empty; it must list at least one directory")?;
            let backup = take::take(directory, clock::now_ms().unsigned_abs() / 1_000)?;

            // Verify that the backup can be read back.
            let bytes = backup.encode()?;
            let image = Backup::decode(&bytes)?.state_machine()?.image();
            let summary = format!(
                "Backed up the metadata of cluster {} as of entry {} to {}: {} topics, {} brokers.",
                backup.header.cluster_id,
                backup.header.index,
                file.display(),
                image.topics.len(),
                image.brokers.len()
            );

            if file == Path::new("-") {
                let mut out = std::io::stdout().lock();
                let written = out.write_all(&bytes).and_then(|()| out.flush());
                written.map_err(|error| format!("standard output: {error}"))?;
                eprintln!("{summary}");
            } else {
                write_atomically(file, &bytes)?;
                println!("{summary}");
            }
            Ok(())
        }
        MetadataCommand::Restore {
            broker,
            file,
            without_records,
        } => {
            let backup = Backup::read(file)?;
            let partitions = match without_records {
                true => RewindMode::RecreateEmpty,
                false => RewindMode::KeepRecords,
            };
            let log_dirs = OfflineLogDirs::open_or_init(&load(broker)?)?;
            println!("{}", restore::restore(&log_dirs, &backup, partitions)?);
            println!(
                "Run `millrace metadata join` on every other broker, and start all brokers. Then run \
                 `millrace strays list` on each, to find the replicas that are newer than the backup."
            );
            Ok(())
        }
        MetadataCommand::Join { broker } => {
            let log_dirs = OfflineLogDirs::open_or_init(&load(broker)?)?;
            println!("{}", restore::join(&log_dirs)?);
            Ok(())
        }
    }
}
