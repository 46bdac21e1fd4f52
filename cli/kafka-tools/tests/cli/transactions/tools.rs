//! Tests of `kafka-transactions` and of the transaction options of other tools.

use super::{Cluster, with_cluster, write};
use millrace_client::consumer::Isolation::ReadCommitted;
use millrace_client::producer::TransactionProtocol;
use std::process::{Command, Output, Stdio};

fn run_tool(cluster: &Cluster, line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_millrace-tools"))
        .args(line.split_whitespace())
        .args(["--bootstrap-server", cluster.bootstrap.as_str()])
        .stdin(Stdio::null())
        .output()
        .expect("run the tool")
}

/// Runs a tool that must succeed, and returns its lines with single spaces between the columns.
fn lines(cluster: &Cluster, line: &str) -> Vec<String> {
    let output = run_tool(cluster, line);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{line}: {stderr}");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let columns = |row: &str| row.split_whitespace().collect::<Vec<_>>().join(" ");
    stdout.lines().map(columns).collect()
}

fn error(cluster: &Cluster, line: &str) -> String {
    let output = run_tool(cluster, line);
    assert_eq!(output.status.code(), Some(1), "{line}");
    String::from_utf8_lossy_owned(output.stderr)
}

#[test]
fn open_transaction_is_listed_described_and_terminated() {
    with_cluster(TransactionProtocol::V2, async |cluster| {
        let tool = |line: &str| lines(cluster, &format!("kafka-transactions {line}"));
        let mut producer = cluster.producer("t").await;
        write(&mut producer, &["a", "b"], "open").await;
        let id = producer.identity().producer_id;

        let header = "TransactionalId Coordinator ProducerId TransactionState";
        assert_eq!(
            tool("list"),
            [header.to_owned(), format!("t 1 {id} Ongoing")]
        );
        assert_eq!(tool("list --transactional-id-pattern x.*"), [header]);
        assert_eq!(tool("list --duration-filter 3600000"), [header]);
        let row = tool("describe --transactional-id t").remove(1);
        assert!(
            row.starts_with(&format!("1 t {id} 0 Ongoing 60000 ")),
            "{row}"
        );
        assert!(row.ends_with(" a-0,b-0"), "{row}");
        let unknown = error(cluster, "kafka-transactions describe --transactional-id x");
        assert!(
            unknown.starts_with("cannot describe transactional ID x: "),
            "{unknown}"
        );
        let row = tool("describe-producers --topic a --partition 0").remove(1);
        assert!(
            row.starts_with(&format!("{id} 0 -1 0 ")) && row.ends_with(" 0"),
            "{row}"
        );
        // The transaction is old enough, but its coordinator will end it.
        let hanging = tool("find-hanging --broker-id 1 --max-transaction-timeout 0");
        assert_eq!(hanging.len(), 1, "{hanging:?}");

        assert!(tool("forceTerminateTransaction --transactionalId t").is_empty());
        assert!(producer.commit().await.expect_err("fenced").is_fenced());
        assert!(cluster.read("a", ReadCommitted).await.is_empty());
        assert!(tool("force-terminate --transactional-id t").is_empty());
    });
}

#[test]
fn abort_ends_a_transaction_in_one_partition() {
    with_cluster(TransactionProtocol::V1, async |cluster| {
        let mut producer = cluster.producer("t").await;
        write(&mut producer, &["a", "b"], "open").await;
        let abort = "kafka-transactions abort --topic a --partition 0 --start-offset";
        let missing = error(cluster, &format!("{abort} 5"));
        assert!(
            missing.starts_with("no open transaction starts at offset 5"),
            "{missing}"
        );
        assert!(lines(cluster, &format!("{abort} 0")).is_empty());
        assert!(cluster.read("a", ReadCommitted).await.is_empty());
        assert_eq!(cluster.end_offset("b", ReadCommitted).await, 0);
    });
}

#[test]
fn perf_test_commits_and_the_console_consumer_skips_aborted_records() {
    with_cluster(TransactionProtocol::V2, async |cluster| {
        let mut producer = cluster.producer("t").await;
        write(&mut producer, &["a"], "aborted").await;
        producer
            .close()
            .await
            .expect("closing aborts the transaction");
        let report = lines(
            cluster,
            "kafka-producer-perf-test --topic a --num-records 3 --payload-monotonic --throughput \
             50 --transaction-duration-ms 1",
        );
        assert!(report[0].starts_with("3 records sent"), "{report:?}");
        let consumed = lines(
            cluster,
            "kafka-console-consumer --topic a --partition 0 --offset earliest --max-messages 3 \
             --timeout-ms 20000 --isolation-level read_committed",
        );
        assert_eq!(consumed, ["0", "1", "2"]);
        let rejected = error(
            cluster,
            "kafka-console-producer --topic a --command-property transactional.id=t",
        );
        assert!(rejected.starts_with("transactional.id=t: "), "{rejected}");
    });
}
