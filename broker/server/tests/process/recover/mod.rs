//! The majority of a cluster is lost with its disks, and `millrace recover` makes what is left of it go on: it says what is at risk, changes
//! nothing unasked, loses nothing that the survivors had, and lets nobody back in who knows more. `backup.rs`: where nobody is left.

mod backup;
use crate::support::server;
use crate::support::several;

use server::ServerProcess;
use several::{Brokers, PATIENCE, create, failed, holds, in_sync, produce, succeeded};
use std::time::{Duration, Instant};

const TOPIC: &str = "kept";
const WIDE: &str = "wide";
const RECORDS: u64 = 300;

/// Two of three are lost.
const SURVIVOR: usize = 1;

fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < deadline, "waited {PATIENCE:?} for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn serves(broker: &ServerProcess) -> bool {
    broker.log().contains("\"message\":\"serving\"")
}

/// What its directories hold, as the tool says.
fn held(brokers: &Brokers, n: usize) -> String {
    succeeded(&brokers.tool(n, &["recover"], &["--json"], ""))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_of_three_goes_on_alone_and_fills_the_others_again() {
    let brokers = Brokers::new(3);
    let mut running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1, 2]));
    let client = brokers.client_of(&[0, 1, 2]);
    create(&client, TOPIC, &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]], &[]).await;
    for partition in 0..3 {
        produce(&client, TOPIC, partition, 0..RECORDS).await;
    }
    // All three have it all: what they acknowledged without the survivor nobody could find again.
    in_sync(&client, TOPIC, 3).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    for lost in [0, 2] {
        drop(running[lost].take());
        brokers.lose(lost);
    }

    let recover = |more: &[&str], typed: &str| {
        tokio::task::block_in_place(|| brokers.tool(SURVIVOR, &["recover"], more, typed))
    };
    let refused = failed(&recover(&["--lost", "0,2", "--yes"], ""));
    assert!(refused.contains("a broker runs on"), "{refused}");
    drop(running[SURVIVOR].take());
    let alone = brokers.spawn(SURVIVOR);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(!serves(&alone), "it has no majority: {}", alone.log());
    drop(alone);

    let before = held(&brokers, SURVIVOR);
    let told = succeeded(&recover(&["--lost", "0,2", "--dry-run", "--verbose"], ""));
    println!("{told}");
    for expected in [
        "metadata: voters broker",
        "the majority is gone",
        "topic kept: 3 partitions have lost their majority: kept-0, kept-1, kept-2",
        "900 records are here and stay",
        "4 replicas decide alone",
        "Nothing was changed",
    ] {
        assert!(told.contains(expected), "{expected}: {told}");
    }
    let unsure = failed(&recover(&["--lost", "0,2"], "yes\n"));
    assert!(unsure.contains("nothing was changed"), "{unsure}");
    // Two of three are a majority, wherever the second is; and nobody is lost who is not named.
    for fewer in [&["--lost", "0"][..], &[]] {
        let told = succeeded(&recover(fewer, ""));
        assert!(told.contains("Nothing is to be done"), "{told}");
    }
    assert_eq!(held(&brokers, SURVIVOR), before, "nothing was changed");

    let typed = format!("{}\n", brokers.cluster_id);
    let done = succeeded(&recover(&["--lost", "0,2"], &typed));
    assert!(done.contains("Done. Start this broker"), "{done}");
    // As if it had been interrupted just before its end.
    let written = brokers.data(SURVIVOR).join("recovery.json");
    let text = std::fs::read_to_string(&written).expect("it is there");
    let begun = text.replace("\"stage\": \"done\"", "\"stage\": \"begun\"");
    assert_ne!(text, begun);
    std::fs::write(&written, begun).expect("written");
    let early = brokers.spawn(SURVIVOR);
    tokio::task::block_in_place(|| {
        wait_for("the reason why it does not start", || {
            early.log().contains("is not done")
        });
    });
    drop(early);
    let done = succeeded(&recover(&["--yes"], ""));
    assert!(done.contains("finished as it was begun"), "{done}");

    let survivor = tokio::task::block_in_place(|| brokers.start(SURVIVOR));
    let log = survivor.log();
    assert!(log.contains("RECOVERED by `millrace recover`"), "{log}");
    let client = brokers.client_of(&[SURVIVOR]);
    for partition in 0..3 {
        holds(&client, TOPIC, partition, RECORDS).await;
        produce(&client, TOPIC, partition, RECORDS..RECORDS + 50).await;
    }

    // They are back after all, and could elect one another.
    let mut back = Vec::new();
    for lost in [0, 2] {
        std::fs::rename(brokers.dirs[lost].path().join("aside"), brokers.data(lost))
            .expect("moved");
        back.push(brokers.spawn(lost));
    }
    tokio::task::block_in_place(|| {
        for broker in &back {
            // The program's last words, while it starts or later.
            wait_for("a broker that was given up to stop", || {
                broker.log().contains("\nmillrace: ")
            });
            let log = broker.log();
            assert!(log.contains("this broker was given up"), "{log}");
        }
    });
    drop(back);

    for lost in [0, 2] {
        brokers.lose(lost);
        brokers.format(lost);
    }
    let mut running = tokio::task::block_in_place(|| brokers.start_all(&[0, 2]));
    in_sync(&client, TOPIC, 3).await;
    // Two of three vote on the metadata when these do.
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
    let client = brokers.client_of(&[0, 2]);
    for partition in 0..3 {
        holds(&client, TOPIC, partition, RECORDS + 50).await;
        produce(&client, TOPIC, partition, RECORDS + 50..RECORDS + 60).await;
    }
    running.clear();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_five_agree_on_what_is_left() {
    let brokers = Brokers::new(5);
    let all = [0, 1, 2, 3, 4];
    let mut running = tokio::task::block_in_place(|| brokers.start_all(&all));
    let client = brokers.client_of(&all);
    let assignment: [&[i32]; 4] = [&[0, 1, 2], &[2, 3, 1], &[2, 3, 4], &[3, 2, 0]];
    create(&client, TOPIC, &assignment, &[]).await;
    create(&client, WIDE, &[&[4, 3, 2, 1, 0]], &[]).await;
    for partition in 0..4 {
        produce(&client, TOPIC, partition, 0..RECORDS).await;
    }
    produce(&client, WIDE, 0, 0..RECORDS).await;
    in_sync(&client, TOPIC, 3).await;
    in_sync(&client, WIDE, 5).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    running.iter_mut().for_each(|broker| drop(broker.take()));
    for lost in [2, 3, 4] {
        brokers.lose(lost);
    }

    let recover = |n: usize, more: &[&str]| {
        let arguments = [&["--lost", "2,3,4"], more].concat();
        tokio::task::block_in_place(|| brokers.tool(n, &["recover"], &arguments, ""))
    };
    let unheard = failed(&recover(0, &["--yes"]));
    assert!(unheard.contains("what brokers 1 hold"), "{unheard}");
    let reports: Vec<String> = (0..2)
        .map(|n| {
            let path = brokers.dirs[n].path().join("report.json");
            std::fs::write(&path, held(&brokers, n)).expect("written");
            path.display().to_string()
        })
        .collect();
    let reports = reports.join(",");
    for n in 0..2 {
        let told = succeeded(&recover(n, &["--reports", &reports, "--yes"]));
        println!("{told}");
        assert!(
            told.contains("GONE: no replica is left of 1 partitions: kept-2"),
            "{told}"
        );
        assert!(told.contains("1 groups"), "kept-0 has a majority: {told}");
    }
    // What one of them held is not that any more.
    let stale = failed(&recover(0, &["--reports", &reports, "--yes"]));
    assert!(stale.contains("it has run since"), "{stale}");

    let _running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1]));
    let client = brokers.client_of(&[0, 1]);
    for (topic, partition) in [(TOPIC, 0), (TOPIC, 1), (TOPIC, 3), (WIDE, 0)] {
        holds(&client, topic, partition, RECORDS).await;
        produce(&client, topic, partition, RECORDS..RECORDS + 10).await;
    }
    // Both have it again: the one that was made anew got it from the one that decided.
    in_sync(&client, WIDE, 2).await;
}
