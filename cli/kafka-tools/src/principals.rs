//! `millrace-principals`: shows or releases what one principal holds on all brokers.

use crate::connect::Connection;
use crate::failure::Failure;
use crate::{Output, args, table};
use clap::{ArgGroup, Parser};
use futures_util::future::join_all;
use millrace_client::wire::features::MILLRACE_VERSION;
use millrace_client::wire::messages::{
    ReleasePrincipalRequest, ReleasePrincipalResponse, StrBytes,
};
use millrace_client::{Client, Error, TopicSelection};
use std::collections::BTreeMap;
use std::time::Duration;

/// A release continues where an attempt that timed out has stopped.
const MAX_ATTEMPTS: usize = 3;
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Show or release the connections, transactions and group state of one principal.
#[derive(Debug, Parser)]
#[command(name = "millrace-principals", group = ArgGroup::new("action").required(true))]
struct PrincipalsArgs {
    #[command(flatten)]
    connection: Connection,
    /// The principal, as ACLs name it.
    #[arg(long, value_name = "User:name")]
    principal: String,
    /// Show what the principal holds on each broker.
    #[arg(long, group = "action")]
    describe: bool,
    /// Close its connections, abort its transactions, delete its transactional IDs and remove its
    /// group members. Deny the principal first, or its clients take everything again.
    #[arg(long, group = "action")]
    release: bool,
    /// Also delete its committed offsets, in groups that no other principal uses.
    #[arg(long, conflicts_with = "describe")]
    delete_offsets: bool,
    /// Also delete the configs that it has set on groups that no other principal uses.
    #[arg(long, conflicts_with = "describe")]
    delete_group_configs: bool,
}

/// Each broker's response, or the reason why there is none.
type Responses = BTreeMap<i32, Result<ReleasePrincipalResponse, String>>;

/// The amount of each resource, by broker and name.
type Counts = BTreeMap<(i32, String), i64>;

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: PrincipalsArgs = args::parse(args)?;
    let request = ReleasePrincipalRequest::default()
        .with_principal(StrBytes::from_string(args.principal.clone()))
        .with_describe_only(args.describe)
        .with_delete_offsets(args.delete_offsets)
        .with_delete_group_configs(args.delete_group_configs);
    let client = args.connection.admin_client()?;
    check_support(&client).await?;
    let (counts, problems) =
        collect(args.release, async || send_to_all(&client, &request).await).await?;
    let mut rows = vec![["BROKER", "RESOURCE", "COUNT"].map(String::from)];
    for ((broker, resource), count) in counts {
        rows.push([broker.to_string(), resource, count.to_string()]);
    }
    if rows.len() > 1 {
        write!(out, "{}", table::padded(&rows))?;
    } else if problems.is_empty() && args.release {
        writeln!(out, "Nothing to release for {}.", args.principal)?;
    } else if problems.is_empty() {
        writeln!(out, "{} holds nothing.", args.principal)?;
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(Failure::on_stderr(format!(
        "{}\nThe result is incomplete. It is safe to repeat the command.",
        problems.join("\n")
    )))
}

async fn check_support(client: &Client) -> Result<(), Failure> {
    // ApiVersions does not list this API, and a broker that lacks it would close the connection.
    let features = client.describe_features().await?;
    if !features.by_name.contains_key(MILLRACE_VERSION.name) {
        return Err(Failure::on_stderr("This tool requires a Millrace cluster."));
    }
    Ok(())
}

/// Repeats `send` while its result is incomplete. Returns the counts, and the problems of the last
/// attempt.
async fn collect(
    is_release: bool,
    mut send: impl AsyncFnMut() -> Result<Responses, Failure>,
) -> Result<(Counts, Vec<String>), Failure> {
    let mut counts = Counts::new();
    let mut attempts = 0;
    loop {
        let responses = send().await?;
        attempts += 1;
        // The released amounts add up, but each attempt counts again what is still held.
        counts.retain(|(_, resource), _| is_release && !resource.starts_with("kept-"));
        for (broker, response) in &responses {
            for resource in response.iter().flat_map(|response| &response.resources) {
                *counts
                    .entry((*broker, resource.name.to_string()))
                    .or_default() += resource.count;
            }
        }
        let problems = problems(&responses);
        if problems.is_empty()
            || attempts == MAX_ATTEMPTS
            || responses.values().flatten().any(is_final_error)
        {
            return Ok((counts, problems));
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

fn is_final_error(response: &ReleasePrincipalResponse) -> bool {
    Error::check(response.error_code, None).is_err_and(|error| !error.is_retriable())
}

async fn send_to_all(
    client: &Client,
    request: &ReleasePrincipalRequest,
) -> Result<Responses, Failure> {
    let cluster = client.describe_cluster(true).await?;
    client.refresh(TopicSelection::None, false).await?;
    let send = async |broker| client.broker(broker).await?.send_version(0, request).await;
    let responses = cluster.brokers.iter().map(async |broker| {
        let response = if broker.is_fenced {
            Err("it is down".to_owned())
        } else {
            send(broker.id).await.map_err(|error| error.to_string())
        };
        (broker.id, response)
    });
    Ok(join_all(responses).await.into_iter().collect())
}

/// Returns a line for each broker that failed, or else for each partition that all brokers skipped.
fn problems(responses: &Responses) -> Vec<String> {
    let mut problems = Vec::new();
    let mut skip_counts: BTreeMap<(&str, i32), usize> = BTreeMap::new();
    for (broker, response) in responses {
        let response = match response {
            Ok(response) => response,
            Err(reason) => {
                problems.push(format!("Broker {broker} did not answer: {reason}"));
                continue;
            }
        };
        if let Err(error) = Error::check(response.error_code, response.error_message.as_deref()) {
            problems.push(format!("Broker {broker} failed: {error}"));
            continue;
        }
        for (topic, skipped) in [
            ("__consumer_offsets", &response.skipped_group_partitions),
            (
                "__transaction_state",
                &response.skipped_transaction_partitions,
            ),
        ] {
            for index in skipped {
                *skip_counts.entry((topic, *index)).or_default() += 1;
            }
        }
    }
    skip_counts.retain(|_, count| *count == responses.len());
    for (topic, index) in skip_counts.into_keys() {
        problems.push(format!("No broker coordinated {topic}-{index}."));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::wire::ErrorCode;
    use millrace_client::wire::messages::release_principal_response::PrincipalResource;

    /// Returns the counts and the number of problems if a broker answers with these errors in turn.
    async fn collect_with(is_release: bool, errors: &[ErrorCode]) -> (Vec<i64>, usize) {
        let resources = ["group-members", "kept-offsets"].map(|name| {
            let name = StrBytes::from_static_str(name);
            PrincipalResource::default().with_name(name).with_count(1)
        });
        let mut errors = errors.iter();
        let send = async || {
            let response = ReleasePrincipalResponse::default()
                .with_error_code(errors.next().expect("no further attempt").code())
                .with_resources(resources.to_vec());
            Ok(Responses::from([(1, Ok(response))]))
        };
        let Ok((counts, problems)) = collect(is_release, send).await else {
            panic!("no attempt failed");
        };
        (counts.into_values().collect(), problems.len())
    }

    #[tokio::test]
    async fn incomplete_result_is_retried_and_only_released_amounts_add_up() {
        let moving = ErrorCode::NotCoordinator;
        let denied = ErrorCode::ClusterAuthorizationFailed;
        let once = [moving, ErrorCode::None];
        assert_eq!(collect_with(true, &once).await, (vec![2, 1], 0));
        assert_eq!(collect_with(false, &once).await, (vec![1, 1], 0));
        assert_eq!(collect_with(true, &[moving; 3]).await, (vec![3, 1], 1));
        assert_eq!(collect_with(true, &[denied]).await, (vec![1, 1], 1));
    }

    #[test]
    fn missing_broker_or_coordinator_is_a_failure() {
        let skipping = |skipped| {
            Ok(ReleasePrincipalResponse::default().with_skipped_group_partitions(skipped))
        };
        let with_second = |second| problems(&[(1, skipping(vec![1])), (2, second)].into());
        assert!(with_second(skipping(vec![0])).is_empty());
        assert_eq!(
            with_second(skipping(vec![0, 1])),
            ["No broker coordinated __consumer_offsets-1."]
        );
        assert_eq!(
            with_second(Err("it is down".to_owned())),
            ["Broker 2 did not answer: it is down"]
        );
    }
}
