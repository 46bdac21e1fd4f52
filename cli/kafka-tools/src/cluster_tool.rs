//! `kafka-cluster`: shows the cluster ID, lists broker endpoints and unregisters brokers.

use crate::connect::{self, BootstrapController, Connection};
use crate::failure::{Failure, describe_error};
use crate::{Output, args};
use clap::{Parser, Subcommand};
use millrace_client::admin::DescribedBroker;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};
use std::path::PathBuf;

/// Inspect a cluster and manage its broker registrations.
#[derive(Debug, Parser)]
#[command(name = "kafka-cluster", infer_long_args = true)]
#[command(mut_arg("bootstrap_server", |arg| arg.short('b')))]
#[command(mut_arg("bootstrap_controller", |arg| arg.short('C')))]
#[command(mut_arg("command_config", |arg| arg.short('c')))]
struct ClusterArgs {
    #[command(flatten)]
    connection: Connection<BootstrapController>,
    /// Deprecated alias of --command-config.
    #[arg(long, value_name = "file", global = true)]
    config: Option<PathBuf>,
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    /// Print the cluster ID.
    ClusterId,
    /// Remove a broker from the cluster metadata.
    Unregister {
        /// The broker to remove.
        #[arg(long, value_name = "id", short)]
        id: i32,
    },
    /// Print each broker's address, rack and state.
    ListEndpoints {
        /// Also show brokers that are fenced.
        #[arg(long)]
        include_fenced_brokers: bool,
    },
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ClusterArgs = args::parse(args)?;
    let properties = args
        .connection
        .properties_with_alias("config", args.config.as_deref())?;
    let client = args
        .connection
        .client(&properties, connect::ADMIN_CLIENT_ID)?;
    match args.command {
        ClusterCommand::ClusterId => {
            let cluster_id = client.describe_cluster_id().await?;
            if !cluster_id.is_empty() {
                writeln!(out, "Cluster ID: {cluster_id}")?
            } else {
                writeln!(out, "The broker did not report a cluster ID.")?
            }
            Ok(())
        }
        ClusterCommand::Unregister { id } => unregister(&client, id, out).await,
        ClusterCommand::ListEndpoints {
            include_fenced_brokers,
        } => {
            let are_controllers = client.uses_controllers().await?;
            let cluster = if !are_controllers {
                client.describe_cluster(include_fenced_brokers).await?
            } else if include_fenced_brokers {
                return Err(Failure::usage(
                    "--include-fenced-brokers needs a broker's address",
                ));
            } else {
                client.describe_controllers().await?
            };
            write!(
                out,
                "{}",
                format_endpoints(&cluster.brokers, are_controllers)
            )?;
            Ok(())
        }
    }
}

async fn unregister(client: &Client, id: i32, out: &mut Output) -> Result<(), Failure> {
    match client.unregister_broker(id).await {
        Ok(()) => Ok(writeln!(out, "Broker {id} is no longer registered.")?),
        Err(Error::Unsupported { .. })
        | Err(Error::Kafka {
            code: ErrorCode::UnsupportedVersion,
            ..
        }) => Err(Failure::on_stdout(
            "This cluster cannot unregister brokers: it does not offer the UnregisterBroker API.",
        )),
        Err(error) => Err(Failure::on_stderr(describe_error(&error))),
    }
}

fn format_endpoints(brokers: &[DescribedBroker], are_controllers: bool) -> String {
    if brokers.is_empty() {
        return "No endpoints found.\n".to_owned();
    }
    // Column widths match Kafka's: the longest host, and the longest rack (10 if no broker has a
    // rack).
    let host_width = brokers
        .iter()
        .map(|broker| broker.host.len())
        .max()
        .unwrap_or(0);
    let rack_width = brokers
        .iter()
        .filter_map(|broker| broker.rack.as_ref().map(String::len))
        .max()
        .unwrap_or(10);
    let row = |id: &str, host: &str, port: &str, rack: &str, state: &str, kind: &str| {
        let node = format!("{id:<10} {host:<host_width$} {port:<10} {rack:<rack_width$}");
        if are_controllers {
            format!("{node} {kind:<15}\n")
        } else {
            format!("{node} {state:<10} {kind:<15}\n")
        }
    };

    let kind = if are_controllers {
        "controller"
    } else {
        "broker"
    };
    let mut text = row("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE");
    for broker in brokers {
        let rack = broker.rack.as_deref().unwrap_or("null");
        let state = if broker.is_fenced {
            "fenced"
        } else {
            "unfenced"
        };
        let id = broker.id.to_string();
        let port = broker.port.to_string();
        text.push_str(&row(&id, &broker.host, &port, rack, state, kind));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_table_matches_kafka() {
        let broker = DescribedBroker {
            id: 1,
            host: "127.0.0.1".to_owned(),
            port: 29092,
            rack: None,
            is_fenced: false,
        };
        assert_eq!(
            format_endpoints(&[broker], false),
            "ID         HOST      PORT       RACK       STATE      ENDPOINT_TYPE  \n1          \
             127.0.0.1 29092      null       unfenced   broker         \n"
        );
        assert_eq!(format_endpoints(&[], false), "No endpoints found.\n");
    }
}
