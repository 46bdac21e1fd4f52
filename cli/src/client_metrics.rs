//! `kafka-client-metrics`: manages the subscriptions that select which clients push which metrics
//! (KIP-714).

use crate::args::{Args, ToolSpec, flag, value};
use crate::configs::parse_pairs;
use crate::failure::{CommandError, Failure, describe_error, message};
use crate::{Output, connect};
use millrace_client::Client;
use millrace_client::admin::{
    AlterConfig, ConfigEntry, ConfigResource, ConfigSource, ResourceType,
};
use millrace_client::uuid;

const SPEC: ToolSpec = ToolSpec {
    about: "Manage the subscriptions that tell clients which metrics to push (KIP-714).",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Required.",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        flag("alter", "Create a subscription or change an existing one."),
        flag("delete", "Remove the subscription given by --name."),
        flag(
            "describe",
            "Show the settings of the subscription given by --name, or of every subscription.",
        ),
        flag("list", "Print the names of all subscriptions."),
        value("name", "name", "The subscription to act on."),
        flag(
            "generate-name",
            "With --alter: pick a random name for the new subscription.",
        ),
        value(
            "interval",
            "ms",
            "How often clients push their metrics. An empty value restores the default.",
        ),
        value(
            "match",
            "key=regex,...",
            "Limit the subscription to clients that match every pattern. Keys: client_id, \
             client_instance_id, client_software_name, client_software_version, \
             client_source_address, client_source_port.",
        ),
        value(
            "metrics",
            "prefix,...",
            "Collect the metrics whose names start with one of these prefixes.",
        ),
    ],
};

/// Maps each option to the config it sets.
const OPTION_CONFIGS: [(&str, &str); 3] = [
    ("interval", "interval.ms"),
    ("match", "match"),
    ("metrics", "metrics"),
];

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args = SPEC.parse(args)?;
    validate(&args)?;
    let properties = connect::properties_file(&args, "command-config")?;
    let client = connect::client(
        args.value("bootstrap-server")?,
        &properties,
        "adminclient-1",
    )?;
    let result = if args.has("alter") {
        alter(&client, &args, out).await
    } else if args.has("delete") {
        delete(&client, args.value("name")?.unwrap_or_default(), out).await
    } else if args.has("describe") {
        describe_subscriptions(&client, args.value("name")?, out).await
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

fn validate(args: &Args) -> Result<(), Failure> {
    let actions = ["alter", "delete", "describe", "list"];
    if actions.iter().filter(|action| args.has(action)).count() != 1 {
        return Err(args.usage("expected exactly one of --alter, --delete, --describe or --list"));
    }
    if !args.has("bootstrap-server") {
        return Err(Failure::on_stderr(
            "missing required option --bootstrap-server",
        ));
    }
    if args.has("alter") && args.has("name") == args.has("generate-name") {
        return Err(Failure::on_stderr(
            "--alter needs either --name or --generate-name, but not both",
        ));
    }
    let settings = OPTION_CONFIGS.map(|(option, _)| option);
    if args.has("alter") && !settings.iter().any(|option| args.has(option)) {
        return Err(Failure::on_stderr(
            "--alter has nothing to change: add --interval, --match or --metrics",
        ));
    }
    if args.has("delete") && !args.has("name") {
        return Err(Failure::on_stderr(
            "--delete needs the --name of a subscription",
        ));
    }
    args.forbid("list", &["name"])
}

fn resource(name: &str) -> ConfigResource {
    ConfigResource {
        kind: ResourceType::ClientMetrics,
        name: name.to_owned(),
    }
}

async fn alter(client: &Client, args: &Args, out: &mut Output) -> Result<(), CommandError> {
    let name = match args.value("name")? {
        Some(name) => name.to_owned(),
        None => uuid::to_text(uuid::random()),
    };
    let mut changes = Vec::new();
    for (option, setting) in OPTION_CONFIGS {
        match args.value(option)? {
            Some("") => changes.push(AlterConfig::Delete(setting.to_owned())),
            Some(value) => {
                if option == "match" {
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
    let set = client.describe_configs(&resource(name)).await?;
    let set = set.into_iter().filter(is_set);
    let changes: Vec<AlterConfig> = set.map(|entry| AlterConfig::Delete(entry.name)).collect();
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

    fn validate_line(line: &str) -> Result<(), String> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let result = SPEC.parse(&args).and_then(|args| validate(&args));
        result.map_err(|f| f.stderr.lines().next().unwrap_or_default().to_owned())
    }

    #[test]
    fn missing_options_are_reported() {
        let assert_rejected =
            |line: &str, expected: &str| assert_eq!(validate_line(line), Err(expected.to_owned()));
        assert_rejected(
            "--bootstrap-server h:1",
            "expected exactly one of --alter, --delete, --describe or --list",
        );
        assert_rejected("--list", "missing required option --bootstrap-server");
        assert_rejected(
            "--bootstrap-server h:1 --alter",
            "--alter needs either --name or --generate-name, but not both",
        );
        assert_rejected(
            "--bootstrap-server h:1 --delete",
            "--delete needs the --name of a subscription",
        );
        assert_eq!(
            validate_line("--bootstrap-server h:1 --alter --name a --interval 100"),
            Ok(())
        );
    }
}
