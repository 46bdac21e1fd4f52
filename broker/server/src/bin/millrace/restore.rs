//! `millrace restore`: restores topics or a whole cluster from the bucket. A running broker
//! does the work; see `admin/restore.rs`.

use crate::backup::BrokerArgs;
use crate::{control, serve};
use millrace_config::BrokerConfig;
use millrace_remote::restore::{RestoreReport, RestoreRequest, RestoreTime, TopicChoice};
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
    /// Restore the last restore point up to this time, such as 2027-01-31T12:00:00Z. The default is
    /// the newest point. With newest-records, each partition gets its newest records instead, and
    /// transactions can be restored in part
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with_all = ["topic_id", "before_recovery"])]
    at: Option<RestoreTime>,
    /// Restore only this topic. Repeat it for several. Otherwise the whole cluster is restored, and
    /// this one must be new
    #[arg(long)]
    topic: Vec<String>,
    /// Chooses among several tiered topics that had this name, and restores its newest records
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
    /// A new name for the topic. Give one for each --topic, in the same order
    #[arg(long = "as", value_name = "TOPIC", requires = "topic")]
    new_names: Vec<String>,
    /// Take over the objects instead of copying them. The old cluster must be gone for good
    #[arg(long, conflicts_with_all = ["topic", "url"])]
    take_over: bool,
    /// Leave out the records of a restore point's missing or corrupt objects, instead of waiting
    /// until they are put back
    #[arg(long)]
    skip_damaged: bool,
    /// Only report what would be restored
    #[arg(long)]
    dry_run: bool,
}

fn parse_time(text: &str) -> Result<RestoreTime, String> {
    match text.parse()? {
        // It would select the newest point, so a wrong time zone could bring back the mistake.
        RestoreTime::At(time_ms) if time_ms > millrace_process::clock::now_ms() => {
            Err("that time is in the future; without --at, the newest point is restored".to_owned())
        }
        time => Ok(time),
    }
}

fn choose_topics(options: &RestoreOptions) -> Result<Vec<TopicChoice>, String> {
    let names = &options.topic;
    let new_names = match options.new_names.len() {
        0 => names,
        count if count == names.len() => &options.new_names,
        _ => return Err("give one --as for each --topic, or none".to_owned()),
    };
    if names.len() > 1 && options.topic_id.is_some() {
        return Err("--topic-id needs a single --topic".to_owned());
    }

    let choice = |(name, new_name): (&String, &String)| TopicChoice {
        name: name.clone(),
        new_name: new_name.clone(),
    };
    Ok(names.iter().zip(new_names).map(choice).collect())
}

pub fn run(options: &RestoreOptions) -> Result<(), String> {
    let config = serve::load(&options.broker.settings, &options.broker.overrides)?;
    let request = RestoreRequest {
        url: options.url.clone(),
        cluster: options.cluster.clone(),
        time: options.at.unwrap_or_default(),
        topics: choose_topics(options)?,
        topic_id: options.topic_id.clone(),
        before_recovery: options.before_recovery,
        skips_damaged: options.skip_damaged,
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
