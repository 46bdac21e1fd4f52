//! `kafka-client-metrics`: manages the subscriptions that select which clients push which metrics
//! (KIP-714).

use crate::configs::parse_pairs;
use crate::connect::Connection;
use crate::failure::{CommandError, Failure, describe_error, message};
use crate::{Output, args};
use clap::{ArgGroup, Parser};
use millrace_client::Client;
use millrace_client::admin::{
    AlterConfig, ConfigEntry, ConfigResource, ConfigSource, ResourceType,
};
use millrace_client::uuid;

/// Manage the subscriptions that tell clients which metrics to push (KIP-714).
#[derive(Debug, Parser)]
#[command(name = "kafka-client-metrics")]
#[command(group = ArgGroup::new("action").required(true))]
#[command(group = ArgGroup::new("settings").multiple(true))]
struct ClientMetricsArgs {
    #[command(flatten)]
    connection: Connection,
    /// Create a subscription or change an existing one.
    #[arg(long, group = "action", requires_all = ["subscription", "settings"])]
    alter: bool,
    /// Remove the subscription given by --name.
    #[arg(long)]
    #[arg(group = "action", requires = "name", conflicts_with = "generate_name")]
    delete: bool,
    /// Show the settings of the subscription given by --name, or of every subscription.
    #[arg(long, group = "action")]
    describe: bool,
    /// Print the names of all subscriptions.
    #[arg(long, group = "action", conflicts_with = "name")]
    list: bool,
    /// The subscription to act on.
    #[arg(long, value_name = "name", group = "subscription")]
    name: Option<String>,
    /// With --alter: pick a random name for the new subscription.
    #[arg(long, group = "subscription")]
    generate_name: bool,
    /// How often clients push their metrics. An empty value restores the default.
    #[arg(long, value_name = "ms", group = "settings")]
    interval: Option<String>,
    /// Limit the subscription to clients that match every pattern. Keys: client_id,
    /// client_instance_id, client_software_name, client_software_version, client_source_address,
    /// client_source_port. Can be repeated.
    #[arg(long = "match", value_name = "key=regex,...", group = "settings")]
    patterns: Vec<String>,
    /// Collect the metrics whose names start with one of these prefixes. Can be repeated.
    #[arg(long, value_name = "prefix,...", group = "settings")]
    metrics: Vec<String>,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ClientMetricsArgs = args::parse(args)?;
    let client = args.connection.admin_client()?;
    let result = if args.alter {
        alter(&client, &args, out).await
    } else if args.delete {
        delete(&client, args.name.as_deref().unwrap_or_default(), out).await
    } else if args.describe {
        describe_subscriptions(&client, args.name.as_deref(), out).await
    } else {
        list(&client, out).await
    };
    result.map_err(|error| match error {
        CommandError::Client(error) => Failure {
            stdout: format!("kafka-client-metrics failed: {}", message(&error)),
            ..Failure::on_stderr(describe_error(&error))
        },
        CommandError::Local(failure) => failure,
    })
}

fn resource(name: &str) -> ConfigResource {
    ConfigResource {
        kind: ResourceType::ClientMetrics,
        name: name.to_owned(),
    }
}

async fn alter(
    client: &Client,
    args: &ClientMetricsArgs,
    out: &mut Output,
) -> Result<(), CommandError> {
    let name = match args.name.as_deref() {
        Some(name) => name.to_owned(),
        None => uuid::to_text(uuid::random()),
    };
    let mut changes = Vec::new();
    let joined = |lists: &[String]| (!lists.is_empty()).then(|| lists.join(","));
    for (setting, value) in [
        ("interval.ms", args.interval.clone()),
        ("match", joined(&args.patterns)),
        ("metrics", joined(&args.metrics)),
    ] {
        match value.as_deref() {
            Some("") => changes.push(AlterConfig::Delete(setting.to_owned())),
            Some(value) => {
                if setting == "match" {
                    parse_pairs(value).map_err(Failure::on_stderr)?;
                }
                changes.push(AlterConfig::Set(setting.to_owned(), value.to_owned()));
            }
            None => {}
        }
    }
    client
        .alter_configs(&resource(&name), &changes, false)
        .await?;
    Ok(writeln!(out, "Altered client metrics config for {name}.")?)
}

async fn delete(client: &Client, name: &str, out: &mut Output) -> Result<(), CommandError> {
    let changes: Vec<AlterConfig> = client
        .describe_configs(&resource(name))
        .await?
        .into_iter()
        .filter(is_set)
        .map(|entry| AlterConfig::Delete(entry.name))
        .collect();
    if !changes.is_empty() {
        client
            .alter_configs(&resource(name), &changes, false)
            .await?;
    }
    Ok(writeln!(out, "Deleted client metrics config for {name}.")?)
}

fn is_set(entry: &ConfigEntry) -> bool {
    entry.source == ConfigSource::ClientMetrics
}

async fn names(client: &Client) -> Result<Vec<String>, CommandError> {
    let listed = client.list_config_resources(&[ResourceType::ClientMetrics]);
    Ok(listed
        .await?
        .into_iter()
        .map(|resource| resource.name)
        .collect())
}

async fn describe_subscriptions(
    client: &Client,
    name: Option<&str>,
    out: &mut Output,
) -> Result<(), CommandError> {
    let names = match name {
        Some(name) if names(client).await?.iter().any(|known| known == name) => {
            vec![name.to_owned()]
        }
        Some(name) => {
            return Ok(writeln!(
                out,
                "The client metric resource {name} doesn't exist and doesn't have dynamic config."
            )?);
        }
        None => names(client).await?,
    };
    for name in names {
        let mut entries = client.describe_configs(&resource(&name)).await?;
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        writeln!(out, "Client metrics configs for {name} are:")?;
        for entry in entries {
            writeln!(out, "  {}={}", entry.name, entry.value.unwrap_or_default())?;
        }
    }
    Ok(())
}

async fn list(client: &Client, out: &mut Output) -> Result<(), CommandError> {
    Ok(writeln!(out, "{}", names(client).await?.join("\n"))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};

    fn validate_line(line: &str) -> Result<(), String> {
        let args: ClientMetricsArgs = parse_line(line).map_err(summary)?;
        args.connection.admin_client().map(drop).map_err(summary)
    }

    #[test]
    fn missing_options_are_reported() {
        let assert_rejected =
            |line: &str, expected: &str| assert_eq!(validate_line(line), Err(expected.to_owned()));
        assert_rejected(
            "--bootstrap-server h:1",
            "the following required arguments were not provided: \
             <--alter|--delete|--describe|--list>",
        );
        assert_rejected("--list", "missing required option --bootstrap-server");
        assert_rejected(
            "--bootstrap-server h:1 --alter --interval 1",
            "the following required arguments were not provided: <--name \
             <name>|--generate-name>",
        );
        assert_rejected(
            "--bootstrap-server h:1 --delete",
            "the following required arguments were not provided: --name <name>",
        );
        assert_eq!(
            validate_line("--bootstrap-server h:1 --alter --name a --interval 100"),
            Ok(())
        );
    }
}
