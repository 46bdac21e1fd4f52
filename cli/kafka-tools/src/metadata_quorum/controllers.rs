//! `add-controller` and `remove-controller`: manual changes to the voters of the metadata quorum.
//!
//! The controller to add is identified by its own config file and by the `meta.properties` in its
//! first log directory.

use super::RemoveControllerArgs;
use crate::Output;
use crate::failure::Failure;
use crate::storage::metadata_directory;
use millrace_client::Client;
use millrace_client::admin::{RaftVoter, VoterEndpoint};
use millrace_client::properties::Properties;
use millrace_client::uuid::{self, Uuid};
use millrace_client::wire::meta_properties::MetaProperties;

const CONFIG_HINT: &str = "Pass the new controller's server.properties as --command-config.";

/// Adds the controller described by `settings`, the contents of `--command-config`.
pub async fn add(
    client: &Client,
    settings: &Properties,
    is_dry_run: bool,
    out: &mut Output,
) -> Result<(), Failure> {
    let id = node_id(settings)?;
    let directory = directory_id(settings)?;
    let endpoints = endpoints(settings)?;
    let addresses: Vec<String> = endpoints.iter().map(ToString::to_string).collect();
    if !is_dry_run {
        client
            .add_raft_voter(RaftVoter { id, directory }, &endpoints)
            .await?;
    }
    Ok(writeln!(
        out,
        "{} controller {id} with directory id {} and endpoints: {}",
        if is_dry_run {
            "DRY RUN of adding"
        } else {
            "Added"
        },
        uuid::to_text(directory),
        addresses.join(", ")
    )?)
}

pub async fn remove(
    client: &Client,
    args: &RemoveControllerArgs,
    out: &mut Output,
) -> Result<(), Failure> {
    let id = args.controller_id;
    let directory = args.controller_directory_id;
    let is_dry_run = args.dry_run;
    if !is_dry_run {
        client
            .remove_raft_voter(RaftVoter { id, directory })
            .await?;
    }
    Ok(writeln!(
        out,
        // Kafka prints two spaces after the verb.
        "{} KRaft controller {id} with directory id {}",
        if is_dry_run {
            "DRY RUN of removing "
        } else {
            "Removed "
        },
        uuid::to_text(directory)
    )?)
}

fn node_id(settings: &Properties) -> Result<i32, Failure> {
    let id = settings
        .number::<i32>("node.id")?
        .ok_or_else(|| Failure::on_stderr(format!("node.id is not set. {CONFIG_HINT}")))?;
    if id < 0 {
        return Err(Failure::on_stderr(format!(
            "node.id cannot be negative. {CONFIG_HINT}"
        )));
    }
    let roles = settings.get("process.roles").unwrap_or_default();
    if roles.contains("controller") {
        Ok(id)
    } else {
        Err(Failure::on_stderr(format!(
            "process.roles must include controller. {CONFIG_HINT}"
        )))
    }
}

fn directory_id(settings: &Properties) -> Result<Uuid, Failure> {
    if ["metadata.log.dir", "log.dirs", "log.dir"]
        .iter()
        .all(|name| settings.get(name).is_none())
    {
        return Err(Failure::on_stderr(format!(
            "log.dirs is not set. {CONFIG_HINT}"
        )));
    }
    let directory = metadata_directory(settings)?;
    let path = directory.display();
    let meta = MetaProperties::read(&directory)
        .map_err(|error| Failure::on_stderr(error.to_string()))?
        .ok_or_else(|| {
            Failure::on_stderr(format!(
                "{path} has no meta.properties; format it with kafka-storage first"
            ))
        })?;
    uuid::parse(&meta.directory_id).map_err(|_| {
        Failure::on_stderr(format!("{path}/meta.properties has no valid directory.id"))
    })
}

/// Returns the controller's endpoints: for each of `controller.listener.names`, the advertised
/// address, or else the listen address.
fn endpoints(settings: &Properties) -> Result<Vec<VoterEndpoint>, Failure> {
    let names = settings.get("controller.listener.names").ok_or_else(|| {
        Failure::on_stderr(format!(
            "controller.listener.names is not set. {CONFIG_HINT}"
        ))
    })?;
    let find = |setting: &str, name: &str| {
        let listeners = settings.get(setting).unwrap_or_default().split(',');
        let found = listeners
            .filter_map(|listener| listener.trim().split_once("://"))
            .find(|(other, _)| other.eq_ignore_ascii_case(name));
        found.map(|(_, address)| address.to_owned())
    };

    let names = names.split(',').map(|name| name.trim().to_uppercase());
    let endpoint = |listener: String| {
        let address =
            find("advertised.listeners", &listener).or_else(|| find("listeners", &listener));
        let address = address
            .as_deref()
            .and_then(|address| address.rsplit_once(':'));
        let (host, port) = address
            .and_then(|(host, port)| Some((host, port.parse().ok()?)))
            .ok_or_else(|| {
                Failure::on_stderr(format!(
                    "controller listener {listener} has no host:port in listeners or \
                     advertised.listeners"
                ))
            })?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        Ok(VoterEndpoint {
            listener,
            host: match host {
                "" => "localhost".to_owned(),
                host => host.to_owned(),
            },
            port,
        })
    };
    names.map(endpoint).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: &str = "node.id=3\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n";

    /// Returns the endpoints of a controller with these settings, or the validation error.
    fn endpoints_or_error(settings: &str) -> String {
        let settings = Properties::parse(settings);
        let endpoints = node_id(&settings).and_then(|_| endpoints(&settings));
        match endpoints {
            Ok(endpoints) => {
                let addresses: Vec<String> = endpoints.iter().map(ToString::to_string).collect();
                addresses.join(", ")
            }
            Err(failure) => failure.stderr,
        }
    }

    #[test]
    fn advertised_address_overrides_listen_address() {
        assert_eq!(endpoints_or_error(SETTINGS), "CONTROLLER://localhost:9093");
        let advertised = format!("{SETTINGS}advertised.listeners=controller://[::1]:19093\n");
        assert_eq!(endpoints_or_error(&advertised), "CONTROLLER://[::1]:19093");
    }

    #[test]
    fn invalid_controller_config_is_rejected() {
        for (settings, expected) in [
            ("", "node.id is not set."),
            ("node.id=-1\n", "node.id cannot be negative."),
            (
                "node.id=1\nprocess.roles=broker\n",
                "process.roles must include controller.",
            ),
            (
                "node.id=1\nprocess.roles=controller\n",
                "controller.listener.names is not set.",
            ),
        ] {
            assert_eq!(
                endpoints_or_error(settings),
                format!("{expected} {CONFIG_HINT}")
            );
        }
        assert_eq!(
            endpoints_or_error(&SETTINGS.replace(",CONTROLLER:", ",OTHER:")),
            "controller listener CONTROLLER has no host:port in listeners or advertised.listeners"
        );
    }
}
