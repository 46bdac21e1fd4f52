//! `millracectl transaction`.

use super::{Gaps, ask_coordinators};
use crate::output::{self, Value, fields};
use crate::session::Session;
use crate::{completion, input};
use anyhow::{Context as _, Result, ensure};
use clap::Subcommand;
use millrace_admin::transactions;
use millrace_client::Client;
use millrace_client::health::Health;
use std::time::Duration;

#[derive(Subcommand)]
pub enum Command {
    /// List the transactional IDs and their states.
    #[command(alias = "ls")]
    List,
    /// Show the latest transaction of a transactional ID.
    Describe {
        /// The transactional ID.
        id: String,
    },
    /// Abort an open transaction by fencing its producer, which must then restart.
    Abort {
        /// The transactional ID.
        id: String,
    },
    /// Find open transactions that no coordinator will end, in the topics that you may read.
    Hanging {
        /// Only this topic.
        #[arg(short, long, add = completion::topics())]
        topic: Option<String>,
        /// Skip producers that have written more recently.
        #[arg(long, value_name = "DURATION", default_value = "15m")]
        #[arg(value_parser = input::parse_duration)]
        idle: Duration,
    },
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    let (kafka, health) = &session.kafka_with_health().await?;
    let describe = async |id: &str| {
        let described = kafka.describe_transaction(id).await;
        described.with_context(|| format!("transactional ID {id}"))
    };

    match command {
        Command::List => {
            let mut gaps = Gaps::default();
            session.print(&list(kafka, health, &mut gaps).await?)?;
            gaps.finish()
        }
        Command::Describe { id } => {
            let transaction = describe(&id).await?;
            session.print(&fields! {
                id: id,
                state: transaction.state,
                coordinator: transaction.coordinator,
                producer_id: transaction.producer.producer_id,
                producer_epoch: transaction.producer.epoch,
                started: transaction.start_time_ms.and_then(output::time),
                timeout_ms: transaction.timeout_ms,
                partitions: Vec::from_iter(transaction.partitions.iter().map(ToString::to_string)),
            })
        }
        Command::Abort { id } => {
            let open = describe(&id).await?;
            ensure!(
                open.state == "Ongoing",
                "{id} has no open transaction: it is {}",
                open.state
            );
            session.confirm(&format!(
                "abort the transaction of {id} and fence its producer"
            ))?;

            // The transaction may have ended while the user was confirming.
            let now = describe(&id).await?;
            let is_same = (now.state, now.start_time_ms) == (open.state, open.start_time_ms);
            ensure!(
                is_same,
                "the transaction has ended meanwhile; nothing was changed"
            );

            transactions::abort(kafka, &id).await?;
            session.done("transaction", &id, "aborted")
        }
        Command::Hanging { topic, idle } => {
            let partitions = transactions::list_partitions(kafka, topic.as_deref(), None).await?;
            let idle_ms = idle.as_millis().try_into()?;
            let hanging = transactions::find_hanging(kafka, &partitions, None, idle_ms).await?;
            session.print(&Value::from_iter(hanging.iter().map(|(tp, producer)| {
                fields! {
                    topic: tp.topic,
                    partition: tp.partition,
                    start_offset: producer.transaction_start_offset,
                    producer_id: producer.producer_id,
                    last_write: output::time(producer.last_timestamp_ms),
                }
            })))?;

            if !hanging.is_empty() {
                output::note(
                    "A live transaction is listed too if you may not describe its transactional \
                     ID.\nTo end one, see docs/operations/runbooks.md#millracehangingtransaction.",
                );
            }
            Ok(())
        }
    }
}

pub(super) async fn list(kafka: &Client, health: &Health, gaps: &mut Gaps) -> Result<Value> {
    let list = async |id| kafka.list_transactions_on(id).await;
    let mut listed = ask_coordinators((kafka, health), "__transaction_state", gaps, list).await?;
    listed.sort_by(|left, right| left.transactional_id.cmp(&right.transactional_id));
    Ok(Value::from_iter(listed.iter().map(|transaction| {
        fields! {
            id: transaction.transactional_id,
            state: transaction.state,
            coordinator: transaction.coordinator,
            producer_id: transaction.producer_id,
        }
    })))
}
