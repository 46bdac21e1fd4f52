//! `kafka-transactions`: lists and describes transactions and producers, and finds and aborts
//! hanging transactions (KIP-664).

mod abort;
mod describe;
mod hanging;

use crate::connect::Connection;
use crate::failure::{Failure, message};
use crate::{Output, args};
use clap::{Arg, ArgAction, Args, Parser, Subcommand};
use millrace_client::{Error, TopicPartition};

/// Inspect transactions and producers, and end transactions that block consumers.
#[derive(Debug, Parser)]
#[command(name = "kafka-transactions", infer_long_args = true)]
#[command(arg = Arg::new("v").short('v').action(ArgAction::Version).global(true).hide(true))]
struct TransactionsArgs {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: TransactionsCommand,
}

#[derive(Debug, Subcommand)]
enum TransactionsCommand {
    /// List the transactional IDs.
    List(describe::ListArgs),
    /// Show the transaction of one transactional ID.
    Describe {
        /// The transactional ID.
        #[arg(long = "transactional-id", value_name = "id")]
        id: String,
    },
    /// Show the producers that a partition knows.
    DescribeProducers(describe::ProducersArgs),
    /// Find open transactions that no coordinator will end.
    FindHanging(hanging::FindHangingArgs),
    /// Abort a hanging transaction in one partition.
    Abort(abort::AbortArgs),
    /// Fence a producer and abort its transaction.
    #[command(name = "forceTerminateTransaction", alias = "force-terminate")]
    ForceTerminate {
        /// The transactional ID.
        #[arg(long = "transactional-id", value_name = "id")]
        #[arg(visible_alias = "transactionalId")]
        id: String,
    },
}

#[derive(Debug, Args)]
pub struct PartitionArgs {
    /// The topic.
    #[arg(long, value_name = "name")]
    topic: String,
    /// The partition of --topic.
    #[arg(long, value_name = "number")]
    partition: i32,
}

impl PartitionArgs {
    fn topic_partition(&self) -> TopicPartition {
        TopicPartition::new(self.topic.as_str(), self.partition)
    }
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    use TransactionsCommand::*;
    let args: TransactionsArgs = args::parse(args)?;
    let client = args.connection.admin_client()?;
    let table = match args.command {
        List(args) => describe::list(&client, &args).await?,
        Describe { id } => describe::transaction(&client, &id).await?,
        DescribeProducers(args) => describe::producers(&client, &args).await?,
        FindHanging(args) => hanging::find(&client, &args).await?,
        Abort(args) => return abort::write_marker(&client, &args).await,
        ForceTerminate { id } => return abort::force_terminate(&client, &id).await,
    };
    Ok(write!(out, "{table}")?)
}

/// Returns a function that turns a client error into the failure of `action`.
fn cannot(action: impl std::fmt::Display) -> impl FnOnce(Error) -> Failure {
    move |error| Failure::on_stderr(format!("cannot {action}: {}", message(&error)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};
    use std::assert_matches;

    #[test]
    fn each_command_takes_only_its_own_options() {
        let check = |line| parse_line::<TransactionsArgs>(line).map_err(summary);
        let args = check("--bootstrap-server h:1 list --duration-filter -1").expect("options");
        assert_matches!(args.command, TransactionsCommand::List(_));
        let error = |line| check(line).expect_err(line);
        assert_eq!(
            error("abort --transactional-id t"),
            "unexpected argument '--transactional-id' found"
        );
        assert!(error("--bootstrap-server h:1").contains("requires a subcommand"));
    }
}
