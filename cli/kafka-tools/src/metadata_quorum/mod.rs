//! `kafka-metadata-quorum`: shows the members of the metadata quorum and their replication
//! progress, and adds or removes voters.

mod controllers;

use crate::connect::{self, BootstrapController, Connection};
use crate::failure::Failure;
use crate::{Output, args};
use clap::{ArgGroup, Args, Parser, Subcommand, value_parser};
use millrace_client::Client;
use millrace_client::admin::{Quorum, QuorumReplica};
use millrace_client::uuid::{self, Uuid};
use millrace_process::clock::now_ms;
use serde_json::json;

/// Inspect the metadata quorum, or change its voters.
#[derive(Debug, Parser)]
#[command(name = "kafka-metadata-quorum", infer_long_args = true)]
struct MetadataQuorumArgs {
    #[command(flatten)]
    connection: Connection<BootstrapController>,
    #[command(subcommand)]
    command: QuorumCommand,
}

#[derive(Debug, Subcommand)]
enum QuorumCommand {
    /// Show the state of the quorum or of its replicas.
    Describe(DescribeArgs),
    /// Add the controller whose server.properties is given as --command-config to the voters.
    AddController {
        /// Print the change without applying it.
        #[arg(long)]
        dry_run: bool,
    },
    /// Remove a controller from the voters.
    RemoveController(RemoveControllerArgs),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("view").required(true))]
struct DescribeArgs {
    /// Show the leader, epoch, high watermark, voters and observers.
    #[arg(long, group = "view")]
    status: bool,
    /// Show each replica's end offset, lag and last fetch time.
    #[arg(long, group = "view")]
    replication: bool,
    /// With --replication: show times as milliseconds ago instead of timestamps.
    #[arg(long, conflicts_with = "status")]
    human_readable: bool,
}

#[derive(Debug, Args)]
pub struct RemoveControllerArgs {
    /// The voter's node ID.
    #[arg(long, short = 'i', value_name = "id", value_parser = value_parser!(i32).range(0..))]
    controller_id: i32,
    /// The voter's directory ID.
    #[arg(long, short = 'd', value_name = "uuid", value_parser = uuid::parse)]
    controller_directory_id: Uuid,
    /// Print the change without applying it.
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: MetadataQuorumArgs = args::parse(args)?;
    let settings = args.connection.properties()?;
    let client = args
        .connection
        .client(&settings, connect::ADMIN_CLIENT_ID)?;
    match args.command {
        QuorumCommand::Describe(args) => describe(&client, &args, out).await,
        QuorumCommand::AddController { .. } if args.connection.command_config.is_none() => {
            Err(Failure::on_stderr(
                "add-controller needs --command-config with the new controller's server.properties",
            ))
        }
        QuorumCommand::AddController { dry_run } => {
            controllers::add(&client, &settings, dry_run, out).await
        }
        QuorumCommand::RemoveController(args) => controllers::remove(&client, &args, out).await,
    }
}

async fn describe(client: &Client, args: &DescribeArgs, out: &mut Output) -> Result<(), Failure> {
    let text = if args.status {
        let cluster_id = client.describe_cluster_id().await?;
        format_status(&cluster_id, &client.describe_quorum().await?)
    } else {
        let quorum = client.describe_quorum().await?;
        format_replication(&quorum, args.human_readable.then(now_ms))
    };
    Ok(write!(out, "{text}")?)
}

fn format_status(cluster_id: &str, quorum: &Quorum) -> String {
    let leader = quorum
        .voters
        .iter()
        .find(|voter| voter.id == quorum.leader)
        .cloned();
    let followers = || quorum.voters.iter().filter(|v| v.id != quorum.leader);
    let end = leader.as_ref().map_or(0, |leader| leader.log_end_offset);
    let slowest = followers().map(|voter| voter.log_end_offset).min();
    let max_lag = slowest.map_or(0, |slowest| end - slowest);
    let caught_up = leader.and_then(|leader| leader.last_caught_up_ms);
    let oldest = followers().map(|v| v.last_caught_up_ms.unwrap_or(-1)).min();
    // A follower that has never caught up has no lag time, which is shown as -1.
    let max_lag_ms = match (max_lag, caught_up, oldest) {
        (0, ..) | (_, None, _) | (.., None) => 0,
        (.., Some(-1)) => -1,
        (_, Some(now), Some(then)) => now - then,
    };
    let format_nodes = |replicas: &[QuorumReplica]| {
        let nodes: Vec<String> = replicas.iter().map(|r| format_node(quorum, r)).collect();
        format!("[{}]", nodes.join(", "))
    };
    format!(
        "ClusterId:              {cluster_id}\nLeaderId:               {}\nLeaderEpoch:            \
         {}\nHighWatermark:          {}\nMaxFollowerLag:         \
         {max_lag}\nMaxFollowerLagTimeMs:   {max_lag_ms}\nCurrentVoters:          \
         {}\nCurrentObservers:       {}\n",
        quorum.leader,
        quorum.leader_epoch,
        quorum.high_watermark,
        format_nodes(&quorum.voters),
        format_nodes(&quorum.observers),
    )
}

/// Formats a replica as Kafka does: JSON with a space after each comma.
fn format_node(quorum: &Quorum, replica: &QuorumReplica) -> String {
    let mut text = format!("{{\"id\": {}", replica.id);
    if !replica.directory.is_nil() {
        let directory = uuid::to_text(replica.directory);
        text.push_str(&format!(", \"directoryId\": {}", json!(directory)));
    }
    let endpoints = quorum.endpoints.get(&replica.id);
    if let Some(endpoints) = endpoints.filter(|endpoints| !endpoints.is_empty()) {
        let quoted: Vec<String> = endpoints.iter().map(|e| json!(e).to_string()).collect();
        text.push_str(&format!(", \"endpoints\": [{}]", quoted.join(", ")));
    }
    text.push('}');
    text
}

fn format_replication(quorum: &Quorum, now_ms: Option<i64>) -> String {
    let leader_end = quorum
        .voters
        .iter()
        .find(|voter| voter.id == quorum.leader)
        .map_or(0, |leader| leader.log_end_offset);
    let time = |ms: Option<i64>| match (ms, now_ms) {
        (None, _) => "-1".to_owned(),
        (Some(ms), None) => ms.to_string(),
        (Some(ms), Some(now)) => format!("{} ms ago", now - ms),
    };
    let row = |replica: &QuorumReplica, status: &str| {
        [
            replica.id.to_string(),
            uuid::to_text(replica.directory),
            replica.log_end_offset.to_string(),
            (leader_end - replica.log_end_offset).to_string(),
            time(replica.last_fetch_ms),
            time(replica.last_caught_up_ms),
            status.to_owned(),
        ]
    };
    let headers = [
        "NodeId",
        "DirectoryId",
        "LogEndOffset",
        "Lag",
        "LastFetchTimestamp",
        "LastCaughtUpTimestamp",
        "Status",
    ];
    let mut rows = vec![headers.map(str::to_owned)];
    let leader = quorum.voters.iter().filter(|v| v.id == quorum.leader);
    rows.extend(leader.map(|replica| row(replica, "Leader")));
    let followers = quorum.voters.iter().filter(|v| v.id != quorum.leader);
    rows.extend(followers.map(|replica| row(replica, "Follower")));
    rows.extend(quorum.observers.iter().map(|r| row(r, "Observer")));
    crate::table::padded(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quorum() -> Quorum {
        let replica = |id, end, caught_up| QuorumReplica {
            id,
            directory: Uuid::nil(),
            log_end_offset: end,
            last_fetch_ms: Some(caught_up),
            last_caught_up_ms: Some(caught_up),
        };
        Quorum {
            leader: 1,
            leader_epoch: 4,
            high_watermark: 136,
            voters: vec![replica(1, 143, 1_000), replica(2, 140, 900)],
            observers: Vec::new(),
            endpoints: [(1, vec!["CONTROLLER://127.0.0.1:45319".to_owned()])].into(),
        }
    }

    #[test]
    fn status_matches_kafka() {
        expect_test::expect![[r#"
            ClusterId:              Bja4BjeGTUas7RkT0PyB2A
            LeaderId:               1
            LeaderEpoch:            4
            HighWatermark:          136
            MaxFollowerLag:         3
            MaxFollowerLagTimeMs:   100
            CurrentVoters:          [{"id": 1, "endpoints": ["CONTROLLER://127.0.0.1:45319"]}, {"id": 2}]
            CurrentObservers:       []
        "#]]
        .assert_eq(&format_status("Bja4BjeGTUas7RkT0PyB2A", &quorum()));
    }

    #[test]
    fn replication_table_matches_kafka() {
        assert_eq!(
            format_replication(&quorum(), Some(1_024)),
            "NodeId\tDirectoryId           \
             \tLogEndOffset\tLag\tLastFetchTimestamp\tLastCaughtUpTimestamp\tStatus  \t\n1     \
             \tAAAAAAAAAAAAAAAAAAAAAA\t143         \t0  \t24 ms ago         \t24 ms ago            \
             \tLeader  \t\n2     \tAAAAAAAAAAAAAAAAAAAAAA\t140         \t3  \t124 ms ago        \
             \t124 ms ago           \tFollower\t\n"
        );
    }
}
