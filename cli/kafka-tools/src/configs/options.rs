//! The options of `kafka-configs`.

use super::entity::{Entity, EntityNames, EntityType, non_empty};
use crate::connect::{Connection, ControllerOrZooKeeper};
use crate::failure::Failure;
use clap::{ArgGroup, Parser};
use std::path::PathBuf;

/// Show or change dynamic configs, client quotas and SCRAM credentials.
#[derive(Debug, Parser)]
#[command(name = "kafka-configs")]
#[command(group = ArgGroup::new("action").required(true))]
#[command(group = ArgGroup::new("changes").multiple(true))]
pub struct ConfigsArgs {
    #[command(flatten)]
    pub connection: Connection<ControllerOrZooKeeper>,
    /// Set or remove configs of the selected entity.
    #[arg(long, group = "action", requires = "changes")]
    pub alter: bool,
    /// Show the configs set on the selected entities.
    #[arg(long, group = "action", conflicts_with = "changes")]
    pub describe: bool,
    /// With --describe: also show inherited, static and default values.
    #[arg(long)]
    pub all: bool,
    /// The type of entity to act on. Give both users and clients to select a user's client.
    #[arg(long, value_name = "type")]
    pub entity_type: Vec<EntityType>,
    #[command(flatten)]
    pub entity_names: EntityNames,
    /// With --alter: configs to set. Put brackets around a list value, as in
    /// `cleanup.policy=[compact,delete]`. A user's SCRAM credential is written as
    /// `SCRAM-SHA-256=[iterations=8192,password=secret]`.
    #[arg(long, value_name = "key=value,...", group = "changes")]
    pub add_config: Option<String>,
    /// With --alter: set every config in this properties file.
    #[arg(long, value_name = "file")]
    #[arg(group = "changes", conflicts_with = "add_config")]
    pub add_config_file: Option<PathBuf>,
    /// With --alter: configs to remove.
    #[arg(long, value_name = "key,...", group = "changes")]
    pub delete_config: Vec<String>,
    /// Ignored: this tool never prompts.
    #[arg(long = "force")]
    _force: bool,
    /// Select this topic.
    #[arg(long, value_name = "name")]
    pub topic: Option<String>,
    /// Select this client ID.
    #[arg(long, value_name = "id", value_parser = non_empty("client-defaults"))]
    pub client: Option<String>,
    /// Select the default client quotas.
    #[arg(long)]
    pub client_defaults: bool,
    /// Select this user.
    #[arg(long, value_name = "principal", value_parser = non_empty("user-defaults"))]
    pub user: Option<String>,
    /// Select the default user quotas.
    #[arg(long)]
    pub user_defaults: bool,
    /// Select this broker.
    #[arg(long, value_name = "id", value_parser = non_empty("broker-defaults"))]
    pub broker: Option<String>,
    /// Select the cluster-wide broker defaults.
    #[arg(long)]
    pub broker_defaults: bool,
    /// Select this broker's log levels.
    #[arg(long, value_name = "id")]
    pub broker_logger: Option<String>,
    /// Select this IP address.
    #[arg(long, value_name = "address", value_parser = non_empty("ip-defaults"))]
    pub ip: Option<String>,
    /// Select the default IP address quotas.
    #[arg(long)]
    pub ip_defaults: bool,
    /// Select this group.
    #[arg(long, value_name = "id")]
    pub group: Option<String>,
    /// Select this client metrics subscription.
    #[arg(long, value_name = "name")]
    pub client_metrics: Option<String>,
}

pub fn validate(args: &ConfigsArgs) -> Result<Vec<Entity>, Failure> {
    let entities = Entity::from_args(args)?;
    for entity in &entities {
        validate_name(args, entity)?;
    }
    Ok(entities)
}

fn validate_name(args: &ConfigsArgs, entity: &Entity) -> Result<(), Failure> {
    let kinds = entity.kind.plural();
    if args.describe && entity.name.as_deref() == Some("") && !entity.kind.has_default() {
        return Err(Failure::on_stderr(format!(
            "{kinds} have no default entity to describe; remove --entity-default"
        )));
    }
    let is_named = entity.name.as_deref().is_some_and(|name| !name.is_empty());
    match entity.kind.has_default() {
        _ if !args.alter => Ok(()),
        true if entity.name.is_none() => Err(Failure::on_stderr(
            "--alter needs --entity-name or --entity-default for this entity type",
        )),
        false if !is_named => Err(Failure::on_stderr(format!(
            "--alter needs --entity-name for {kinds}"
        ))),
        _ => Ok(()),
    }
}

/// Parses `k1=v1,k2=[v1,v2]`. Commas inside brackets are part of the value.
pub fn parse_pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut pairs = Vec::new();
    let mut depth = 0i32;
    let mut part = String::new();
    let mut parts = Vec::new();
    for c in text.chars() {
        match c {
            '[' => depth += 1,
            ']' => depth -= 1,
            _ => {}
        }
        if c == ',' && depth <= 0 {
            parts.push(std::mem::take(&mut part));
            continue;
        }
        part.push(c);
    }
    parts.push(part);

    for part in parts
        .iter()
        .map(|part| part.trim())
        .filter(|part| !part.is_empty())
    {
        let Some((name, value)) = part.split_once('=') else {
            // The error omits the entry's text, because it may be part of a password.
            return Err(format!(
                "entry {} of the list is invalid: expected key=value",
                pairs.len() + 1
            ));
        };
        let value = value.trim();
        let value = value.strip_circumfix('[', ']').map_or(value, str::trim);
        pairs.push((name.trim().to_owned(), value.to_owned()));
    }

    if pairs.is_empty() {
        Err("the list is empty: expected at least one key=value".to_owned())
    } else {
        Ok(pairs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};

    fn validate_line(line: &str) -> Result<Entity, String> {
        let entity = parse_line(line)
            .and_then(|args| validate(&args))
            .map(|mut entities| entities.remove(0));
        entity.map_err(summary)
    }

    #[test]
    fn entity_is_selected_by_type_and_name_or_shorthand() {
        let topic = Entity {
            kind: EntityType::Topics,
            name: Some("t".to_owned()),
        };
        assert_eq!(
            validate_line("--bootstrap-server h:1 --describe --topic t"),
            Ok(topic.clone())
        );
        assert_eq!(
            validate_line("--bootstrap-server h:1 --describe --entity-type topics --entity-name t"),
            Ok(topic)
        );
        let defaults = Entity {
            kind: EntityType::Brokers,
            name: Some(String::new()),
        };
        assert_eq!(
            validate_line("--bootstrap-server h:1 --describe --broker-defaults"),
            Ok(defaults.clone())
        );
        assert_eq!(
            validate_line(
                "--bootstrap-server h:1 --describe --entity-type brokers --entity-default"
            ),
            Ok(defaults)
        );
    }

    #[test]
    fn missing_options_are_reported() {
        assert_eq!(
            validate_line("--bootstrap-server h:1 --describe"),
            Err("no entity selected: use --entity-type, or a shorthand such as --topic".to_owned())
        );
        assert_eq!(
            validate_line("--bootstrap-server h:1 --alter --topic t"),
            Err(
                "the following required arguments were not provided: <--add-config \
             <key=value,...>|--add-config-file <file>|--delete-config <key,...>>"
                    .to_owned()
            )
        );
        assert_eq!(
            validate_line("--bootstrap-server h:1 --topic t"),
            Err(
                "the following required arguments were not provided: <--alter|--describe>"
                    .to_owned()
            )
        );
    }

    #[test]
    fn only_some_entity_types_have_defaults() {
        let assert_rejected = |line: &str, message: &str| {
            let line = format!("--bootstrap-server h:1 {line}");
            assert_eq!(validate_line(&line), Err(message.to_owned()), "{line}");
        };
        for kind in ["groups", "topics", "client-metrics", "broker-loggers"] {
            let default = format!("--entity-type {kind} --entity-default");
            assert_rejected(
                &format!("--describe {default}"),
                &format!("{kind} have no default entity to describe; remove --entity-default"),
            );
            let message = format!("--alter needs --entity-name for {kind}");
            assert_rejected(&format!("--alter --add-config a=1 {default}"), &message);
            assert_rejected(
                &format!("--alter --add-config a=1 --entity-type {kind}"),
                &message,
            );
        }
        assert_rejected(
            "--alter --add-config a=1 --entity-type brokers",
            "--alter needs --entity-name or --entity-default for this entity type",
        );
        let group = Entity {
            kind: EntityType::Groups,
            name: Some("g".to_owned()),
        };
        assert_eq!(
            validate_line("--bootstrap-server h:1 --describe --group g"),
            Ok(group)
        );
    }

    #[test]
    fn user_and_client_can_be_combined() {
        let entities_for = |line: &str| {
            let line = format!("--bootstrap-server h:1 --describe {line}");
            let entities = parse_line(&line)
                .and_then(|args| validate(&args))
                .map_err(|failure| failure.stderr)?;
            Ok(entities.into_iter().map(|e| (e.kind, e.name)).collect())
        };
        let both = |user: Option<&str>, client: Option<&str>| {
            let name = |name: Option<&str>| name.map(str::to_owned);
            Ok(vec![
                (EntityType::Users, name(user)),
                (EntityType::Clients, name(client)),
            ])
        };
        let check = |line: &str, expected: Result<Vec<(EntityType, Option<String>)>, String>| {
            assert_eq!(entities_for(line), expected, "{line}");
        };
        check("--client c --user u", both(Some("u"), Some("c")));
        check("--user u --client-defaults", both(Some("u"), Some("")));
        check(
            "--entity-type clients --entity-name c --entity-type users --entity-default",
            both(Some(""), Some("c")),
        );
        check(
            "--entity-type users --entity-default --entity-type clients --entity-name c",
            both(Some(""), Some("c")),
        );
        check(
            "--entity-default --entity-name u --entity-type clients --entity-type users",
            both(Some("u"), Some("")),
        );
        check(
            "--entity-type users --entity-default --entity-type clients --entity-default",
            both(Some(""), Some("")),
        );
        check(
            "--entity-type users --entity-default --entity-type clients",
            both(Some(""), None),
        );
        let unpaired = "each --entity-name and --entity-default needs its own --entity-type";
        check("--user u --entity-default", Err(unpaired.to_owned()));
        check(
            "--entity-type users --entity-type clients",
            both(None, None),
        );
        let message = "too many entity types: the only valid combination is users with clients";
        check("--user u --ip 1.2.3.4", Err(message.to_owned()));
    }

    #[test]
    fn brackets_keep_commas_in_a_value() {
        let pairs = parse_pairs("a=1, b=[ x,y ],c=").expect("pairs");
        let pairs: Vec<(&str, &str)> = pairs
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        assert_eq!(pairs, [("a", "1"), ("b", "x,y"), ("c", "")]);
        assert!(parse_pairs("a").is_err());
    }
}
