//! `millracectl broker`. The commands that change a broker's state need Millrace's balancer.

use super::{Gaps, configs, settings_of};
use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Context as _, Result, ensure};
use clap::{Args, Subcommand};
use futures_util::future::join_all;
use millrace_admin::drain;
use millrace_admin::settings::broker_resource;
use millrace_client::admin::BrokerState;
use millrace_client::health::{BrokerStatus, Health, QuorumState};
use millrace_client::wire::ErrorCode;
use millrace_client::wire::condition_tag::DemotedBy;
use millrace_client::{Broker, Client};
use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};

#[derive(Subcommand)]
pub enum Command {
    /// List the brokers with their states and replicas.
    #[command(alias = "ls")]
    List,
    /// Show a broker's disks and settings.
    Describe {
        /// The broker's ID.
        id: i32,
        /// Include the settings that have their default value.
        #[arg(short, long)]
        all: bool,
    },
    /// Show a broker's settings with their descriptions, units and built-in defaults.
    Settings {
        /// The broker's ID.
        id: i32,
        #[command(flatten)]
        search: configs::Search,
    },
    /// Change a broker's settings while it runs.
    Alter {
        /// The broker's ID.
        id: i32,
        #[command(flatten)]
        changes: configs::Changes,
    },
    /// Move the leaderships of brokers away, and keep their replicas (Millrace only).
    Demote(Brokers),
    /// Let demoted brokers lead again (Millrace only).
    Promote(Brokers),
    /// Assign no new replicas to brokers (Millrace only).
    Cordon(Brokers),
    /// Make brokers active again, which also cancels a drain (Millrace only).
    Uncordon(Brokers),
    /// Move all replicas off brokers, and show the progress (Millrace only).
    Drain {
        #[command(flatten)]
        brokers: Brokers,
        /// Return once the drain has started.
        #[arg(long)]
        no_wait: bool,
        /// Only check that the other brokers can take over.
        #[arg(long)]
        dry_run: bool,
    },
    /// Drain brokers and remove them for good (Millrace only).
    Decommission(Brokers),
}

#[derive(Args)]
pub struct Brokers {
    /// The IDs of the brokers.
    #[arg(required = true, value_delimiter = ',')]
    ids: Vec<i32>,
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    let (kafka, health) = &session.kafka_with_health().await?;
    let mut gaps = Gaps::default();
    let report = |ids: &[i32], outcome| {
        session.report("broker", outcome, ids.iter().map(|id| (id, anyhow::Ok(()))))
    };

    match command {
        Command::List => session.print(&list(kafka, health, &mut gaps).await?)?,
        Command::Describe { id, all } => {
            session.print(&describe(kafka, health, id, all, &mut gaps).await?)?
        }
        Command::Settings { id, search } => {
            find_reachable(health, id)?;
            configs::show(kafka, &broker_resource(Some(id)), search, session).await?;
        }
        Command::Alter { id, changes } => {
            find_reachable(health, id)?;
            configs::alter_brokers(kafka, Some(id), changes, session).await?;
        }
        Command::Demote(Brokers { ids }) => {
            kafka.alter_broker_demotions(&ids, true).await?;
            report(&ids, "demoted")?;
        }
        Command::Promote(Brokers { ids }) => {
            kafka.alter_broker_demotions(&ids, false).await?;
            for id in &ids {
                if health.condition(*id).is_demoted_by(DemotedBy::Itself) {
                    output::note(format!(
                        "Broker {id} has also demoted itself, until it is healthy or restarts."
                    ));
                }
            }
            report(&ids, "promoted")?;
        }
        Command::Cordon(Brokers { ids }) => {
            for node in kafka.describe_balancer(false).await?.nodes {
                if ids.contains(&node.id) && node.state == BrokerState::Draining {
                    session.confirm(&format!("cancel the drain of broker {}", node.id))?;
                }
            }
            kafka
                .alter_broker_states(&ids, BrokerState::Cordoned, false)
                .await?;
            report(&ids, "cordoned")?;
        }
        Command::Uncordon(Brokers { ids }) => {
            kafka
                .alter_broker_states(&ids, BrokerState::Active, false)
                .await?;
            report(&ids, "uncordoned")?;
        }
        Command::Drain {
            brokers: Brokers { ids },
            dry_run: true,
            ..
        } => {
            kafka
                .alter_broker_states(&ids, BrokerState::Draining, true)
                .await?;
            report(&ids, "can be drained")?;
        }
        Command::Drain {
            brokers: Brokers { ids },
            no_wait,
            ..
        } => {
            start_drain(kafka, &ids, "move all replicas off", session).await?;
            if !no_wait {
                follow_drain(kafka, &ids).await?;
            }
            report(&ids, if no_wait { "draining" } else { "drained" })?;
        }
        Command::Decommission(Brokers { ids }) => {
            start_drain(kafka, &ids, "drain and permanently remove", session).await?;
            follow_drain(kafka, &ids).await?;
            let mut results = Vec::new();
            for id in ids {
                results.push((id, drain::unregister(kafka, id).await));
            }
            session.report("broker", "removed", results)?;
        }
    }
    gaps.finish()
}

async fn start_drain(kafka: &Client, ids: &[i32], action: &str, session: &Session) -> Result<()> {
    kafka
        .alter_broker_states(ids, BrokerState::Draining, true)
        .await?;
    let names = Vec::from_iter(ids.iter().map(i32::to_string)).join(", ");
    session.confirm(&format!("{action} broker {names}"))?;
    Ok(kafka
        .alter_broker_states(ids, BrokerState::Draining, false)
        .await?)
}

async fn follow_drain(kafka: &Client, ids: &[i32]) -> Result<()> {
    output::note("The drain continues after Ctrl-C. `broker uncordon` cancels it.");
    drain::wait(kafka, ids, &mut io::stderr(), io::stderr().is_terminal()).await
}

pub(super) async fn list(kafka: &Client, health: &Health, gaps: &mut Gaps) -> Result<Value> {
    // Count replicas in the log directories, because a topic listing would omit the topics that
    // the principal may not describe.
    let up = health
        .brokers
        .iter()
        .filter(|(_, (_, status))| *status == BrokerStatus::Up);
    let mut disks = BTreeMap::new();
    for (id, dirs) in
        join_all(up.map(async |(id, _)| (id, kafka.describe_log_dirs(*id).await))).await
    {
        if let Some(dirs) = gaps.take(&format!("the replicas of broker {id}"), dirs) {
            disks.insert(
                id,
                Vec::from_iter(dirs.into_iter().flat_map(|dir| dir.replicas)),
            );
        }
    }

    let balancer = match health.quorum {
        QuorumState::Led(_) => gaps.take("the states", drain::describe_balancer(kafka).await),
        QuorumState::Lost | QuorumState::Unknown => {
            gaps.add("the states: no active controller is known".to_owned());
            None
        }
    };
    let nodes = balancer.flatten().unwrap_or_default().nodes;

    let rows = health.brokers.iter().map(|(id, (broker, status))| {
        let status = match status {
            BrokerStatus::Up => "up",
            BrokerStatus::Isolated => "isolated",
            BrokerStatus::Refusing => "refusing",
            BrokerStatus::Unreachable(_) => "down",
        };
        let stored = disks.get(id);
        let node = nodes.iter().find(|node| node.id == *id);
        let state = node.map(|node| {
            if node.is_drained() {
                "drained"
            } else {
                drain::state_name(node.state)
            }
        });
        fields! {
            id: id,
            address: broker.address.to_string(),
            rack: broker.rack,
            status: status,
            state: state,
            demoted: node.map(|_| health.condition(*id).is_demoted()),
            replicas: node.map(|node| node.replicas as usize).or(stored.map(Vec::len)),
            size_bytes: stored.map(|all| all.iter().map(|replica| replica.size_bytes).sum::<i64>()),
        }
    });
    Ok(rows.collect())
}

fn find_reachable(health: &Health, id: i32) -> Result<&Broker> {
    let (broker, _) = health
        .brokers
        .get(&id)
        .with_context(|| format!("broker {id} does not exist"))?;
    ensure!(!health.is_unreachable(id), "broker {id} is unreachable");
    Ok(broker)
}

pub(super) async fn describe(
    kafka: &Client,
    health: &Health,
    id: i32,
    includes_defaults: bool,
    gaps: &mut Gaps,
) -> Result<Value> {
    let broker = find_reachable(health, id)?;

    let disks = kafka.describe_log_dirs(id).await.map(|dirs| {
        Value::from_iter(dirs.iter().map(|dir| {
            let replicas = (dir.error == ErrorCode::None).then_some(&dir.replicas);
            let size =
                replicas.map(|all| all.iter().map(|replica| replica.size_bytes).sum::<i64>());
            fields! {
                path: dir.path,
                online: replicas.is_some(),
                replicas: replicas.map(Vec::len),
                size_bytes: size,
                free_bytes: dir.usable_bytes,
                capacity_bytes: dir.total_bytes,
            }
        }))
    });

    let resource = broker_resource(Some(id));
    let settings = settings_of(kafka, &resource, includes_defaults).await;

    Ok(fields! {
        id: id,
        address: broker.address.to_string(),
        rack: broker.rack,
        disks: gaps.take(&format!("the disks of broker {id}"), disks),
        config: gaps.take(&format!("the settings of broker {id}"), settings),
    })
}
