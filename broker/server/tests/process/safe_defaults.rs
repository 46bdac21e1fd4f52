//! What a broker does with its ports and voters when the settings say nothing about them.

use crate::support::multi_broker::{Brokers, TIMEOUT};
use crate::support::ports::free_port;
use crate::support::wait::wait_until;
use millrace_config::{BrokerConfig, ConfigSources};
use millrace_server::server::{Server, ServerError};
use millrace_tls::test_util::authority::{CertificateAuthority, CertificateFlaw};
use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::{Duration, Instant};
use tokio::net::TcpSocket;

/// Loads the settings of Kafka's sample file for combined mode, plus `more`.
fn sample(brokers: &Brokers, n: usize, peer_port: u16, more: &[&str]) -> BrokerConfig {
    let client_port = free_port();
    let text = format!(
        "node.id={n}
        process.roles=broker,controller
        controller.listener.names=CONTROLLER
        listeners=PLAINTEXT://:{client_port},CONTROLLER://:{peer_port}
        advertised.listeners=PLAINTEXT://localhost:{client_port}
        log.dirs={}",
        brokers.data(n).display()
    );
    let lines = text.lines().map(str::trim).chain(more.iter().copied());
    let sources = ConfigSources {
        overrides: lines.map(str::to_owned).collect(),
        ..ConfigSources::default()
    };
    BrokerConfig::load(&sources).expect("valid settings").config
}

async fn start(config: BrokerConfig) -> Result<Server, ServerError> {
    let started = tokio::time::timeout(TIMEOUT, Server::start(config)).await;
    started.expect("the broker starts or fails in time")
}

fn is_refused(host: &str, port: u16) -> bool {
    TcpStream::connect((host, port))
        .is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_brokers_start_on_one_host_from_sample_files() {
    let brokers = Brokers::new(3);
    let ports = [free_port(), free_port(), free_port()];
    let [a, b, c] = ports;
    let voters =
        format!("controller.quorum.voters=0@localhost:{a},1@localhost:{b},2@localhost:{c}");
    let starting = (0..3).map(|n| start(sample(&brokers, n, ports[n], &[&voters])));
    let servers = futures_util::future::try_join_all(starting)
        .await
        .expect("all brokers start");
    for (server, port) in servers.iter().zip(ports) {
        assert!(server.admin.metrics_address.is_some() && server.admin.control_address.is_some());
        // A listener on all interfaces would accept this address too.
        assert!(is_refused("127.0.0.2", port));
    }
    futures_util::future::join_all(servers.into_iter().map(Server::stop)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exposed_peer_port_needs_a_secret_or_explicit_consent() {
    let brokers = Brokers::new(1);
    let port = free_port();
    let voters = format!("controller.quorum.voters=0@localhost:{port},1@other.invalid:9093");
    let rejected = start(sample(&brokers, 0, port, &[&voters])).await;
    assert!(matches!(
        rejected,
        Err(ServerError::UnauthenticatedPeers { .. })
    ));

    let secret = brokers.dirs[0].path().join("peer.secret");
    let secret = format!("millrace.peer.secret.files={}", secret.display());
    for setting in [&secret, "millrace.peer.allow.unauthenticated=true"] {
        let mut brokers = Brokers::new(1);
        let port = free_port();
        let settings =
            format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://:{port}\n{voters}\n");
        brokers.add_settings(
            0,
            &format!("{settings}millrace.peer.secret.files=\n{setting}\n"),
        );
        let server = brokers.spawn(0);
        wait_until("the broker to wait for the other voter", || {
            server.log().contains("listening for brokers")
        });
    }
}

/// Makes broker `n` ask for TLS between brokers as on Kafka, with a plaintext controller listener.
fn select_tls_listener(brokers: &mut Brokers, n: usize) {
    let authority = CertificateAuthority::new("mill");
    let keystore = authority.sign("127.0.0.1", CertificateFlaw::None);
    let stores = authority.settings(brokers.dirs[n].path(), &keystore);
    let overrides = brokers.overrides(n);
    let listeners = overrides.iter().find(|line| line.starts_with("listeners="));

    let settings = format!(
        "{},SSL://127.0.0.1:0\ninter.broker.listener.name=SSL\n{stores}",
        listeners.expect("the broker has listeners")
    );
    brokers.add_settings(n, &settings);
}

async fn start_node(brokers: &Brokers, n: usize) -> Result<Server, ServerError> {
    let sources = ConfigSources {
        overrides: brokers.overrides(n),
        ..ConfigSources::default()
    };
    start(BrokerConfig::load(&sources).expect("valid settings").config).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clear_text_replication_needs_consent_if_kafka_would_encrypt() {
    let mut brokers = Brokers::with_voters(2, 1);
    select_tls_listener(&mut brokers, 0);
    select_tls_listener(&mut brokers, 1);
    let first = start_node(&brokers, 0).await.expect("one broker starts");

    let rejected = start_node(&brokers, 1).await;
    assert!(matches!(
        rejected,
        Err(ServerError::UnencryptedPeers { .. })
    ));

    brokers.add_settings(1, "millrace.peer.allow.plaintext=true\n");
    let _second = tokio::task::block_in_place(|| brokers.start(1));

    // Only the metadata tells the first broker that it is no longer alone.
    first.stop().await;
    let restarted = brokers.spawn(0);
    wait_until("the first broker to refuse clear text", || {
        restarted.log().contains("asks for TLS between brokers")
    });
}

#[test]
fn client_port_is_reserved_but_closed_until_the_broker_can_serve() {
    // An earlier test may have left connections in TIME_WAIT on a free port. The broker would then
    // bind it with SO_REUSEADDR, which does not exclude other sockets until the broker listens.
    let has_unused_port = |brokers: &Brokers| {
        let socket = TcpSocket::new_v4().expect("create socket");
        socket
            .bind(([127, 0, 0, 1], brokers.client_port(0)).into())
            .is_ok()
    };
    let mut candidates = std::iter::repeat_with(|| Brokers::new(2));
    let brokers = candidates.find(has_unused_port).expect("an unused port");
    let port = brokers.client_port(0);
    let first = brokers.spawn(0);
    wait_until("the first broker to wait for the second", || {
        first.log().contains("listening for brokers")
    });
    assert!(is_refused("127.0.0.1", port));
    let rival = TcpSocket::new_v4().expect("create socket");
    rival.set_reuseaddr(true).expect("set SO_REUSEADDR");
    assert!(rival.bind(([127, 0, 0, 1], port).into()).is_err());
    let _second = brokers.start(1);
    wait_until("the client port to open", || !is_refused("127.0.0.1", port));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voters_move_to_a_rack_that_has_none() {
    // Brokers 0 to 2 are the initial voters, and broker 3 joins them.
    let mut brokers = Brokers::with_voters(4, 3);
    for (n, rack) in ["a", "a", "b", "c"].into_iter().enumerate() {
        brokers.add_settings(n, &format!("broker.rack={rack}\n"));
    }
    let _running = tokio::task::block_in_place(|| brokers.start_all(&[0, 1, 2, 3]));
    let client = brokers.client_for(&[0, 1, 2, 3]);
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let quorum = client.describe_quorum().await.expect("describe the quorum");
        let mut voters: Vec<i32> = quorum.voters.iter().map(|voter| voter.id).collect();
        voters.sort_unstable();
        if matches!(voters[..], [0 | 1, 2, 3]) {
            return;
        }
        assert!(Instant::now() < deadline, "the voters are still {voters:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
