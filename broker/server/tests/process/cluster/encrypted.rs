//! Brokers that speak TLS to each other.

use millrace_tls::test_util::authority::{Authority, Flaw};
use super::{
    Acknowledged, BROKERS, PARTITIONS, PATIENCE, Rig, ServerProcess, TOPIC, make, produce, read_all,
};
use millrace_client::admin::NewTopic;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const SPOKEN: &str = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL\n";

fn until_logged(brokers: &[ServerProcess], at: usize, what: &str) {
    let deadline = Instant::now() + PATIENCE;
    while !brokers[at].log().contains(what) {
        let log = brokers[at].log();
        assert!(
            Instant::now() < deadline,
            "broker {at} never says {what:?}: {log}"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_with_certificates_are_a_cluster_and_one_without_a_good_one_joins_when_it_has_one()
{
    let (mill, other) = (Authority::new("mill"), Authority::new("other"));
    let mut rig = Rig::new(false);
    for (n, settings) in rig.settings.iter_mut().enumerate() {
        let signs = if n == 2 { &other } else { &mill };
        let keystore = signs.sign("127.0.0.1", Flaw::None);
        settings.push_str(SPOKEN);
        settings.push_str(&mill.settings(rig.dirs[n].path(), &keystore));
    }
    let brokers = (0..BROKERS).map(|n| ServerProcess::spawn(rig.dirs[n].path(), &rig.settings[n]));
    let brokers: Vec<ServerProcess> = brokers.collect();
    tokio::task::block_in_place(|| {
        until_logged(&brokers, 0, "not signed by an authority of ssl.truststore");
        until_logged(&brokers, 2, "refuses this broker's certificate");
        // Its files are looked at every few seconds.
        let keystore = mill.sign("127.0.0.1", Flaw::None);
        mill.settings(rig.dirs[2].path(), &keystore);
        for n in 0..BROKERS {
            until_logged(&brokers, n, "\"message\":\"serving\"");
        }
    });

    let client = rig.client();
    let topic = NewTopic {
        name: TOPIC.to_owned(),
        partitions: Some(PARTITIONS),
        replication_factor: Some(BROKERS as i16),
        assignment: Vec::new(),
        configs: Vec::new(),
    };
    make(&client, topic).await;
    let (acknowledged, stop) = (Acknowledged::default(), Arc::new(AtomicBool::new(false)));
    let producing = tokio::spawn(produce(client.clone(), acknowledged, stop.clone()));
    tokio::time::sleep(Duration::from_millis(500)).await;
    stop.store(true, Ordering::Relaxed);
    let sent = producing.await.expect("the producer ends well");
    assert!(sent > 0);
    let found = read_all(&client, sent).await;
    assert_eq!(found.iter().map(Vec::len).sum::<usize>() as u64, sent);
}
