//! `millracectl topic move`, `topic moves` and `topic alter --replicas`.

use super::topic;
use crate::completion;
use crate::output::{self, to_value};
use crate::session::Session;
use anyhow::{Result, ensure};
use clap::Args;
use millrace_admin::reassignment::{self, FAULT_TOLERANT_REPLICAS, MovingPartition, ReplicaChange};

#[derive(Args)]
pub struct MoveOptions {
    /// The topic.
    #[arg(add = completion::topics())]
    name: String,
    /// The partition.
    #[arg(short, long, value_name = "N")]
    partition: i32,
    /// One broker for each replica, separated by commas. The first is the preferred leader.
    #[arg(long, value_name = "BROKERS", value_delimiter = ',', required = true)]
    to: Vec<i32>,
    /// Return once the move has started.
    #[arg(long)]
    no_wait: bool,
}

pub async fn move_partition(options: MoveOptions, session: &Session) -> Result<()> {
    let change = ReplicaChange::Move {
        partition: options.partition,
        brokers: options.to,
    };
    reassign(&options.name, &change, options.no_wait, session).await
}

pub async fn reassign(
    name: &str,
    change: &ReplicaChange,
    no_wait: bool,
    session: &Session,
) -> Result<()> {
    let kafka = session.kafka().await?;
    let topic = topic::find(&kafka, name).await?;
    let planned = reassignment::plan(&kafka, &topic, change).await?;
    if planned.is_empty() {
        return session.done("topic", name, "unchanged");
    }

    let preview = to_value(&planned);
    session.preview(&preview);
    if let ReplicaChange::ReplicationFactor(factor) = change
        && usize::from(*factor) < FAULT_TOLERANT_REPLICAS
    {
        output::note(format!(
            "warning: a partition needs a majority of its replicas; with fewer than \
             {FAULT_TOLERANT_REPLICAS}, one failed broker makes it unavailable"
        ));
    }
    session.confirm(&format!("change these replicas of topic {name}"))?;

    // Brokers can fail, and the balancer can move replicas, while the question is open.
    let topic = topic::find(&kafka, name).await?;
    let planned = reassignment::plan(&kafka, &topic, change).await?;
    ensure!(
        to_value(&planned) == preview,
        "the replicas of topic {name} changed meanwhile; run the command again"
    );
    reassignment::start(&kafka, name, &planned).await?;
    if no_wait {
        return session.done("topic", name, "moving");
    }

    output::note(format!(
        "The move continues after Ctrl-C. `topic moves {name} --cancel` cancels it."
    ));
    let mut last_line = String::new();
    reassignment::wait(&kafka, name, &planned, |done, moving| {
        let line = progress_line(done, planned.len(), moving);
        if line != last_line {
            output::note(&line);
            last_line = line;
        }
    })
    .await?;
    session.done("topic", name, "reassigned")
}

fn progress_line(done: usize, total: usize, moving: &[MovingPartition]) -> String {
    let line = format!("{done} of {total} partitions moved");
    let blocker = moving.iter().find_map(|entry| entry.blocker.as_ref());
    let slowest = moving.iter().filter_map(|entry| entry.copied_percent).min();
    match (blocker, slowest) {
        (Some(blocker), _) => format!("{line}; {blocker}"),
        (None, Some(percent)) => format!("{line}; the slowest has copied {percent}%"),
        (None, None) => line,
    }
}

pub async fn moves(name: &str, cancels: bool, session: &Session) -> Result<()> {
    let kafka = session.kafka().await?;
    topic::find(&kafka, name).await?;
    let moving = to_value(&reassignment::progress(&kafka, name).await?);
    if !cancels {
        return session.print(&moving);
    }

    session.preview(&moving);
    session.confirm(&format!("cancel the moves of topic {name}"))?;
    let cancelled = reassignment::cancel(&kafka, name).await?;
    ensure!(cancelled > 0, "no partition of topic {name} is moving");
    session.done("topic", name, "no longer moving")
}
