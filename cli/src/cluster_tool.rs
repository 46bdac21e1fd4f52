//! `kafka-cluster`: shows the cluster ID, lists broker endpoints and unregisters brokers.

use crate::args::{ToolSpec, flag, value};
use crate::failure::{Failure, describe_error};
use crate::{Output, connect};
use millrace_client::admin::DescribedBroker;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};

const USAGE: &str = "usage: kafka-cluster [-h] {cluster-id,unregister,list-endpoints} \
     ...\n\nInspect a cluster and manage its broker registrations.\n\nCommands:\n  \
     cluster-id       Print the cluster ID.\n  unregister       Remove a broker from the cluster \
     metadata.\n  list-endpoints   Print each broker's address, rack and state.\n\nRun a command \
     with --help to see its options.";

const SPEC: ToolSpec = ToolSpec {
    about: "Inspect a cluster and manage its broker registrations.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas.",
        ),
        value(
            "bootstrap-controller",
            "host:port,...",
            connect::BOOTSTRAP_CONTROLLER_HELP,
        ),
        value("config", "file", "Deprecated alias of --command-config."),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        value("id", "id", "With unregister: the broker to remove."),
        flag(
            "include-fenced-brokers",
            "With list-endpoints: also show brokers that are fenced.",
        ),
    ],
};

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let Some((command, rest)) = args.split_first() else {
        return Err(Failure::on_stderr(format!(
            "{}\nkafka-cluster: missing command",
            usage_line()
        )));
    };
    if matches!(command.as_str(), "-h" | "--help") {
        return Err(Failure {
            exit_code: 0,
            ..Failure::on_stdout(USAGE)
        });
    }
    if !matches!(
        command.as_str(),
        "cluster-id" | "unregister" | "list-endpoints"
    ) {
        return Err(Failure::on_stderr(format!(
            "{}\nkafka-cluster: unknown command '{command}'; expected cluster-id, unregister or \
             list-endpoints",
            usage_line()
        )));
    }
    let args = SPEC.parse(rest)?;
    let bootstrap = connect::bootstrap(&args)?;
    if bootstrap.is_none() {
        return Err(Failure::on_stderr(format!(
            "kafka-cluster {command}: missing required option --bootstrap-server (or \
             --bootstrap-controller)"
        )));
    }
    let mut properties = connect::properties_file(&args, "config")?;
    properties.extend(connect::properties_file(&args, "command-config")?);
    let client = connect::client(bootstrap, &properties, "adminclient-1")?;
    match command.as_str() {
        "cluster-id" => {
            let cluster = client.describe_cluster(false).await?;
            match cluster.cluster_id.is_empty() {
                false => writeln!(out, "Cluster ID: {}", cluster.cluster_id)?,
                true => writeln!(out, "The broker did not report a cluster ID.")?,
            }
            Ok(())
        }
        "unregister" => {
            let id = args.number("id")?;
            let id = id.ok_or_else(|| {
                Failure::on_stderr("kafka-cluster unregister: missing required option --id")
            })?;
            unregister(&client, id, out).await
        }
        _ => {
            let with_fenced = args.has("include-fenced-brokers");
            let cluster = client.describe_cluster(with_fenced).await?;
            write!(out, "{}", format_endpoints(&cluster.brokers))?;
            Ok(())
        }
    }
}

fn usage_line() -> &'static str {
    USAGE.lines().next().unwrap_or_default()
}

async fn unregister(client: &Client, id: i32, out: &mut Output) -> Result<(), Failure> {
    match client.unregister_broker(id).await {
        Ok(()) => Ok(writeln!(out, "Broker {id} is no longer registered.")?),
        Err(Error::Unsupported { .. })
        | Err(Error::Kafka {
            code: ErrorCode::UnsupportedVersion,
            ..
        }) => Ok(writeln!(
            out,
            "This cluster cannot unregister brokers: it does not offer the UnregisterBroker API."
        )?),
        Err(error) => Err(Failure::on_stderr(describe_error(&error))),
    }
}

fn format_endpoints(brokers: &[DescribedBroker]) -> String {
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
        format!(
            "{id:<10} {host:<host_width$} {port:<10} {rack:<rack_width$} {state:<10} {kind:<15}\n"
        )
    };
    let mut text = row("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE");
    for broker in brokers {
        let rack = broker.rack.as_deref().unwrap_or("null");
        let state = if broker.is_fenced {
            "fenced"
        } else {
            "unfenced"
        };
        let (id, port) = (broker.id.to_string(), broker.port.to_string());
        text.push_str(&row(&id, &broker.host, &port, rack, state, "broker"));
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
            format_endpoints(&[broker]),
            "ID         HOST      PORT       RACK       STATE      ENDPOINT_TYPE  \n1          \
             127.0.0.1 29092      null       unfenced   broker         \n"
        );
        assert_eq!(format_endpoints(&[]), "No endpoints found.\n");
    }
}
