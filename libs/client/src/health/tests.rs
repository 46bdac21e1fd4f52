//! Tests of how responses are combined, and of the probe against a fake broker.

use super::QuorumState::{Led, Lost, Unknown};
use super::*;
use crate::address::Address;
use crate::fake_broker::FakeBroker;
use crate::wire::messages::describe_cluster_response::DescribeClusterBroker;
use crate::wire::messages::{DescribeClusterRequest, DescribeClusterResponse, StrBytes};
use crate::{Client, TopicSelection};
use ProbeResult::{Closed, Failed, Responded};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

fn of_three_brokers(results: [ProbeResult; 3]) -> Vec<(Broker, ProbeResult)> {
    let address = Address::new("host", 9092);
    let rack = None;
    let brokers = (1..).map(|id| Broker {
        id,
        address: address.clone(),
        rack: rack.clone(),
    });
    brokers.zip(results).collect()
}

fn view(source: i32, fenced: &[i32], disconnected_voters: &[i32]) -> ClusterView {
    ClusterView {
        source: Some(source),
        fenced: fenced.to_vec(),
        disconnected_voters: disconnected_voters.to_vec(),
        ..ClusterView::default()
    }
}

/// Combines the views of the brokers 1, 2 and 3. A broker without a view does not respond.
fn health(views: [Option<QuorumState>; 3], responded_at: Option<Instant>) -> Health {
    let results = views.map(|view| view.map_or(Failed("silent".to_owned()), Responded));
    Health::combine(of_three_brokers(results), &[], responded_at)
}

#[test]
fn broker_that_is_cut_off_does_not_speak_for_the_cluster() {
    let health = health([Some(Lost), Some(Led(3)), Some(Led(3))], None);
    assert_eq!(health.quorum, Led(3));
    assert_eq!(health.source().map(|broker| broker.id), Some(2));
    let expected = "Broker 1 at host:9092 is cut off from the active controller.";
    assert_eq!(health.problems(), [expected]);
}

#[test]
fn last_broker_reports_the_lost_quorum() {
    let health = health([None, None, Some(Lost)], None);
    assert_eq!(health.quorum, Lost);
    assert_eq!(health.source().map(|broker| broker.id), Some(3));
    assert_eq!(
        [1, 2, 3].map(|id| health.is_unreachable(id)),
        [true, true, false]
    );
}

#[tokio::test(start_paused = true)]
async fn knowledge_ages_while_no_broker_responds() {
    let before = health([Some(Unknown); 3], None);
    assert!(before.problems().is_empty());
    tokio::time::advance(PROBE_TIMEOUT).await;
    let after = health([None; 3], before.responded_at);
    assert_eq!(after.responded_at, Some(before.checked_at));
    assert_eq!((after.quorum, after.source()), (Unknown, None));
}

#[test]
fn broker_that_its_peers_fence_is_isolated_without_a_view_of_the_quorum() {
    let first_status = |views: [ClusterView; 3]| {
        let results = of_three_brokers([Unknown; 3].map(Responded));
        Health::combine(results, &views, None).brokers[&1].1.clone()
    };
    let cut_off = [view(1, &[], &[]), view(2, &[1], &[]), view(3, &[1], &[])];
    assert_eq!(first_status(cut_off), BrokerStatus::Isolated);
    let one_link_failed = [view(1, &[2], &[]), view(2, &[1], &[]), view(3, &[], &[])];
    assert_eq!(first_status(one_link_failed), BrokerStatus::Up);
}

#[test]
fn broker_that_closes_connections_is_down_only_if_its_peers_do_not_vouch_for_it() {
    let is_down = |quorum, views: &[ClusterView]| {
        let results = [
            Closed("closed".to_owned()),
            Responded(quorum),
            Responded(quorum),
        ];
        let health = Health::combine(of_three_brokers(results), views, None);
        assert!(!health.problems().is_empty());
        health.is_unreachable(1)
    };
    assert!(!is_down(Led(2), &[view(2, &[], &[])]));
    assert!(is_down(Led(2), &[view(2, &[], &[1])]));
    assert!(is_down(Unknown, &[view(2, &[1], &[])]));
    assert!(is_down(Lost, &[view(2, &[], &[])]));
    assert!(is_down(Unknown, &[]));
}

#[test]
fn disconnected_voter_is_named_as_a_controller_unless_it_is_a_broker() {
    let results = of_three_brokers([Led(100); 3].map(Responded));
    let health = Health::combine(results, &[view(2, &[], &[3, 101])], None);
    let expected = "Controller 101 is disconnected from the metadata quorum.";
    assert_eq!(health.problems(), [expected]);
}

#[tokio::test]
async fn open_connection_answers_for_a_broker_that_closes_the_probes_connection() {
    // The broker advertises the first of these hosts.
    for (host, expected) in [
        ("127.0.0.1", BrokerStatus::Up),
        ("localhost", BrokerStatus::Refusing),
    ] {
        let requests = AtomicI32::new(0);
        let port = Arc::new(AtomicI32::new(0));
        let advertised_port = port.clone();
        let broker = FakeBroker::start(move |request| {
            if requests.fetch_add(1, Ordering::Relaxed) == 0 {
                return None;
            }
            request.respond(|_: DescribeClusterRequest| {
                let mut listed = DescribeClusterBroker::default();
                listed.host = StrBytes::from_static_str("127.0.0.1");
                listed.port = advertised_port.load(Ordering::Relaxed);
                let mut response = DescribeClusterResponse::default();
                response.brokers.push(listed);
                response
            })
        });
        let mut config = broker.await.config();
        port.store(config.bootstrap[0].port.into(), Ordering::Relaxed);
        config.bootstrap[0].host = host.to_owned();
        let client = Client::new(config);
        client
            .refresh(TopicSelection::None, false)
            .await
            .expect("metadata");
        let health = HealthProbe::default().check(&client).await;
        assert_eq!(health.brokers[&0].1, expected);
        assert!(!health.is_cut_off());
    }
}
