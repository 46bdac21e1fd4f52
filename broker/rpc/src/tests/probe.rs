//! Tests of broker discovery by address.

use tokio::net::TcpListener;

use super::cluster::*;
use crate::{PeerAddress, PeerSettings, ProbedBroker};

async fn probe_one(by: &Broker, at: &PeerAddress) -> Result<ProbedBroker, String> {
    let mut results = within("the probe finishes", by.peers.probe(at)).await;
    assert_eq!(results.len(), 1, "{results:?}");
    results.remove(0).outcome
}

#[tokio::test]
async fn authenticated_probe_identifies_the_broker() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let advertised = PeerAddress {
        host: "two.example".to_owned(),
        port: 7,
    };
    let two = PeerSettings {
        advertised_address: Some(advertised.clone()),
        ..settings(2)
    };
    let one = Broker::start(settings(1)).await;
    let two = Broker::start_at(two, listener);
    let found = probe_one(&one, &address(two.addr))
        .await
        .expect("the broker is found");
    assert_eq!((found.broker, found.is_self), (2, false));
    assert_eq!(found.addresses, [advertised, address(two.addr)]);
    assert_eq!(found.broker_info, "about 2");
    assert!(!one.peers.is_up(2), "a probe does not connect the brokers");
    let own = probe_one(&one, &address(one.addr))
        .await
        .expect("the broker is found");
    assert_eq!((own.broker, own.is_self), (1, true));
}

#[tokio::test]
async fn failed_probe_reports_the_reason() {
    let one = Broker::start(settings(1)).await;
    let foreign = PeerSettings {
        cluster_id: "loom".to_owned(),
        ..settings(2)
    };
    let stranger = PeerSettings {
        secrets: secrets(&[2]).into(),
        ..settings(2)
    };
    for (other, expected) in [
        (
            foreign,
            "rejected: cluster ID mismatch: the listening broker is in cluster loom, but broker 1 \
             is in cluster mill",
        ),
        (
            stranger,
            "the peer does not have the same shared secret as this broker",
        ),
        (
            settings(1),
            "another process at this address is also broker 1: each broker needs a unique node.id",
        ),
    ] {
        let other = Broker::start(other).await;
        let reason = probe_one(&one, &address(other.addr))
            .await
            .expect_err("the probe fails");
        assert_eq!(reason, expected);
    }
    let closed_listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let at = address(closed_listener.local_addr().expect("bound"));
    drop(closed_listener);
    assert!(probe_one(&one, &at).await.is_err());
}

#[tokio::test]
async fn dialing_broker_is_discovered_at_its_advertised_address() {
    let advertised = PeerAddress {
        host: "two.example".to_owned(),
        port: 7,
    };
    let two = PeerSettings {
        advertised_address: Some(advertised.clone()),
        ..settings(2)
    };
    let one = Broker::start(settings(1)).await;
    let two = Broker::start(two).await;
    two.set_peers(&[(1, one.addr)]);
    let observed = PeerAddress {
        host: "127.0.0.1".to_owned(),
        port: 7,
    };
    let expected = Event::Discovered(2, vec![advertised, observed]);
    one.until_recorded("broker 2 is discovered", |it| {
        it.events().contains(&expected)
    })
    .await;
}
