//! Determines the initial controllers from the options of `format` and the node's config, following
//! Kafka's rules.

use super::FormatArgs;
use crate::failure::Failure;
use millrace_client::properties::Properties;
use millrace_client::uuid::{self, Uuid};
use millrace_client::wire::dynamic_voter::{self, DynamicVoter};

/// The quorum information that formatting writes to `meta.properties`.
#[derive(Debug, PartialEq, Eq)]
pub struct InitialQuorum {
    /// See [`millrace_client::wire::meta_properties::MetaProperties`].
    pub initial_controllers: Option<Vec<DynamicVoter>>,
    /// The ID by which the other controllers know this node's metadata directory.
    pub directory_id: Option<Uuid>,
    /// How the output of `format` refers to the metadata directory.
    pub directory_label: &'static str,
}

impl InitialQuorum {
    const UNSPECIFIED: InitialQuorum = InitialQuorum {
        initial_controllers: None,
        directory_id: None,
        directory_label: "metadata directory",
    };

    pub fn from_args(
        args: &FormatArgs,
        properties: &Properties,
        node_id: i32,
    ) -> Result<InitialQuorum, Failure> {
        let is_set = |name: &str| {
            properties
                .get(name)
                .is_some_and(|text| !text.trim().is_empty())
        };
        let initial = args.initial_controllers.as_deref();
        let is_standalone = args.standalone;
        let joins_later = args.no_initial_controllers;

        if is_set("controller.quorum.voters") {
            return if is_standalone || initial.is_some() {
                Err(Failure::on_stderr(
                    "--standalone and --initial-controllers create a dynamic quorum, but \
                 controller.quorum.voters defines a static one; remove the option, or replace \
                 that setting with controller.quorum.bootstrap.servers",
                ))
            } else {
                Ok(InitialQuorum::UNSPECIFIED)
            };
        }

        let is_controller = is_controller(properties);
        if is_standalone && !is_controller {
            return Err(Failure::on_stderr(
                "--standalone needs process.roles to include controller",
            ));
        }

        let has_bootstrap_servers = is_set("controller.quorum.bootstrap.servers");
        match initial {
            Some(text) => InitialQuorum::from_voter_list(text, node_id, is_controller),
            None if is_standalone => {
                InitialQuorum::standalone(properties, node_id, has_bootstrap_servers)
            }
            None if joins_later => Ok(InitialQuorum {
                initial_controllers: Some(Vec::new()),
                ..InitialQuorum::UNSPECIFIED
            }),
            None if is_controller && has_bootstrap_servers => Err(Failure::on_stderr(
                "this controller uses a dynamic quorum: pass --standalone or --initial-controllers \
                 to start a new one, or --no-initial-controllers to join an existing one",
            )),
            None => Ok(InitialQuorum::UNSPECIFIED),
        }
    }

    fn from_voter_list(
        text: &str,
        node_id: i32,
        is_controller: bool,
    ) -> Result<InitialQuorum, Failure> {
        let voters = dynamic_voter::parse_list(text).map_err(|error| {
            Failure::on_stderr(format!("--initial-controllers {text}: {error}"))
        })?;
        let local_voter = voters.iter().find(|voter| voter.id == node_id);
        // Kafka would format this node, and the quorum would then wait for a voter that never
        // votes.
        if local_voter.is_some() && !is_controller {
            return Err(Failure::on_stderr(format!(
                "--initial-controllers {text}: this node ({node_id}) is listed, but its \
                 process.roles does not include controller; add the role or remove the node from \
                 the list"
            )));
        }
        Ok(InitialQuorum {
            directory_id: local_voter.map(|local_voter| local_voter.directory_id),
            directory_label: match local_voter {
                Some(_) => "dynamic metadata voter directory",
                None => "dynamic metadata directory",
            },
            initial_controllers: Some(voters),
        })
    }

    fn standalone(
        properties: &Properties,
        node_id: i32,
        has_bootstrap_servers: bool,
    ) -> Result<InitialQuorum, Failure> {
        let Some((host, port)) = controller_endpoint(properties)? else {
            return if has_bootstrap_servers {
                Err(Failure::on_stderr(
                    "--standalone needs a controller listener: none of controller.listener.names \
                     is defined in listeners",
                ))
            } else {
                // A single-node cluster does not need a controller listener.
                Ok(InitialQuorum::UNSPECIFIED)
            };
        };
        let directory_id = uuid::random();
        Ok(InitialQuorum {
            directory_id: Some(directory_id),
            directory_label: "dynamic metadata voter directory",
            initial_controllers: Some(vec![DynamicVoter {
                id: node_id,
                host,
                port,
                directory_id,
            }]),
        })
    }
}

/// Returns whether the node is a controller. A node without `process.roles`, as in ZooKeeper-era
/// configs, has both roles.
fn is_controller(properties: &Properties) -> bool {
    let roles = properties.get("process.roles");
    roles.is_none_or(|roles| items(roles).any(|role| role == "controller"))
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

/// Returns the address at which other controllers reach this node. It takes the first of
/// `controller.listener.names` that is in `listeners`, and prefers its advertised address. Returns
/// `None` if there is no such listener.
fn controller_endpoint(properties: &Properties) -> Result<Option<(String, u16)>, Failure> {
    let names: Vec<&str> = items(
        properties
            .get("controller.listener.names")
            .unwrap_or_default(),
    )
    .collect();
    let find_listener = |setting: &'static str, name: &str| {
        let mut pairs = items(properties.get(setting).unwrap_or_default())
            .filter_map(|item| item.split_once("://"));
        pairs
            .find(|(other, _)| other.trim().eq_ignore_ascii_case(name))
            .map(|(_, address)| (setting, address.to_owned()))
    };
    let Some((name, listener)) = names
        .iter()
        .find_map(|name| Some((name, find_listener("listeners", name)?)))
    else {
        return Ok(None);
    };
    let (setting, address) = find_listener("advertised.listeners", name).unwrap_or(listener);
    let malformed = || {
        Failure::on_stderr(format!(
            "{setting}: invalid listener {name}://{address}; expected NAME://host:port, as in \
             CONTROLLER://localhost:9093"
        ))
    };
    let (host, port) = address.rsplit_once(':').ok_or_else(malformed)?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let host = match host {
        "" | "0.0.0.0" | "::" => rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned(),
        host => host.to_owned(),
    };
    Ok(Some((host, port.parse().map_err(|_| malformed())?)))
}
