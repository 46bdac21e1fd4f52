//! `millrace-balancer`: shows and controls Millrace's balancer, and drains and removes brokers.

mod format;

use crate::connect::{self, Connection};
use crate::failure::{self, CommandError, Failure};
use crate::{Output, args};
use clap::{Args, Parser, Subcommand};
use millrace_admin::drain;
use millrace_client::Client;
use millrace_client::admin::{AlterConfig, BrokerState, ConfigResource, ResourceType};
use std::collections::BTreeSet;
use std::io::IsTerminal as _;

/// Inspect and control the balancer, and drain or remove brokers.
#[derive(Debug, Parser)]
#[command(name = "millrace-balancer")]
struct BalancerArgs {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: BalancerCommand,
}

#[derive(Debug, Subcommand)]
enum BalancerCommand {
    /// Show each node's state and load.
    Status,
    /// Show the moves that the balancer would make, without making them.
    Plan,
    /// Stop starting moves, except for draining brokers.
    Pause,
    /// Balance again.
    Resume,
    /// Assign no new replicas to --brokers.
    Cordon(BrokerArgs),
    /// Move all replicas and metadata votes off --brokers.
    Drain {
        #[command(flatten)]
        args: DrainArgs,
        /// Return once the drain has started.
        #[arg(long)]
        no_wait: bool,
    },
    /// Make --brokers active again. This cancels a drain.
    Uncordon(BrokerArgs),
    /// Drain --brokers and remove them for good. They then stop.
    Decommission(DrainArgs),
    /// Keep the balancer from moving --topic, except off draining and dead brokers.
    Pin(PinArgs),
    /// Let the balancer move --topic.
    Unpin(PinArgs),
}

#[derive(Debug, Args)]
struct BrokerArgs {
    /// The node IDs to act on, separated by commas.
    #[arg(long, value_name = "id,...", action = clap::ArgAction::Set)]
    #[arg(required = true, value_delimiter = ',', value_parser = args::parse_id)]
    brokers: Vec<i32>,
}

impl BrokerArgs {
    /// Returns the IDs in order, without duplicates.
    fn ids(&self) -> Vec<i32> {
        Vec::from_iter(BTreeSet::from_iter(self.brokers.clone()))
    }
}

#[derive(Debug, Args)]
struct DrainArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    /// Only check that the brokers could be drained.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
struct PinArgs {
    /// The topic to pin or unpin.
    #[arg(long, value_name = "name")]
    topic: String,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: BalancerArgs = args::parse(args)?;
    let settings = args.connection.properties()?;
    let client = connect::client(
        args.connection.bootstrap_server.as_deref(),
        &settings,
        "millrace-balancer",
    )?;
    execute(&client, &args.command, out)
        .await
        .map_err(|error| match error {
            CommandError::Client(error) => {
                Failure::on_stderr(format!("error: {}", failure::message(&error)))
            }
            CommandError::Local(failure) => failure,
        })
}

async fn execute(
    client: &Client,
    command: &BalancerCommand,
    out: &mut Output,
) -> Result<(), CommandError> {
    use BalancerCommand::*;
    match command {
        Status => write!(
            out,
            "{}",
            format::status(&client.describe_balancer(false).await?)
        )?,
        Plan => write!(
            out,
            "{}",
            format::plan(&client.describe_balancer(true).await?)
        )?,
        Pause | Resume => {
            let all_brokers = ConfigResource {
                kind: ResourceType::Broker,
                name: String::new(),
            };
            let change = AlterConfig::Set(
                "millrace.balancer.enabled".to_owned(),
                matches!(command, Resume).to_string(),
            );
            client.alter_configs(&all_brokers, &[change], false).await?;
            match command {
                Pause => writeln!(
                    out,
                    "The balancer is paused. Moves in progress and drains continue."
                )?,
                _ => writeln!(out, "The balancer is running.")?,
            }
        }
        Pin(PinArgs { topic }) => {
            client.alter_topic_pin(topic, true).await?;
            writeln!(out, "Topic {topic} is pinned.")?;
        }
        Unpin(PinArgs { topic }) => {
            client.alter_topic_pin(topic, false).await?;
            writeln!(out, "Topic {topic} is unpinned.")?;
        }
        Cordon(brokers) | Uncordon(brokers) => {
            let brokers = brokers.ids();
            let state = if matches!(command, Cordon(_)) {
                BrokerState::Cordoned
            } else {
                BrokerState::Active
            };
            client.alter_broker_states(&brokers, state, false).await?;
            writeln!(
                out,
                "{} {}.",
                format::subject(&brokers),
                drain::state_name(state)
            )?;
        }
        Drain { args, .. } | Decommission(args) => {
            let brokers = args.brokers.ids();
            let subject = format::subject(&brokers);
            client
                .alter_broker_states(&brokers, BrokerState::Draining, args.dry_run)
                .await?;

            if args.dry_run {
                writeln!(
                    out,
                    "The remaining brokers can take over. Nothing was changed."
                )?;
            } else if matches!(command, Drain { no_wait: true, .. }) {
                writeln!(
                    out,
                    "{subject} draining. Follow the progress with the status command."
                )?;
            } else {
                let is_terminal = std::io::stdout().is_terminal();
                drain::wait::<CommandError>(client, &brokers, out, is_terminal).await?;
                writeln!(out, "{subject} drained.")?;
                if matches!(command, Decommission(_)) {
                    for broker in brokers {
                        drain::unregister(client, broker).await?;
                        writeln!(
                            out,
                            "Broker {broker} is removed from the cluster. Its log directories can \
                             be deleted."
                        )?;
                    }
                }
            }
        }
    }
    Ok(())
}
