//! Tests of connection setup, teardown and liveness reporting.

use super::cluster::*;
use bytes::Bytes;
use tokio::net::TcpListener;

#[tokio::test]
async fn two_brokers_connect_and_exchange_keepalives() {
    let (one, two) = pair().await;
    one.until_recorded("broker 1 sees broker 2 come up", |it| {
        it.ups_and_downs() == [Event::Up(2, Bytes::from_static(b"about 2"))]
    })
    .await;
    let keepalive = Event::Keepalive(1, Bytes::from_static(b"beat"));
    two.until_recorded("a keepalive arrives", |it| it.events().contains(&keepalive))
        .await;
    until("the round trip is known", || {
        one.peers.stats()[0].round_trip.is_some()
    })
    .await;
    assert_eq!(one.peers.live_brokers(), [2]);
}

#[tokio::test]
async fn restarted_broker_is_reported_down_then_up() {
    let (one, two) = pair().await;
    let at = two.addr;
    two.kill().await;
    one.until_recorded("two is down", |it| {
        it.ups_and_downs().last() == Some(&Event::Down(2))
    })
    .await;
    assert!(!one.peers.is_up(2));
    let listener = TcpListener::bind(at).await.expect("its port is free again");
    let again = Broker::start_at(settings(2), listener);
    again.set_peers(&[(1, one.addr)]);
    again.until_up(1).await;
    let up = Event::Up(2, Bytes::from_static(b"about 2"));
    one.until_recorded("two is up again", |it| {
        it.ups_and_downs() == [up.clone(), Event::Down(2), up.clone()]
    })
    .await;
}

#[tokio::test]
async fn only_a_closed_port_counts_as_refusing_connections() {
    let (one, two) = pair().await;
    let at = two.addr;
    assert!(!one.peers.refuses_connections(2));
    two.kill().await;
    until("the port refuses", || one.peers.refuses_connections(2)).await;
    let _silent = TcpListener::bind(at).await.expect("its port is free again");
    until("the port is silent", || !one.peers.refuses_connections(2)).await;
}

#[tokio::test]
async fn duplicate_broker_id_is_rejected_until_the_first_process_exits() {
    let (one, two) = pair().await;
    let second = Broker::start(settings(2)).await;
    second.set_peers(&[(1, one.addr)]);
    one.peers.set_addresses(
        [(2, vec![address(two.addr), address(second.addr)])]
            .into_iter()
            .collect(),
    );
    // The existing brokers are unaffected by the second process.
    let before = two.recorder.events().len();
    two.until_recorded("keepalives continue", |it| it.events().len() > before + 5)
        .await;
    assert!(one.peers.is_up(2) && two.peers.is_up(1));
    assert!(!second.peers.is_up(1));
    assert_eq!(one.recorder.ups_and_downs().len(), 1);
    two.kill().await;
    second.until_up(1).await;
    one.until_up(2).await;
}

#[tokio::test]
async fn removed_broker_is_disconnected() {
    let (one, two) = pair().await;
    one.set_peers(&[]);
    one.until_recorded("broker 1 sees broker 2 go down", |it| {
        it.ups_and_downs().last() == Some(&Event::Down(2))
    })
    .await;
    two.until_recorded("broker 2 sees broker 1 go down", |it| {
        it.ups_and_downs().contains(&Event::Down(1))
    })
    .await;
    assert!(!one.peers.is_up(2));
    assert!(!one.peers.notify_raw(2, 1, Bytes::new()));
    // Add the broker again.
    one.set_peers(&[(2, two.addr)]);
    one.until_up(2).await;
    two.until_up(1).await;
}

#[tokio::test]
async fn its_own_id_is_not_dialed() {
    let one = Broker::start(settings(1)).await;
    one.set_peers(&[(1, one.addr)]);
    assert_eq!(one.peers.stats(), []);
}
