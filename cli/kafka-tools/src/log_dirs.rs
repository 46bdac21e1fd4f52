//! `kafka-log-dirs`: prints the replicas in each broker's log directories as one line of JSON.

use crate::Output;
use crate::args::{self, IdList};
use crate::connect::Connection;
use crate::failure::{Failure, exception_for_code};
use clap::Parser;
use millrace_client::admin::LogDir;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Report the size and lag of the replicas in each log directory, as JSON.
#[derive(Debug, Parser)]
#[command(name = "kafka-log-dirs")]
struct LogDirsArgs {
    #[command(flatten)]
    connection: Connection,
    /// Print the report. Required.
    #[arg(long = "describe", required = true)]
    _describe: bool,
    /// Report only on these topics. (default: all topics)
    #[arg(long, value_name = "topic,...")]
    topic_list: Option<String>,
    /// Report only on these brokers. (default: all brokers)
    #[arg(long, value_name = "id,...")]
    broker_list: Option<IdList>,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: LogDirsArgs = args::parse(args)?;
    let topics: BTreeSet<&str> = args
        .topic_list
        .as_deref()
        .unwrap_or_default()
        .split(',')
        .filter(|topic| !topic.is_empty())
        .collect();
    let requested = BTreeSet::from_iter(args.broker_list.unwrap_or_default().0);

    let client = args.connection.admin_client()?;
    let cluster = client.describe_cluster(false).await?;
    let known: BTreeSet<i32> = cluster.brokers.iter().map(|broker| broker.id).collect();
    let brokers = if requested.is_empty() {
        known.clone()
    } else {
        requested
    };
    let list = |ids: &BTreeSet<i32>| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    let unknown: BTreeSet<i32> = brokers.difference(&known).copied().collect();
    if !unknown.is_empty() {
        return Err(Failure::on_stderr(format!(
            "unknown brokers in --broker-list: {}; the cluster has brokers {}",
            list(&unknown),
            list(&known)
        )));
    }

    writeln!(out, "Querying brokers for log directories information")?;
    out.flush()?;
    let mut described = BTreeMap::new();
    for &broker in &brokers {
        described.insert(broker, client.describe_log_dirs(broker).await?);
    }
    // The report names the error of a directory whose replicas could not be listed.
    if !described.values().flatten().all(|dir| dir.error.is_none()) {
        crate::failure::mark_failed();
    }

    writeln!(
        out,
        "Received log directory information from brokers {}",
        list(&brokers)
    )?;
    writeln!(out, "{}", format_report(&described, &topics))?;
    Ok(())
}

fn format_report(described: &BTreeMap<i32, Vec<LogDir>>, topics: &BTreeSet<&str>) -> String {
    let brokers: Vec<String> = described
        .iter()
        .map(|(broker, dirs)| {
            let dirs: Vec<String> = dirs.iter().map(|dir| format_dir(dir, topics)).collect();
            format!("{{\"broker\":{broker},\"logDirs\":[{}]}}", dirs.join(","))
        })
        .collect();
    format!("{{\"brokers\":[{}],\"version\":1}}", brokers.join(","))
}

/// Formats one directory by hand, because a `serde_json` map would not keep Kafka's field order.
fn format_dir(dir: &LogDir, topics: &BTreeSet<&str>) -> String {
    let replicas = dir
        .replicas
        .iter()
        .filter(|replica| topics.is_empty() || topics.contains(&*replica.partition.topic));
    let partitions: Vec<String> = replicas
        .map(|replica| {
            format!(
                "{{\"partition\":{},\"size\":{},\"offsetLag\":{},\"isFuture\":{}}}",
                json!(replica.partition.to_string()),
                replica.size_bytes,
                replica.offset_lag,
                replica.is_future
            )
        })
        .collect();
    let error = if dir.error.is_none() {
        Value::Null
    } else {
        json!(
            exception_for_code(dir.error)
                .rsplit('.')
                .next()
                .unwrap_or_default()
        )
    };
    format!(
        "{{\"partitions\":[{}],\"error\":{error},\"logDir\":{}}}",
        partitions.join(","),
        json!(dir.path)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use millrace_client::TopicPartition;
    use millrace_client::admin::LogDirReplica;
    use millrace_client::wire::ErrorCode;

    #[test]
    fn report_is_one_line_of_json() {
        let replica = |topic: &str| LogDirReplica {
            partition: TopicPartition::new(topic, 0),
            size_bytes: 10,
            remote_size_bytes: None,
            offset_lag: 0,
            is_future: false,
        };
        let dir = LogDir {
            path: "/data".to_owned(),
            error: ErrorCode::None,
            total_bytes: None,
            usable_bytes: None,
            replicas: vec![replica("a"), replica("b")],
        };
        let failed = LogDir {
            path: "/gone".to_owned(),
            error: ErrorCode::KafkaStorageError,
            replicas: Vec::new(),
            ..dir.clone()
        };
        let described = BTreeMap::from([(1, vec![dir, failed])]);
        expect![[r#"{"brokers":[{"broker":1,"logDirs":[{"partitions":[{"partition":"a-0","size":10,"offsetLag":0,"isFuture":false}],"error":null,"logDir":"/data"},{"partitions":[],"error":"KafkaStorageException","logDir":"/gone"}]}],"version":1}"#]]
            .assert_eq(&format_report(&described, &BTreeSet::from(["a"])));
    }
}
