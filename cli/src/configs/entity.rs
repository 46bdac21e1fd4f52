//! Config entities: the topics, brokers, users and other objects that configs and quotas apply to.

use crate::args::Args;
use crate::failure::Failure;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    const ALL: [EntityType; 8] = [
        EntityType::Topics,
        EntityType::Brokers,
        EntityType::BrokerLoggers,
        EntityType::Users,
        EntityType::Clients,
        EntityType::Ips,
        EntityType::ClientMetrics,
        EntityType::Groups,
    ];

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

    fn parse(text: &str) -> Result<EntityType, Failure> {
        let known = EntityType::ALL
            .into_iter()
            .find(|kind| kind.plural() == text);
        known.ok_or_else(|| {
            let names = EntityType::ALL.map(EntityType::plural).join(", ");
            Failure::on_stderr(format!(
                "invalid value '{text}' for --entity-type: expected one of {names}"
            ))
        })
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
    pub fn from_args(args: &Args) -> Result<Vec<Entity>, Failure> {
        let mut entities: Vec<Entity> = Vec::new();
        let types: Vec<&str> = args.values("entity-type").collect();
        // Names are paired with types in order. `--entity-default` applies to the remaining types.
        let mut names = args.values("entity-name");
        for kind in types {
            let name = names.next().map(str::to_owned);
            let defaults = args.has("entity-default").then(String::new);
            entities.push(Entity {
                kind: EntityType::parse(kind)?,
                name: name.or(defaults),
            });
        }
        if names.next().is_some() {
            return Err(args_error("each --entity-name needs its own --entity-type"));
        }
        for kind in EntityType::ALL {
            if let Some(name) = args.value(kind.singular())? {
                entities.push(Entity {
                    kind,
                    name: Some(name.to_owned()),
                });
            }
            if args.has(&format!("{}-defaults", kind.singular())) {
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
