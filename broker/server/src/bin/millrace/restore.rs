//! `millrace restore`: restores a topic or a whole cluster from tiered storage. A running broker
//! does the work; see `admin/restore.rs`.

use crate::backup::BrokerArgs;
use crate::{control, serve};
use millrace_config::BrokerConfig;
use millrace_remote::restore::{RestoreReport, RestoreRequest};
use millrace_server::admin::restore::{ENDPOINT, RestoreCommand, RestoreProgress};
use serde::de::DeserializeOwned;
use std::num::NonZeroUsize;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub struct RestoreOptions {
    #[command(flatten)]
    broker: BrokerArgs,
    /// The ID of the cluster to restore from, or its directory in the bucket. With --topic, the
    /// default is this cluster
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster: Option<String>,
    /// That cluster's millrace.remote.storage.url, if it differs from this cluster's
    #[arg(long)]
    url: Option<String>,
    /// Restore only this topic. Otherwise the whole cluster is restored, and this one must be new
    #[arg(long)]
    topic: Option<String>,
    /// Chooses among several topics that had this name. The default is the newest
    #[arg(
        long,
        value_name = "ID",
        requires = "topic",
        allow_hyphen_values = true
    )]
    topic_id: Option<String>,
    /// Restore each partition as it was before the Nth recovery or unclean election that left its
    /// records behind in the bucket, counting from the oldest. Other partitions are restored as
    /// usual
    #[arg(long, value_name = "N", requires = "topic")]
    before_recovery: Option<NonZeroUsize>,
    /// A new name for the topic
    #[arg(long = "as", value_name = "TOPIC", requires = "topic")]
    new_name: Option<String>,
    /// Take over the objects instead of copying them. The old cluster must be gone for good
    #[arg(long, conflicts_with_all = ["topic", "url"])]
    take_over: bool,
    /// Only report what would be restored
    #[arg(long)]
    dry_run: bool,
}

pub fn run(options: &RestoreOptions) -> Result<(), String> {
    let config = serve::load(&options.broker.settings, &options.broker.overrides)?;
    let request = RestoreRequest {
        url: options.url.clone(),
        cluster: options.cluster.clone(),
        topic: options.topic.clone(),
        topic_id: options.topic_id.clone(),
        before_recovery: options.before_recovery,
        new_name: options.new_name.clone(),
        takes_over: options.take_over,
        is_dry_run: options.dry_run,
    };
    let report: RestoreReport = send(&config, &RestoreCommand::Start(request))?;
    print!("{report}");
    if options.dry_run {
        println!("This was a dry run, and nothing was changed.");
        return Ok(());
    }
    let poll = RestoreCommand::Progress(report.topics);
    let mut last = None;
    loop {
        let progress: RestoreProgress = send(&config, &poll)?;
        if progress.remaining_partitions == 0 {
            println!("The restore is complete.");
            return Ok(());
        }
        if last.as_ref() != Some(&progress) {
            println!(
                "Waiting for {} partitions. The brokers continue if this command is stopped.",
                progress.remaining_partitions
            );
            for problem in &progress.problems {
                println!("  {problem}");
            }
        }
        last = Some(progress);
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn send<T: DeserializeOwned>(config: &BrokerConfig, command: &RestoreCommand) -> Result<T, String> {
    let response = control::send(config, ENDPOINT, command)?;
    serde_json::from_str(&response)
        .map_err(|error| format!("the broker's response is invalid: {error}"))
}
