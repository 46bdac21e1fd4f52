//! Config entities: the topics, brokers, users and other objects that configs and quotas apply to.

use super::options::ConfigsArgs;
use crate::failure::Failure;
use clap::builder::ValueParser;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum EntityType {
    Topics,
    Brokers,
    BrokerLoggers,
    Users,
    Clients,
    Ips,
    ClientMetrics,
    Groups,
}

impl EntityType {
    /// Returns the name used by `--entity-type`.
    pub fn plural(self) -> &'static str {
        match self {
            EntityType::Topics => "topics",
            EntityType::Brokers => "brokers",
            EntityType::BrokerLoggers => "broker-loggers",
            EntityType::Users => "users",
            EntityType::Clients => "clients",
            EntityType::Ips => "ips",
            EntityType::ClientMetrics => "client-metrics",
            EntityType::Groups => "groups",
        }
    }

    /// Returns whether this type has a default entity, whose configs apply wherever an entity has
    /// no override.
    pub fn has_default(self) -> bool {
        match self {
            EntityType::Brokers | EntityType::Users | EntityType::Clients | EntityType::Ips => true,
            EntityType::Topics
            | EntityType::BrokerLoggers
            | EntityType::ClientMetrics
            | EntityType::Groups => false,
        }
    }

    /// Returns the name of the shorthand option, such as `topic` for `--topic`.
    pub fn singular(self) -> &'static str {
        match self {
            EntityType::ClientMetrics => "client-metrics",
            other => other.plural().trim_end_matches('s'),
        }
    }

    /// Returns whether entities of this type have quotas instead of configs.
    pub fn has_quotas(self) -> bool {
        matches!(
            self,
            EntityType::Users | EntityType::Clients | EntityType::Ips
        )
    }
}

/// The values of `--entity-name` and `--entity-default` in the order of the command line, which
/// clap's derive does not keep across two options. `--entity-default` has the empty name.
#[derive(Debug)]
pub struct EntityNames(Vec<String>);

const NAME_OPTION: &str = "entity-name";
const DEFAULT_OPTION: &str = "entity-default";

/// Returns a parser that rejects an empty name, such as an unset shell variable. It would select
/// the default entity, for which there is `default_option`.
pub fn non_empty(default_option: &'static str) -> ValueParser {
    ValueParser::new(move |name: &str| match name {
        "" => Err(format!(
            "the name is empty; use --{default_option} to select the defaults"
        )),
        name => Ok(name.to_owned()),
    })
}

impl Args for EntityNames {
    fn augment_args(command: Command) -> Command {
        let option = |name: &'static str| Arg::new(name).long(name).action(ArgAction::Append);
        let name = option(NAME_OPTION)
            .value_name("name")
            .help(
                "The entity to act on. This option and --entity-default are paired with the \
                 --entity-type options in order",
            )
            .value_parser(non_empty(DEFAULT_OPTION));
        // For a flag, clap would record only one position.
        let default = option(DEFAULT_OPTION).num_args(0).default_missing_value("");
        command.arg(name).arg(
            default
                .help("In place of a name: act on the defaults for brokers, users, clients or ips"),
        )
    }

    fn augment_args_for_update(command: Command) -> Command {
        EntityNames::augment_args(command)
    }
}

impl FromArgMatches for EntityNames {
    fn from_arg_matches(matches: &ArgMatches) -> Result<EntityNames, clap::Error> {
        let mut by_position = BTreeMap::new();
        for option in [NAME_OPTION, DEFAULT_OPTION] {
            let positions = matches.indices_of(option).into_iter().flatten();
            let names = matches.get_many::<String>(option).into_iter().flatten();
            by_position.extend(positions.zip(names.cloned()));
        }
        Ok(EntityNames(by_position.into_values().collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = EntityNames::from_arg_matches(matches)?;
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entity {
    pub kind: EntityType,
    /// Empty for the default entity; `None` for all entities of the type.
    pub name: Option<String>,
}

impl Entity {
    /// Returns the selected entities: a single one, or a user followed by a client.
    pub fn from_args(args: &ConfigsArgs) -> Result<Vec<Entity>, Failure> {
        let mut entities: Vec<Entity> = Vec::new();
        let mut names = args.entity_names.0.iter();
        for &kind in &args.entity_type {
            let name = names.next().cloned();
            entities.push(Entity { kind, name });
        }
        if names.next().is_some() {
            return Err(args_error(
                "each --entity-name and --entity-default needs its own --entity-type",
            ));
        }

        // Add the entities of shorthands such as --topic.
        for (kind, name, defaults) in [
            (EntityType::Topics, &args.topic, false),
            (EntityType::Brokers, &args.broker, args.broker_defaults),
            (EntityType::BrokerLoggers, &args.broker_logger, false),
            (EntityType::Users, &args.user, args.user_defaults),
            (EntityType::Clients, &args.client, args.client_defaults),
            (EntityType::Ips, &args.ip, args.ip_defaults),
            (EntityType::ClientMetrics, &args.client_metrics, false),
            (EntityType::Groups, &args.group, false),
        ] {
            if let Some(name) = name {
                entities.push(Entity {
                    kind,
                    name: Some(name.to_owned()),
                });
            }
            if defaults {
                entities.push(Entity {
                    kind,
                    name: Some(String::new()),
                });
            }
        }

        let kinds: Vec<EntityType> = entities.iter().map(|entity| entity.kind).collect();
        match kinds[..] {
            [] => Err(args_error(
                "no entity selected: use --entity-type, or a shorthand such as --topic",
            )),
            [_] => Ok(entities),
            [EntityType::Users, EntityType::Clients] => Ok(entities),
            [EntityType::Clients, EntityType::Users] => {
                entities.reverse();
                Ok(entities)
            }
            _ => Err(args_error(
                "too many entity types: the only valid combination is users with clients",
            )),
        }
    }
}

fn args_error(message: &str) -> Failure {
    Failure::on_stderr(message)
}
