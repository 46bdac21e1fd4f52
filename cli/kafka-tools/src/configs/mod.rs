//! `kafka-configs`: shows and changes the configs of topics, brokers, groups and (where the cluster
//! supports them) client metrics subscriptions, as well as quotas and SCRAM credentials.

mod entity;
mod options;
mod quotas;
mod scram;

use crate::failure::{CommandError, Failure, describe_error};
use crate::{Output, args, connect, log};
use entity::{Entity, EntityType};
use millrace_admin::ignored_settings;
use millrace_client::Client;
use millrace_client::admin::{
    AlterConfig, ConfigEntry, ConfigResource, ConfigSource, GroupFilter, ResourceType,
};
use millrace_client::properties::Properties;
use millrace_client::wire::ErrorCode;
use options::ConfigsArgs;
pub use options::parse_pairs;
use std::collections::BTreeSet;

pub async fn run(raw_args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ConfigsArgs = args::parse(raw_args)?;
    let entities = options::validate(&args)?;
    let client = args.connection.admin_client()?;
    let result = match (&entities[..], args.alter) {
        (entities, true) if entities[0].kind.has_quotas() => {
            alter_quotas_or_credentials(&client, &args, entities, out).await
        }
        (entities, false) if entities[0].kind.has_quotas() => {
            match quotas::describe(&client, entities, out).await {
                Ok(()) => scram::describe(&client, entities, out).await,
                error => error,
            }
        }
        (entities, true) => alter(&client, &args, &entities[0], out).await,
        (entities, false) => describe_all(&client, &args, &entities[0], out).await,
    };
    result.map_err(|failure| match failure {
        // Report an error from the cluster together with the command line.
        CommandError::Client(error) => Failure::on_stderr(format!(
            "kafka-configs {} failed\njava.util.concurrent.ExecutionException: {}",
            redacted_command_line(raw_args),
            describe_error(&error)
        )),
        CommandError::Local(failure) => failure,
    })
}

/// Joins the arguments, without the value of `--add-config`, which may contain passwords.
fn redacted_command_line(args: &[String]) -> String {
    let mut words = Vec::new();
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        let name = arg.trim_start_matches('-');
        let is_hidden = name.starts_with("add-config=")
            || (name == "add-config" && arg != name && args.next().is_some());
        words.push(if is_hidden {
            "--add-config [hidden]"
        } else {
            arg
        });
    }
    words.join(" ")
}

async fn alter_quotas_or_credentials(
    client: &Client,
    args: &ConfigsArgs,
    entities: &[Entity],
    out: &mut Output,
) -> Result<(), CommandError> {
    let (set, deleted) = requested_changes(args)?;
    match scram::changes(entities, &set, &deleted)? {
        Some((user, changes)) => client.alter_scram_credentials(user, &changes).await?,
        None => quotas::alter(client, entities, &set, deleted).await?,
    }
    print_completed(&entities[0], out)
}

async fn alter(
    client: &Client,
    args: &ConfigsArgs,
    entity: &Entity,
    out: &mut Output,
) -> Result<(), CommandError> {
    let (set, deleted) = requested_changes(args)?;
    let resource = resource(entity)?;
    let mut changes: Vec<AlterConfig> = deleted.into_iter().map(AlterConfig::Delete).collect();
    changes.extend(
        set.iter()
            .map(|(name, value)| AlterConfig::Set(name.to_owned(), value.to_owned())),
    );
    client.alter_configs(&resource, &changes, false).await?;

    let names = Vec::from_iter(set.iter().map(|(name, _)| name));
    let warnings = ignored_settings::after_change(client, &resource, &names).await;
    log::config_warnings(&resource, &warnings);
    print_completed(entity, out)
}

/// Returns the configs to set and the names of the configs to delete.
fn requested_changes(args: &ConfigsArgs) -> Result<(Properties, Vec<String>), Failure> {
    let mut set = connect::read_properties(args.add_config_file.as_deref())?;
    if let Some(configs) = args.add_config.as_deref() {
        for (name, value) in options::parse_pairs(configs).map_err(Failure::on_stderr)? {
            set.set(name, value);
        }
    }
    let deleted: Vec<String> = args
        .delete_config
        .iter()
        .flat_map(|names| names.split(','))
        .map(|name| name.trim().to_owned())
        .filter(|name| !name.is_empty())
        .collect();
    Ok((set, deleted))
}

fn print_completed(entity: &Entity, out: &mut Output) -> Result<(), CommandError> {
    match entity.name.as_deref() {
        Some("") | None => writeln!(
            out,
            "Completed updating default config for {} in the cluster.",
            entity.kind.plural()
        )?,
        Some(name) => writeln!(
            out,
            "Completed updating config for {} {name}.",
            entity.kind.singular()
        )?,
    }
    Ok(())
}

fn resource(entity: &Entity) -> Result<ConfigResource, Failure> {
    let kind = match entity.kind {
        EntityType::Topics => ResourceType::Topic,
        EntityType::Brokers => ResourceType::Broker,
        EntityType::BrokerLoggers => ResourceType::BrokerLogger,
        EntityType::ClientMetrics => ResourceType::ClientMetrics,
        EntityType::Groups => ResourceType::Group,
        EntityType::Users | EntityType::Clients | EntityType::Ips => {
            return Err(Failure::on_stderr(format!(
                "{} have quotas, not configs",
                entity.kind.plural()
            )));
        }
    };
    let name = entity.name.clone().unwrap_or_default();
    if matches!(entity.kind, EntityType::Brokers | EntityType::BrokerLoggers)
        && !name.is_empty()
        && name.parse::<i32>().is_err()
    {
        return Err(Failure::on_stderr(format!(
            "entities of type {} are named by a numeric broker ID, but got '{name}'",
            entity.kind.plural()
        )));
    }
    Ok(ConfigResource { kind, name })
}

async fn describe_all(
    client: &Client,
    args: &ConfigsArgs,
    entity: &Entity,
    out: &mut Output,
) -> Result<(), CommandError> {
    let show_all = args.all;
    if let Some(name) = &entity.name {
        if entity.kind == EntityType::Groups
            && !show_all
            && !group_names(client).await?.contains(name)
        {
            writeln!(
                out,
                "The group '{name}' doesn't exist and doesn't have dynamic config."
            )?;
            return Ok(());
        }
        return describe_one(client, entity, show_all, out).await;
    }

    let names: Vec<String> = match entity.kind {
        EntityType::Topics => client
            .list_topics()
            .await?
            .into_iter()
            .map(|topic| topic.name)
            .collect(),
        EntityType::Brokers | EntityType::BrokerLoggers => {
            let cluster = client.describe_cluster(false).await?;
            let ids = cluster.brokers.iter().map(|broker| broker.id.to_string());
            // The cluster-wide defaults are a separate entity with an empty name.
            let defaults = (entity.kind == EntityType::Brokers).then(String::new);
            ids.chain(defaults).collect()
        }
        EntityType::Groups => group_names(client).await?.into_iter().collect(),
        EntityType::ClientMetrics => {
            let listed = client.list_config_resources(&[ResourceType::ClientMetrics]);
            listed
                .await?
                .into_iter()
                .map(|resource| resource.name)
                .collect()
        }
        EntityType::Users | EntityType::Clients | EntityType::Ips => Vec::new(),
    };

    for name in names {
        let one = Entity {
            kind: entity.kind,
            name: Some(name),
        };
        describe_one(client, &one, show_all, out).await?;
    }
    Ok(())
}

/// Returns the names of groups that exist or have dynamic configs.
async fn group_names(client: &Client) -> Result<BTreeSet<String>, CommandError> {
    let existing = client.list_groups(&GroupFilter::default()).await?;
    let mut names: BTreeSet<String> = existing.into_iter().map(|group| group.name).collect();
    match client.list_config_resources(&[ResourceType::Group]).await {
        Ok(set) => names.extend(set.into_iter().map(|resource| resource.name)),
        // Brokers older than Kafka 4.1 cannot list group configs.
        Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(names)
}

async fn describe_one(
    client: &Client,
    entity: &Entity,
    show_all: bool,
    out: &mut Output,
) -> Result<(), CommandError> {
    let resource = resource(entity)?;
    let name = &resource.name;
    let kind = entity.kind;
    let entries = match client.describe_configs(&resource).await {
        Ok(entries) => entries,
        Err(error)
            if kind == EntityType::Topics
                && error.code() == Some(ErrorCode::UnknownTopicOrPartition) =>
        {
            writeln!(
                out,
                "The topic '{name}' doesn't exist and doesn't have dynamic config."
            )?;
            return Ok(());
        }
        Err(error) => return Err(error.into()),
    };

    match (name.is_empty(), show_all) {
        (true, _) => writeln!(
            out,
            "Default configs for {} in the cluster are:",
            kind.plural()
        )?,
        (false, true) => writeln!(out, "All configs for {} {name} are:", kind.singular())?,
        (false, false) => writeln!(out, "Dynamic configs for {} {name} are:", kind.singular())?,
    }

    let mut visible: Vec<&ConfigEntry> = entries
        .iter()
        .filter(|entry| show_all || is_dynamic(kind, name, entry))
        .collect();
    visible.sort_by(|a, b| a.name.cmp(&b.name));
    for entry in &visible {
        writeln!(out, "{}", format_entry(entry))?;
    }
    out.flush()?;
    log::config_warnings(&resource, &ignored_settings::among(&resource, visible));
    Ok(())
}

/// Returns whether the config is set on this entity itself rather than inherited.
fn is_dynamic(kind: EntityType, name: &str, entry: &ConfigEntry) -> bool {
    match kind {
        EntityType::Topics => entry.source == ConfigSource::DynamicTopic,
        EntityType::Brokers if name.is_empty() => {
            entry.source == ConfigSource::DynamicDefaultBroker
        }
        EntityType::Brokers => entry.source == ConfigSource::DynamicBroker,
        EntityType::BrokerLoggers => true,
        EntityType::ClientMetrics => entry.source == ConfigSource::ClientMetrics,
        EntityType::Groups => entry.source == ConfigSource::Group,
        EntityType::Users | EntityType::Clients | EntityType::Ips => false,
    }
}

fn format_entry(entry: &ConfigEntry) -> String {
    let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
    let synonyms: Vec<String> = entry
        .synonyms
        .iter()
        .map(|synonym| {
            format!(
                "{}:{}={}",
                synonym.source.name(),
                synonym.name,
                value(&synonym.value)
            )
        })
        .collect();
    format!(
        "  {}={} sensitive={} synonyms={{{}}}",
        entry.name,
        value(&entry.value),
        entry.is_sensitive,
        synonyms.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::admin::ConfigSynonym;

    #[test]
    fn added_configs_are_hidden_in_errors() {
        for line in ["--add-config a=b --alter", "-add-config=a=b --alter"] {
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(
                redacted_command_line(&args),
                "--add-config [hidden] --alter"
            );
        }
    }

    #[test]
    fn config_is_shown_with_its_synonyms() {
        let synonym = |name: &str, value: &str, source| ConfigSynonym {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            source,
        };
        let entry = ConfigEntry {
            name: "cleanup.policy".to_owned(),
            value: Some("compact,delete".to_owned()),
            source: ConfigSource::DynamicTopic,
            is_sensitive: false,
            is_read_only: false,
            ignored_reason: None,
            synonyms: vec![
                synonym(
                    "cleanup.policy",
                    "compact,delete",
                    ConfigSource::DynamicTopic,
                ),
                synonym("log.cleanup.policy", "delete", ConfigSource::Default),
            ],
        };
        assert_eq!(
            format_entry(&entry),
            "  cleanup.policy=compact,delete sensitive=false \
             synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete, \
             DEFAULT_CONFIG:log.cleanup.policy=delete}"
        );
    }
}
