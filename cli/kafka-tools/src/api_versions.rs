//! `kafka-broker-api-versions`: lists the API versions each broker supports, and the version these
//! tools would use.

use crate::connect::Connection;
use crate::failure::{Failure, describe_error, mark_failed};
use crate::{Output, args};
use clap::Parser;
use millrace_client::Versions;
use millrace_client::wire::ApiKey;
use std::fmt::Write as _;

/// List the protocol APIs and versions that each broker supports.
#[derive(Debug, Parser)]
#[command(name = "kafka-broker-api-versions")]
struct ApiVersionsArgs {
    #[command(flatten)]
    connection: Connection,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ApiVersionsArgs = args::parse(args)?;
    let properties = args.connection.properties()?;
    let client = args.connection.client(&properties, "admin")?;
    let cluster = client.describe_cluster(false).await?;
    let metadata = client
        .retry("metadata", || async {
            client
                .refresh(millrace_client::TopicSelection::None, false)
                .await
        })
        .await?;
    for broker in &cluster.brokers {
        let rack = broker.rack.as_deref().unwrap_or("null");
        write!(
            out,
            "{}:{} (id: {} rack: {rack} isFenced: {}) -> ",
            broker.host, broker.port, broker.id, broker.is_fenced
        )?;
        if !metadata.brokers.contains_key(&broker.id) {
            mark_failed();
            writeln!(out, "ERROR: the broker is not in the cluster's metadata")?;
            continue;
        }
        match client.broker_versions(broker.id).await {
            Ok(versions) => writeln!(out, "{}", format_versions(&versions))?,
            Err(error) => {
                mark_failed();
                writeln!(out, "ERROR: {}", describe_error(&error))?;
            }
        }
    }
    Ok(())
}

/// Formats one line for each API known to the broker or this client, such as `Produce(0): 0 to 13
/// [usable: 12],`.
fn format_versions(versions: &Versions) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut unknown: Vec<String> = Vec::new();
    for &api in ApiKey::ALL {
        let key = i16::from(api);
        let Some((_, min, max)) = versions.iter().find(|(known, _, _)| *known == key) else {
            if is_client_api(api) {
                lines.push(format!("{api}({key}): UNSUPPORTED"));
            }
            continue;
        };
        let usable = match versions.choose(api, i16::MAX) {
            Some(usable) => format!("[usable: {usable}]"),
            None if max < *api.versions().start() => "[unusable: node too old]".to_owned(),
            None => "[unusable: node too new]".to_owned(),
        };
        lines.push(format!("{api}({key}): {} {usable}", format_range(min, max)));
    }
    for (key, min, max) in versions
        .iter()
        .filter(|(key, _, _)| ApiKey::try_from(*key).is_err())
    {
        unknown.push(format!("UNKNOWN({key}): {}", format_range(min, max)));
    }
    lines.extend(unknown);
    let mut text = "(\n".to_owned();
    let last = lines.len().saturating_sub(1);
    for (index, line) in lines.iter().enumerate() {
        let _ = writeln!(text, "\t{line}{}", if index == last { "" } else { "," });
    }
    text.push(')');
    text
}

fn format_range(min: i16, max: i16) -> String {
    if min == max {
        min.to_string()
    } else {
        format!("{min} to {max}")
    }
}

/// Returns whether clients may use this API. Inter-broker and controller APIs are not reported as
/// unsupported.
fn is_client_api(api: ApiKey) -> bool {
    let inter_broker = [
        ApiKey::Vote,
        ApiKey::BeginQuorumEpoch,
        ApiKey::EndQuorumEpoch,
        ApiKey::AlterPartition,
        ApiKey::Envelope,
        ApiKey::FetchSnapshot,
        ApiKey::BrokerRegistration,
        ApiKey::BrokerHeartbeat,
        ApiKey::AllocateProducerIds,
        ApiKey::ControllerRegistration,
        ApiKey::AssignReplicasToDirs,
        ApiKey::UpdateRaftVoter,
    ];
    !api.versions().is_empty() && !inter_broker.contains(&api)
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::wire::messages::ApiVersionsResponse;
    use millrace_client::wire::messages::api_versions_response::ApiVersion;

    #[test]
    fn each_api_shows_its_range_and_usable_version() {
        let mut response = ApiVersionsResponse::default();
        for (key, min, max) in [(0, 0, 99), (1, 4, 4), (2, 0, 0), (999, 0, 2)] {
            let mut api = ApiVersion::default();
            (api.api_key, api.min_version, api.max_version) = (key, min, max);
            response.api_keys.push(api);
        }
        let text = format_versions(&Versions::from_response(&response));
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "(");
        assert_eq!(lines[1], "\tProduce(0): 0 to 99 [usable: 13],");
        assert_eq!(lines[2], "\tFetch(1): 4 [usable: 4],");
        assert_eq!(lines[3], "\tListOffsets(2): 0 [unusable: node too old],");
        assert_eq!(lines[4], "\tMetadata(3): UNSUPPORTED,");
        assert_eq!(lines[lines.len() - 2..], ["\tUNKNOWN(999): 0 to 2", ")"]);
        assert!(!text.contains("Vote(52)"));
    }
}
