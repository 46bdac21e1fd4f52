//! TLS between brokers.

use super::{
    Acknowledged, BROKERS, Harness, PARTITIONS, ServerProcess, TIMEOUT, TOPIC, create_topic,
    produce, read_all,
};
use millrace_client::admin::NewTopic;
use millrace_tls::test_util::authority::{CertificateAuthority, CertificateFlaw};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const TLS_PROTOCOL_MAP: &str =
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL\n";

fn wait_until_logged(brokers: &[ServerProcess], index: usize, text: &str) {
    let deadline = Instant::now() + TIMEOUT;
    while !brokers[index].log().contains(text) {
        let log = brokers[index].log();
        assert!(
            Instant::now() < deadline,
            "broker {index} never logged {text:?}: {log}"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_with_untrusted_certificate_joins_after_it_is_replaced() {
    let trusted = CertificateAuthority::new("mill");
    let untrusted = CertificateAuthority::new("other");
    let mut harness = Harness::new(false);
    for (n, settings) in harness.settings.iter_mut().enumerate() {
        let issuer = if n == 2 { &untrusted } else { &trusted };
        let keystore = issuer.sign("127.0.0.1", CertificateFlaw::None);
        settings.push_str(TLS_PROTOCOL_MAP);
        settings.push_str(&trusted.settings(harness.dirs[n].path(), &keystore));
    }
    let brokers: Vec<ServerProcess> = (0..BROKERS)
        .map(|n| ServerProcess::spawn(harness.dirs[n].path(), &harness.settings[n]))
        .collect();
    tokio::task::block_in_place(|| {
        wait_until_logged(
            &brokers,
            0,
            "not signed by a CA in this broker's ssl.truststore",
        );
        wait_until_logged(&brokers, 2, "rejected this broker's certificate");
        // The broker checks its keystore for changes every few seconds.
        let keystore = trusted.sign("127.0.0.1", CertificateFlaw::None);
        trusted.settings(harness.dirs[2].path(), &keystore);
        for n in 0..BROKERS {
            wait_until_logged(&brokers, n, "\"message\":\"serving\"");
        }
    });

    let client = harness.client();
    let topic = NewTopic {
        name: TOPIC.to_owned(),
        partitions: Some(PARTITIONS),
        replication_factor: Some(BROKERS as i16),
        assignment: Vec::new(),
        configs: Vec::new(),
    };
    create_topic(&client, topic).await;
    let acknowledged = Acknowledged::default();
    let stop = Arc::new(AtomicBool::new(false));
    let producing = tokio::spawn(produce(client.clone(), acknowledged, stop.clone()));
    tokio::time::sleep(Duration::from_millis(500)).await;
    stop.store(true, Ordering::Relaxed);
    let sent = producing.await.expect("the producer finishes");
    assert!(sent > 0);
    let found = read_all(&client, sent).await;
    assert_eq!(found.iter().map(Vec::len).sum::<usize>() as u64, sent);
}
