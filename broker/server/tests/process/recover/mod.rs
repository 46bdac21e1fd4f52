//! Tests of `millrace recover`, which restores service after a majority of the brokers are lost
//! with their disks. The tool must report what is at risk, change nothing without confirmation,
//! keep everything the survivors have, and fence lost brokers that return with newer data.
//! `backup.rs` covers the case with no survivors.

mod backup;
mod strays;
use crate::support::multi_broker;
use crate::support::server;

use multi_broker::{
    Brokers, TIMEOUT, assert_contains_numbers, create_topic, expect_failure, expect_success,
    produce, wait_in_sync,
};
use server::ServerProcess;
use std::time::{Duration, Instant};

const TOPIC: &str = "kept";
const WIDE: &str = "wide";
const RECORDS: u64 = 300;

/// The broker that survives when two of three are lost.
const SURVIVOR: usize = 1;

fn wait_for(description: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(
            Instant::now() < deadline,
            "timed out after {TIMEOUT:?} waiting for {description}"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn is_serving(broker: &ServerProcess) -> bool {
    broker.log().contains("\"message\":\"serving\"")
}

/// Returns the tool's JSON report on the contents of a broker's directories.
fn recovery_report(brokers: &Brokers, n: usize) -> String {
    expect_success(&brokers.tool(n, &["recover"], &["--json"], ""))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_of_three_brokers_recovers_and_rebuilds_the_others() {
    let brokers = Brokers::new(3);
    let mut running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1, 2]));
    let client = brokers.client_for(&[0, 1, 2]);
    create_topic(&client, TOPIC, &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]], &[]).await;
    for partition in 0..3 {
        produce(&client, TOPIC, partition, 0..RECORDS).await;
    }
    // Wait for full replication. Records acknowledged without the survivor would be unrecoverable.
    wait_in_sync(&client, TOPIC, 3).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    for lost in [0, 2] {
        drop(running[lost].take());
        brokers.lose_disk(lost);
    }

    let recover = |extra_args: &[&str], stdin: &str| {
        tokio::task::block_in_place(|| brokers.tool(SURVIVOR, &["recover"], extra_args, stdin))
    };
    let rejected = expect_failure(&recover(&["--lost", "0,2", "--yes"], ""));
    assert!(rejected.contains("stop it first"), "{rejected}");
    drop(running[SURVIVOR].take());
    let alone = brokers.spawn(SURVIVOR);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(
        !is_serving(&alone),
        "the broker must not serve without a majority: {}",
        alone.log()
    );
    drop(alone);

    let before = recovery_report(&brokers, SURVIVOR);
    let output = expect_success(&recover(&["--lost", "0,2", "--dry-run", "--verbose"], ""));
    println!("{output}");
    for expected in [
        "The metadata continues from broker 1, because its majority is lost",
        "kept-0: continues from the replica on broker 1 at offset 300",
        "kept-2: continues from the replica on broker 1 at offset 300",
        "Nothing was changed",
    ] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
    let unconfirmed = expect_failure(&recover(&["--lost", "0,2"], "yes\n"));
    assert!(unconfirmed.contains("nothing was changed"), "{unconfirmed}");
    // Brokers not listed in `--lost` are assumed to be intact, so two of three still form a
    // majority.
    for args in [&["--lost", "0"][..], &[]] {
        let output = expect_success(&recover(args, ""));
        assert!(
            output.contains("Nothing to do on a stopped broker"),
            "{output}"
        );
    }
    assert_eq!(
        recovery_report(&brokers, SURVIVOR),
        before,
        "nothing was changed"
    );

    let stdin = format!("{}\n", brokers.cluster_id);
    let done = expect_success(&recover(&["--lost", "0,2"], &stdin));
    assert!(done.contains("Done. Start this broker"), "{done}");
    let repeated = expect_success(&recover(&["--lost", "0,2", "--yes"], ""));
    assert!(repeated.contains("Nothing to do"), "{repeated}");

    let survivor = tokio::task::block_in_place(|| brokers.start(SURVIVOR));
    let client = brokers.client_for(&[SURVIVOR]);
    for partition in 0..3 {
        assert_contains_numbers(&client, TOPIC, partition, RECORDS).await;
        produce(&client, TOPIC, partition, RECORDS..RECORDS + 50).await;
    }

    // The lost brokers return with their old disks. Together they could elect a leader.
    let mut returned = Vec::new();
    for lost in [0, 2] {
        std::fs::rename(brokers.dirs[lost].path().join("aside"), brokers.data(lost))
            .expect("restore data directory");
        returned.push(brokers.spawn(lost));
    }
    tokio::task::block_in_place(|| {
        for broker in &returned {
            // Wait for the fatal error message, which may come during or after startup.
            wait_for("the fenced broker to exit", || {
                broker.log().contains("\nmillrace: ")
            });
            let log = broker.log();
            assert!(log.contains("this broker was fenced"), "{log}");
        }
    });
    drop(returned);

    for lost in [0, 2] {
        brokers.lose_disk(lost);
        brokers.format(lost);
    }
    let mut running = tokio::task::block_in_place(|| brokers.start_all(&[0, 2]));
    wait_in_sync(&client, TOPIC, 3).await;
    // Wait until the rebuilt brokers are voters, so that the metadata quorum survives without the
    // survivor.
    let deadline = std::time::Instant::now() + Duration::from_secs(60);
    loop {
        let quorum = client.describe_quorum().await;
        match quorum {
            Ok(quorum) if quorum.voters.len() == 3 => break,
            quorum => assert!(std::time::Instant::now() < deadline, "{quorum:?}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    drop(survivor);
    let client = brokers.client_for(&[0, 2]);
    for partition in 0..3 {
        assert_contains_numbers(&client, TOPIC, partition, RECORDS + 50).await;
        produce(&client, TOPIC, partition, RECORDS + 50..RECORDS + 60).await;
    }
    running.clear();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_survivors_of_five_agree_on_recovery() {
    let brokers = Brokers::new(5);
    let all = [0, 1, 2, 3, 4];
    let mut running = tokio::task::block_in_place(|| brokers.start_all(&all));
    let client = brokers.client_for(&all);
    let assignment: [&[i32]; 4] = [&[0, 1, 2], &[2, 3, 1], &[2, 3, 4], &[3, 2, 0]];
    create_topic(&client, TOPIC, &assignment, &[]).await;
    create_topic(&client, WIDE, &[&[4, 3, 2, 1, 0]], &[]).await;
    for partition in 0..4 {
        produce(&client, TOPIC, partition, 0..RECORDS).await;
    }
    produce(&client, WIDE, 0, 0..RECORDS).await;
    wait_in_sync(&client, TOPIC, 3).await;
    wait_in_sync(&client, WIDE, 5).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    running.iter_mut().for_each(|broker| drop(broker.take()));
    for lost in [2, 3, 4] {
        brokers.lose_disk(lost);
    }

    let recover = |n: usize, extra_args: &[&str]| {
        let arguments = [&["--lost", "2,3,4"], extra_args].concat();
        tokio::task::block_in_place(|| brokers.tool(n, &["recover"], &arguments, ""))
    };
    let missing_report = expect_failure(&recover(0, &["--yes"]));
    assert!(
        missing_report.contains("reports from brokers 1 are needed"),
        "{missing_report}"
    );
    let reports: Vec<String> = (0..2)
        .map(|n| {
            let path = brokers.dirs[n].path().join("report.json");
            std::fs::write(&path, recovery_report(&brokers, n)).expect("write report");
            path.display().to_string()
        })
        .collect();
    let reports = reports.join(",");
    for n in 0..2 {
        let output = expect_success(&recover(n, &["--reports", &reports, "--yes"]));
        println!("{output}");
        assert!(
            output.contains("kept-2: no surviving broker has a copy"),
            "{output}"
        );
        assert!(
            output.contains("have a majority, and stay as they are: 1"),
            "kept-0 has a majority: {output}"
        );
    }
    let repeated = expect_success(&recover(0, &["--reports", &reports, "--yes"]));
    assert!(repeated.contains("has been recovered since"), "{repeated}");

    let _running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1]));
    let client = brokers.client_for(&[0, 1]);
    for (topic, partition) in [(TOPIC, 0), (TOPIC, 1), (TOPIC, 3), (WIDE, 0)] {
        assert_contains_numbers(&client, topic, partition, RECORDS).await;
        produce(&client, topic, partition, RECORDS..RECORDS + 10).await;
    }
    // Both survivors are in sync again: the recreated replica was rebuilt from the one that was
    // kept.
    wait_in_sync(&client, WIDE, 2).await;
}
