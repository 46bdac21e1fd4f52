//! Who is let in by certificates, and what either side says of who is not.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use expect_test::{Expect, expect};
use rustls::pki_types::ServerName;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};

use super::cluster::*;
use millrace_config::{Pem, TlsSettings};
use crate::handshake::{self, HandshakeError};
use crate::secure::{self, Stream};
use crate::{Settings, Tls};
use millrace_tls::Certificates;
use millrace_tls::test_util::authority::{Authority, Flaw};

/// What one with this keystore has, who believes the authority.
fn tls(authority: &Authority, keystore: String) -> Tls {
    let settings = millrace_tls::test_util::settings(keystore, authority.pem.clone());
    Tls {
        certificates: Arc::new(Certificates::load(settings).expect("they are fine")),
        allows_plaintext: false,
    }
}

fn with(id: i32, tls: Tls) -> Settings {
    Settings {
        tls: Some(tls),
        ..settings(id)
    }
}

async fn accepts(tls: Option<&Tls>, listener: &TcpListener) -> Result<Stream, HandshakeError> {
    let (stream, _) = listener.accept().await?;
    let mut stream = match tls {
        Some(tls) => secure::accept(tls, stream).await?,
        None => Stream::Plain(stream),
    };
    let (binding, secrets) = (stream.binding()?, secrets(&[1]));
    let claim = handshake::accept(&mut stream, binding, &secrets).await?;
    let hello = claim.hello.clone();
    claim.welcome(&mut stream, &hello).await?;
    Ok(stream)
}

async fn dials(tls: Option<&Tls>, to: std::net::SocketAddr) -> Result<Stream, HandshakeError> {
    let stream = TcpStream::connect(to).await?;
    let mut stream = match tls {
        Some(tls) => secure::dial(tls, stream, "127.0.0.1").await?,
        None => Stream::Plain(stream),
    };
    let hello = crate::hello::Hello {
        cluster_id: CLUSTER.to_owned(),
        broker: 1,
        instance: 1,
        about: Bytes::new(),
        errand: None,
        reached_at: None,
    };
    let binding = stream.binding()?;
    handshake::dial(&mut stream, binding, secrets(&[1]).at(0), &hello).await?;
    Ok(stream)
}

/// What each side says.
async fn check(dialer: Option<&Tls>, acceptor: Option<&Tls>, expected: Expect) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let at = listener.local_addr().expect("it is bound");
    let both = async { tokio::join!(dials(dialer, at), accepts(acceptor, &listener)) };
    let (dialed, accepted) = within("both are done", both).await;
    let said = |result: Result<Stream, HandshakeError>| match result {
        Ok(_) => "is content".to_owned(),
        Err(error) => error.to_string(),
    };
    let (dialed, accepted) = (said(dialed), said(accepted));
    expected.assert_eq(&format!("dialer: {dialed}\nacceptor: {accepted}\n"));
}

#[tokio::test]
async fn both_sides_show_a_certificate_that_the_other_accepts_and_say_what_is_wrong_with_it() {
    let (mill, other) = (Authority::new("mill"), Authority::new("other"));
    let good = tls(&mill, mill.sign("127.0.0.1", Flaw::None));
    check(
        Some(&good),
        Some(&good),
        expect![[r#"
        dialer: is content
        acceptor: is content
    "#]],
    )
    .await;

    let foreign = tls(&mill, other.sign("127.0.0.1", Flaw::None));
    check(Some(&foreign), Some(&good), expect![[r#"
        dialer: it refuses this broker's certificate, whose authority is not in its ssl.truststore: add it there, or have it signed by one that is
        acceptor: its certificate is not signed by an authority of ssl.truststore here: add that authority here, or have it signed by one that is
    "#]]).await;
    check(Some(&good), Some(&foreign), expect![[r#"
        dialer: its certificate is not signed by an authority of ssl.truststore here: add that authority here, or have it signed by one that is
        acceptor: it refuses this broker's certificate, whose authority is not in its ssl.truststore: add it there, or have it signed by one that is
    "#]]).await;

    let expired = tls(&mill, mill.sign("127.0.0.1", Flaw::Expired));
    check(Some(&expired), Some(&good), expect![[r#"
        dialer: it refuses this broker's certificate, which has expired there, or is not valid yet: renew it here, or look at the clocks
        acceptor: its certificate has expired, at 2020-02-02T00:00:00Z: renew it there
    "#]]).await;
    check(Some(&good), Some(&expired), expect![[r#"
        dialer: its certificate has expired, at 2020-02-02T00:00:00Z: renew it there
        acceptor: it refuses this broker's certificate, which has expired there, or is not valid yet: renew it here, or look at the clocks
    "#]]).await;

    let elsewhere = tls(&mill, mill.sign("elsewhere.example", Flaw::None));
    check(Some(&good), Some(&elsewhere), expect![[r#"
        dialer: its certificate is for DnsName("elsewhere.example"), and it is found at 127.0.0.1: have one made with that in subjectAltName there
        acceptor: it refuses this broker's certificate, which is not for the host at which this one is found: have one made with that in subjectAltName here
    "#]]).await;

    check(None, Some(&good), expect![[r#"
        dialer: it speaks TLS, and this broker does not: give this one certificates, too, as docs/cluster.md says
        acceptor: it does not speak TLS, and this broker does: give that one certificates, too, or set millrace.peer.allow.plaintext here while the cluster goes over
    "#]]).await;
    check(Some(&good), None, expect![[r#"
        dialer: it hung up on TLS, and most likely does not speak it: give that one certificates, too, or set millrace.peer.allow.plaintext here while the cluster goes over
        acceptor: it speaks TLS, and this broker does not: give this one certificates, too, as docs/cluster.md says
    "#]]).await;
}

#[tokio::test]
async fn who_shows_no_certificate_is_refused() {
    let mill = Authority::new("mill");
    let one = Broker::start(with(1, tls(&mill, mill.sign("127.0.0.1", Flaw::None)))).await;
    let mut roots = rustls::RootCertStore::empty();
    let pem = millrace_tls::test_util::certificate(&mill.pem);
    roots.add(pem).expect("an authority");
    let provider = Arc::new(millrace_tls::test_util::provider());
    let client = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("it is there")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = TcpStream::connect(one.at).await.expect("it listens");
    let name = ServerName::try_from("127.0.0.1").expect("a host");
    let connector = tokio_rustls::TlsConnector::from(Arc::new(client));
    let mut stream = connector
        .connect(name, stream)
        .await
        .expect("it is let see");
    let heard = within("it is refused", stream.read_u8()).await;
    let error = heard.expect_err("it is refused");
    assert!(error.to_string().contains("CertificateRequired"), "{error}");
    until("the reason is told", || {
        let told = one.peers.hub.told.all();
        told.iter()
            .any(|line| line.contains("it shows no certificate"))
    })
    .await;
}

#[tokio::test]
async fn brokers_talk_by_tls() {
    let mill = Authority::new("mill");
    let sign = || tls(&mill, mill.sign("127.0.0.1", Flaw::None));
    let (one, two) = pair_of(with(1, sign()), with(2, sign())).await;
    let long = Bytes::from(vec![7; 5 << 20]);
    let patience = Duration::from_secs(30);
    let answer = one.peers.ask_in_bulk(2, ECHO, long.clone(), patience).await;
    assert_eq!(answer.expect("an answer"), long);
    assert!(one.peers.post_note(2, 1, Bytes::from_static(b"grain")));
    two.until_heard("the note comes", |it| it.notes() == [&b"grain"[..]])
        .await;
}

/// An authority's signature alone does not make a broker, and the certificate of one none of the others.
#[tokio::test]
async fn a_certificate_is_for_the_hosts_of_its_broker() {
    let mill = Authority::new("mill");
    for (host, flaw, why) in [
        (
            "elsewhere.example",
            Flaw::None,
            "and it is found at 127.0.0.1",
        ),
        ("127.0.0.1", Flaw::OnlyForClients, "serverAuth"),
    ] {
        let one = Broker::start(with(1, tls(&mill, mill.sign("127.0.0.1", Flaw::None)))).await;
        let two = Broker::start(with(2, tls(&mill, mill.sign(host, flaw)))).await;
        one.know(&[(2, two.at)]);
        two.know(&[(1, one.at)]);
        until("the reason is told", || {
            let told = one.peers.hub.told.all();
            told.iter()
                .any(|line| line.contains("as broker 2") && line.contains(why))
        })
        .await;
        assert_eq!(one.peers.stats()[0].received_frames, 0);
        assert!(!one.peers.is_up(2) && !two.peers.is_up(1));
    }
}

#[tokio::test]
async fn new_certificates_are_used_from_the_next_connection_on() {
    let folder = tempfile::tempdir().expect("a folder");
    let write = |authority: &Authority| {
        let keystore = authority.sign("127.0.0.1", Flaw::None);
        authority.settings(folder.path(), &keystore);
    };
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    write(&old);
    let load = || Tls {
        certificates: Arc::new(
            Certificates::load(TlsSettings {
                keystore: Pem::File(folder.path().join("keystore.pem")),
                truststore: Pem::File(folder.path().join("truststore.pem")),
                ..millrace_tls::test_util::settings(String::new(), String::new())
            })
            .expect("they are fine"),
        ),
        allows_plaintext: false,
    };
    let (one, two) = pair_of(with(1, load()), with(2, load())).await;
    write(&new);
    let certificates = one.peers.certificates().expect("it speaks TLS");
    assert!(certificates.refresh().expect("they are fine"));
    assert!(one.peers.is_up(2), "links go on");

    let at = two.at;
    two.kill().await;
    until("two is gone", || !one.peers.is_up(2)).await;
    let listener = TcpListener::bind(at).await.expect("its port is free again");
    let again = Broker::start_at(with(2, load()), listener);
    again.know(&[(1, one.at)]);
    again.until_up(1).await;
    one.until_up(2).await;
}

#[tokio::test]
async fn a_cluster_goes_over_to_tls_one_broker_after_the_other() {
    let mill = Authority::new("mill");
    let both = |id| {
        let tls = tls(&mill, mill.sign("127.0.0.1", Flaw::None));
        let allows_plaintext = true;
        with(
            id,
            Tls {
                allows_plaintext,
                ..tls
            },
        )
    };
    let (one, two) = pair_of(both(1), settings(2)).await;
    let at = two.at;
    two.kill().await;
    until("two is gone", || !one.peers.is_up(2)).await;
    // An address at which nobody is does not make it forget how it is reached at the other.
    let nobody = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let nowhere = nobody.local_addr().expect("its address");
    drop(nobody);
    let listener = TcpListener::bind(at).await.expect("its port is free again");
    let two = Broker::start_at(settings(2), listener);
    one.know(&[(2, at), (2, nowhere)]);
    two.know(&[(1, one.at)]);
    one.until_up(2).await;
    two.kill().await;
    until("two is gone", || !one.peers.is_up(2)).await;
    let listener = TcpListener::bind(at).await.expect("its port is free again");
    let two = Broker::start_at(both(2), listener);
    two.know(&[(1, one.at)]);
    one.until_up(2).await;
    two.until_up(1).await;
    // The last one is strict at once, and both speak TLS to it.
    let strict = tls(&mill, mill.sign("127.0.0.1", Flaw::None));
    let three = Broker::start(with(3, strict)).await;
    three.know(&[(1, one.at), (2, two.at)]);
    one.know(&[(2, two.at), (3, three.at)]);
    one.until_up(3).await;
    three.until_up(1).await;
}
