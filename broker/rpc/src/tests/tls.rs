//! Tests of certificate authentication, and of the errors that each side reports.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use expect_test::{Expect, expect};
use rustls::pki_types::ServerName;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};

use super::cluster::*;
use crate::Lane;
use crate::handshake::{self, HandshakeError};
use crate::secure::{self, PeerStream};
use crate::{PeerAddress, PeerSettings, PeerTls};
use millrace_tls::test_util::authority::{CertificateAuthority, CertificateFlaw};
use millrace_tls::{Certificates, StoreSource, TlsSettings, test_util};

/// Returns TLS settings with the given keystore that trust `authority`.
fn tls(authority: &CertificateAuthority, keystore: String) -> PeerTls {
    let settings = millrace_tls::test_util::settings(keystore, authority.pem.clone());
    PeerTls {
        certificates: Arc::new(Certificates::load(settings).expect("the certificates are valid")),
        allows_plaintext: false,
    }
}

fn with(id: i32, tls: PeerTls) -> PeerSettings {
    PeerSettings {
        tls: Some(tls),
        ..settings(id)
    }
}

async fn accepts(
    tls: Option<&PeerTls>,
    listener: &TcpListener,
) -> Result<PeerStream, HandshakeError> {
    let (stream, _) = listener.accept().await?;
    let mut stream = match tls {
        Some(tls) => secure::accept(tls, stream).await?,
        None => PeerStream::Plain(stream),
    };
    let binding = stream.binding()?;
    let secrets = secrets(&[1]);
    let dialer = handshake::accept(&mut stream, binding, &secrets).await?;
    let hello = dialer.hello.clone();
    dialer.accept(&mut stream, &hello).await?;
    Ok(stream)
}

async fn dials(
    tls: Option<&PeerTls>,
    to: std::net::SocketAddr,
) -> Result<PeerStream, HandshakeError> {
    let stream = TcpStream::connect(to).await?;
    let mut stream = match tls {
        Some(tls) => secure::dial(tls, stream, "127.0.0.1").await?,
        None => PeerStream::Plain(stream),
    };
    let hello = crate::hello::Hello {
        cluster_id: CLUSTER.to_owned(),
        broker: 1,
        instance: 1,
        broker_info: Bytes::new(),
        target: None,
        advertised_address: None,
    };
    let binding = stream.binding()?;
    handshake::dial(&mut stream, binding, secrets(&[1]).at(0), &hello).await?;
    Ok(stream)
}

/// Runs a handshake and compares the result on each side.
async fn check(dialer: Option<&PeerTls>, acceptor: Option<&PeerTls>, expected: Expect) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let at = listener.local_addr().expect("it is bound");
    let both = async { tokio::join!(dials(dialer, at), accepts(acceptor, &listener)) };
    let (dialed, accepted) = within("both are done", both).await;
    let describe = |result: Result<PeerStream, HandshakeError>| match result {
        Ok(_) => "ok".to_owned(),
        Err(error) => error.to_string(),
    };
    let dialed = describe(dialed);
    let accepted = describe(accepted);
    expected.assert_eq(&format!("dialer: {dialed}\nacceptor: {accepted}\n"));
}

#[tokio::test]
async fn both_sides_verify_certificates_and_explain_failures() {
    let mill = CertificateAuthority::new("mill");
    let other = CertificateAuthority::new("other");
    let good = tls(&mill, mill.sign("127.0.0.1", CertificateFlaw::None));
    check(
        Some(&good),
        Some(&good),
        expect![[r#"
            dialer: ok
            acceptor: ok
        "#]],
    )
    .await;

    let foreign = tls(&mill, other.sign("127.0.0.1", CertificateFlaw::None));
    check(Some(&foreign), Some(&good), expect![[r#"
        dialer: the peer rejected this broker's certificate, whose CA is not in the peer's ssl.truststore: add the CA there, or reissue the certificate from a trusted CA
        acceptor: the peer's certificate is not signed by a CA in this broker's ssl.truststore: add its CA there, or reissue it from a trusted CA
    "#]]).await;
    check(Some(&good), Some(&foreign), expect![[r#"
        dialer: the peer's certificate is not signed by a CA in this broker's ssl.truststore: add its CA there, or reissue it from a trusted CA
        acceptor: the peer rejected this broker's certificate, whose CA is not in the peer's ssl.truststore: add the CA there, or reissue the certificate from a trusted CA
    "#]]).await;

    let expired = tls(&mill, mill.sign("127.0.0.1", CertificateFlaw::Expired));
    check(Some(&expired), Some(&good), expect![[r#"
        dialer: the peer rejected this broker's certificate, which it considers expired or not yet valid: renew it, or check the clocks
        acceptor: the peer's certificate expired at 2020-02-02T00:00:00Z: renew it
    "#]]).await;
    check(Some(&good), Some(&expired), expect![[r#"
        dialer: the peer's certificate expired at 2020-02-02T00:00:00Z: renew it
        acceptor: the peer rejected this broker's certificate, which it considers expired or not yet valid: renew it, or check the clocks
    "#]]).await;

    let elsewhere = tls(&mill, mill.sign("elsewhere.example", CertificateFlaw::None));
    check(Some(&good), Some(&elsewhere), expect![[r#"
        dialer: the peer's certificate is for DnsName("elsewhere.example"), but it is reached at 127.0.0.1: reissue it with that host in subjectAltName
        acceptor: the peer rejected this broker's certificate, which does not match the host at which this broker is reached: reissue it with that host in subjectAltName
    "#]]).await;

    check(None, Some(&good), expect![[r#"
        dialer: the peer uses TLS, but this broker does not: configure certificates on this broker (see docs/operations/cluster.md)
        acceptor: the peer does not use TLS, but this broker does: configure certificates on the peer, or set millrace.peer.allow.plaintext on this broker while migrating to TLS
    "#]]).await;
    check(Some(&good), None, expect![[r#"
        dialer: the peer closed the connection during the TLS handshake and probably does not use TLS: configure certificates on the peer, or set millrace.peer.allow.plaintext on this broker while migrating to TLS
        acceptor: the peer uses TLS, but this broker does not: configure certificates on this broker (see docs/operations/cluster.md)
    "#]]).await;
}

#[tokio::test]
async fn client_without_certificate_is_rejected() {
    let mill = CertificateAuthority::new("mill");
    let one = Broker::start(with(
        1,
        tls(&mill, mill.sign("127.0.0.1", CertificateFlaw::None)),
    ))
    .await;
    let mut roots = rustls::RootCertStore::empty();
    let pem = millrace_tls::test_util::certificate(&mill.pem);
    roots.add(pem).expect("an authority");
    let provider = Arc::new(millrace_tls::test_util::provider());
    let client = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("TLS 1.3 is supported")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = TcpStream::connect(one.addr).await.expect("it listens");
    let name = ServerName::try_from("127.0.0.1").expect("a host");
    let connector = tokio_rustls::TlsConnector::from(Arc::new(client));
    let mut stream = connector
        .connect(name, stream)
        .await
        .expect("the client side of the handshake completes");
    let read = within("the connection is rejected", stream.read_u8()).await;
    let error = read.expect_err("the connection is rejected");
    assert!(error.to_string().contains("CertificateRequired"), "{error}");
    until("the reason is logged", || {
        let logged = one.peers.context.logged_errors.all();
        logged
            .iter()
            .any(|line| line.contains("the peer presented no certificate"))
    })
    .await;
}

#[tokio::test]
async fn brokers_communicate_over_tls() {
    let mill = CertificateAuthority::new("mill");
    let sign = || tls(&mill, mill.sign("127.0.0.1", CertificateFlaw::None));
    let (one, two) = pair_of(with(1, sign()), with(2, sign())).await;
    let long = Bytes::from(vec![7; 5 << 20]);
    let time_limit = Duration::from_secs(30);
    let response = one
        .peers
        .request_on(Lane::Bulk, 2, ECHO, long.clone(), time_limit)
        .await;
    assert_eq!(response.expect("a response"), long);
    assert!(one.peers.notify_raw(2, 1, Bytes::from_static(b"grain")));
    two.until_recorded("the notification arrives", |it| {
        it.notifications() == [&b"grain"[..]]
    })
    .await;
}

/// A CA signature alone does not identify a broker, and one broker's certificate is not valid for
/// another.
#[tokio::test]
async fn certificate_must_match_the_brokers_hosts() {
    let mill = CertificateAuthority::new("mill");
    for (host, flaw, reason) in [
        (
            "elsewhere.example",
            CertificateFlaw::None,
            "but it is reached at 127.0.0.1",
        ),
        ("127.0.0.1", CertificateFlaw::ClientAuthOnly, "serverAuth"),
    ] {
        let one = Broker::start(with(
            1,
            tls(&mill, mill.sign("127.0.0.1", CertificateFlaw::None)),
        ))
        .await;
        let two = Broker::start(with(2, tls(&mill, mill.sign(host, flaw)))).await;
        one.set_peers(&[(2, two.addr)]);
        two.set_peers(&[(1, one.addr)]);
        until("the reason is logged", || {
            let logged = one.peers.context.logged_errors.all();
            logged
                .iter()
                .any(|line| line.contains("as broker 2") && line.contains(reason))
        })
        .await;
        assert_eq!(one.peers.stats()[0].received_frames, 0);
        assert!(!one.peers.is_up(2) && !two.peers.is_up(1));
    }
}

#[tokio::test]
async fn new_certificates_are_used_from_the_next_connection_on() {
    let folder = tempfile::tempdir().expect("a folder");
    let write = |authority: &CertificateAuthority| {
        let keystore = authority.sign("127.0.0.1", CertificateFlaw::None);
        authority.settings(folder.path(), &keystore);
    };
    let old = CertificateAuthority::new("old");
    let new = CertificateAuthority::new("new");
    write(&old);
    let load = || PeerTls {
        certificates: Arc::new(
            Certificates::load(TlsSettings {
                keystore: test_util::keystore(StoreSource::File(
                    folder.path().join("keystore.pem"),
                )),
                truststore: Some(test_util::truststore(StoreSource::File(
                    folder.path().join("truststore.pem"),
                ))),
                ..millrace_tls::test_util::settings(String::new(), String::new())
            })
            .expect("the certificates are valid"),
        ),
        allows_plaintext: false,
    };
    let (one, two) = pair_of(with(1, load()), with(2, load())).await;
    write(&new);
    let certificates = one.peers.certificates().expect("TLS is enabled");
    assert!(certificates.refresh().expect("the certificates are valid"));
    assert!(one.peers.is_up(2), "existing connections stay open");

    let at = two.addr;
    two.kill().await;
    until("broker 2 is down", || !one.peers.is_up(2)).await;
    let listener = TcpListener::bind(at).await.expect("its port is free again");
    let again = Broker::start_at(with(2, load()), listener);
    again.set_peers(&[(1, one.addr)]);
    again.until_up(1).await;
    one.until_up(2).await;
}

#[tokio::test]
async fn cluster_migrates_to_tls_one_broker_at_a_time() {
    let mill = CertificateAuthority::new("mill");
    let both = |id| {
        let tls = tls(&mill, mill.sign("127.0.0.1", CertificateFlaw::None));
        let allows_plaintext = true;
        with(
            id,
            PeerTls {
                allows_plaintext,
                ..tls
            },
        )
    };
    let (one, two) = pair_of(both(1), settings(2)).await;
    let at = two.addr;
    two.kill().await;
    until("broker 2 is down", || !one.peers.is_up(2)).await;
    // A second, dead address must not reset the plaintext fallback for the first one.
    let closed_listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let dead_address = closed_listener.local_addr().expect("its address");
    drop(closed_listener);
    let listener = TcpListener::bind(at).await.expect("its port is free again");
    let two = Broker::start_at(settings(2), listener);
    one.set_peers(&[(2, at), (2, dead_address)]);
    two.set_peers(&[(1, one.addr)]);
    one.until_up(2).await;
    two.kill().await;
    until("broker 2 is down", || !one.peers.is_up(2)).await;
    let listener = TcpListener::bind(at).await.expect("its port is free again");
    let two = Broker::start_at(both(2), listener);
    two.set_peers(&[(1, one.addr)]);
    one.until_up(2).await;
    two.until_up(1).await;
    // The last broker requires TLS from the start, and the others use TLS with it.
    let strict = tls(&mill, mill.sign("127.0.0.1", CertificateFlaw::None));
    let three = Broker::start(with(3, strict)).await;
    three.set_peers(&[(1, one.addr), (2, two.addr)]);
    one.set_peers(&[(2, two.addr), (3, three.addr)]);
    one.until_up(3).await;
    three.until_up(1).await;
}

#[tokio::test]
async fn fallback_address_accepts_a_certificate_for_the_name_or_for_the_address() {
    let mill = CertificateAuthority::new("mill");
    let certified = |id, host| with(id, tls(&mill, mill.sign(host, CertificateFlaw::None)));
    for host in ["localhost", "127.0.0.1"] {
        let one = Broker::start(certified(1, "127.0.0.1")).await;
        let two = Broker::start(certified(2, host)).await;
        let unreachable = PeerAddress {
            host: "localhost".to_owned(),
            port: 1,
        };
        let addresses = [(2, vec![unreachable, address(two.addr)])];
        one.peers.set_addresses(addresses.into_iter().collect());
        two.set_peers(&[(1, one.addr)]);
        one.until_up(2).await;
        two.until_up(1).await;
    }
}
