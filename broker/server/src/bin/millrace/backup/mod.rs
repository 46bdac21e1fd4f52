//! `millrace metadata`: a copy of what all brokers agree on, topics, settings, quotas, in one file; a cluster that begins from such a file; a
//! broker that has lost its own.
//!
//! `file.rs` is the file, `take.rs` reads it out of a directory, `restore.rs` makes a directory of it. Records are not in it.

mod file;
mod restore;
mod take;

use crate::recover::Opened;
use file::{Backup, write_whole};
use millrace_config::BrokerConfig;
use restore::Partitions;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Writes the metadata of a broker, which may run, to a file
    Backup {
        #[command(flatten)]
        broker: Broker,
        /// Where to; what is there is replaced. `-` is standard output
        file: PathBuf,
    },
    /// Begins the metadata of a cluster that has none left from a backup: on one broker, which does not run and whose directories are formatted
    Restore {
        #[command(flatten)]
        broker: Broker,
        /// What `millrace metadata backup` wrote
        file: PathBuf,
        /// Begin all partitions anew, empty: the directories of their records are lost, too
        #[arg(long)]
        without_records: bool,
    },
    /// Lets a broker that does not run, whose first directory was lost and is formatted anew, get the metadata from the others and keep the partitions
    /// of its other directories
    Join {
        #[command(flatten)]
        broker: Broker,
    },
}

#[derive(clap::Args)]
struct Broker {
    /// The settings of this broker, in Kafka's server.properties format
    settings: PathBuf,
    /// A setting that goes before the file's, as name=value; may be given more than once
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
}

pub fn run(
    options: &Options,
    load: impl Fn(&Path, &[String]) -> Result<BrokerConfig, String>,
) -> Result<(), String> {
    let load = |broker: &Broker| load(&broker.settings, &broker.overrides);
    match &options.command {
        Command::Backup { broker, file } => {
            let config = load(broker)?;
            let directory = config
                .log_dirs
                .first()
                .ok_or("log.dirs names no directory")?;
            let now = SystemTime::now().duration_since(UNIX_EPOCH);
            let backup = take::take(directory, now.map_err(|error| error.to_string())?.as_secs())?;
            // What cannot be read back is no backup.
            let bytes = backup.encode()?;
            let image = Backup::decode(&bytes)?.machine()?.image();
            let told = format!(
                "The metadata of cluster {} as of entry {} is in {}: {} topics, {} brokers.",
                backup.about.cluster_id,
                backup.about.index,
                file.display(),
                image.topics.len(),
                image.brokers.len()
            );
            if file == Path::new("-") {
                let mut out = std::io::stdout().lock();
                let written = out.write_all(&bytes).and_then(|()| out.flush());
                written.map_err(|error| format!("standard output: {error}"))?;
                eprintln!("{told}");
            } else {
                write_whole(file, &bytes)?;
                println!("{told}");
            }
            Ok(())
        }
        Command::Restore {
            broker,
            file,
            without_records,
        } => {
            let backup = Backup::read(file)?;
            let partitions = match without_records {
                true => Partitions::Empty,
                false => Partitions::Found,
            };
            let opened = Opened::open_or_make(&load(broker)?)?;
            println!("{}", restore::restore(&opened, &backup, partitions)?);
            println!("Start this broker; the others, formatted and without metadata, join it.");
            Ok(())
        }
        Command::Join { broker } => {
            let opened = Opened::open_or_make(&load(broker)?)?;
            println!("{}", restore::join(&opened)?);
            Ok(())
        }
    }
}
