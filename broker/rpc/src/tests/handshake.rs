//! Tests of the handshake and of admission.

use bytes::Bytes;
use std::assert_matches;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::net::TcpStream;

use super::cluster::*;
use crate::handshake::{HandshakeError, accept, dial};
use crate::hello::{DialTarget, Hello};
use crate::mac::FrameMac;
use crate::{BrokerId, Lane, PeerSettings, Refusal, Secrets};

fn hello(broker: BrokerId, target_broker: BrokerId) -> Hello {
    Hello {
        cluster_id: CLUSTER.to_owned(),
        broker,
        instance: 77,
        broker_info: Bytes::new(),
        advertised_address: None,
        target: Some(DialTarget {
            target_broker,
            lane: Lane::Urgent,
        }),
    }
}

async fn dial_broker(
    broker: &Broker,
    secrets: &Secrets,
    hello: &Hello,
) -> Result<(TcpStream, Hello, FrameMac), HandshakeError> {
    let mut stream = TcpStream::connect(broker.addr).await.expect("it listens");
    let (theirs, frame_mac) = within(
        "the handshake ends",
        dial(&mut stream, None, secrets.at(0), hello),
    )
    .await?;
    Ok((stream, theirs, frame_mac))
}

async fn rejection_reason(hello: &Hello) -> String {
    let one = Broker::start(settings(1)).await;
    match dial_broker(&one, &secrets(&[1]), hello).await {
        Err(HandshakeError::Rejected(refusal)) => refusal.to_string(),
        other => panic!("{:?}", other.map(|(_, hello, _)| hello)),
    }
}

#[tokio::test]
async fn dialer_with_the_secret_is_accepted() {
    let one = Broker::start(settings(1)).await;
    let result = dial_broker(&one, &secrets(&[1]), &hello(2, 1)).await;
    let (_, theirs, _) = result.expect("the handshake succeeds");
    assert_eq!(
        (theirs.broker, &theirs.broker_info[..]),
        (1, &b"about 1"[..])
    );
}

#[tokio::test]
async fn dialer_with_another_secret_is_rejected() {
    let one = Broker::start(settings(1)).await;
    let error = dial_broker(&one, &secrets(&[2]), &hello(2, 1)).await.err();
    assert_matches!(error, Some(HandshakeError::UnknownSecret));
}

#[tokio::test]
async fn rejection_includes_its_reason() {
    assert_eq!(
        rejection_reason(&hello(2, 3)).await,
        "broker ID mismatch: expected broker 3 at this address, but found broker 1"
    );
    assert_eq!(
        rejection_reason(&hello(1, 1)).await,
        "broker ID 1 is the listening broker's own ID"
    );
    let foreign = Hello {
        cluster_id: "loom".to_owned(),
        ..hello(2, 1)
    };
    assert_eq!(
        rejection_reason(&foreign).await,
        "cluster ID mismatch: the listening broker is in cluster mill, but broker 2 is in cluster \
         loom"
    );
    let unwanted = Hello {
        broker_info: Bytes::from_static(b"unwanted"),
        ..hello(2, 1)
    };
    assert_eq!(rejection_reason(&unwanted).await, "it is unwanted");
    let probe = Hello {
        target: None,
        ..foreign
    };
    assert_eq!(
        rejection_reason(&probe).await,
        "cluster ID mismatch: the listening broker is in cluster mill, but broker 2 is in cluster \
         loom"
    );
}

#[tokio::test]
async fn broker_id_in_use_is_rejected() {
    let (one, _two) = pair().await;
    let error = dial_broker(&one, &secrets(&[1]), &hello(2, 1)).await.err();
    let text = error.expect("the ID is in use").to_string();
    assert_eq!(
        text,
        "rejected: broker ID 2 is in use by another connected process"
    );
}

#[tokio::test]
async fn id_of_a_silent_process_does_not_count_as_a_duplicate() {
    let one = Broker::start(settings(1)).await;
    let secrets = secrets(&[1]);
    let silent = dial_broker(&one, &secrets, &hello(2, 1)).await;
    let _connection = silent.expect("the first process is accepted");

    let successor = Hello {
        instance: 78,
        ..hello(2, 1)
    };
    let is_duplicate =
        |error: &HandshakeError| matches!(error, HandshakeError::Rejected(Refusal::DuplicateId(_)));
    let error = loop {
        let error = dial_broker(&one, &secrets, &successor).await.err();
        let error = error.expect("the first process has not timed out yet");
        if !is_duplicate(&error) {
            break error;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    };

    assert!(error.to_string().ends_with("is not responding"), "{error}");
}

#[tokio::test]
async fn brokers_connect_during_secret_rotation() {
    let with = |id, known: &[u8]| PeerSettings {
        secrets: secrets(known).into(),
        ..settings(id)
    };
    pair_of(with(1, &[1, 2]), with(2, &[1])).await;
    pair_of(with(1, &[1, 2]), with(2, &[2])).await;
    pair_of(with(1, &[1, 2]), with(2, &[2, 1])).await;
    pair_of(with(1, &[1, 2]), with(2, &[2, 3])).await;
}

/// Relays bytes, flipping a bit in the byte at offset `change`. Returns the number of bytes
/// relayed.
async fn relay(
    mut from: impl tokio::io::AsyncRead + Unpin,
    mut to: impl tokio::io::AsyncWrite + Unpin,
    change: Option<usize>,
) -> usize {
    let mut passed = 0;
    let mut bytes = [0; 4096];
    loop {
        let count = from.read(&mut bytes).await.unwrap_or(0);
        if count == 0 {
            return passed;
        }
        if let Some(at) = change
            && (passed..passed + count).contains(&at)
        {
            bytes[at - passed] ^= 1;
        }
        passed += count;
        if to.write_all(&bytes[..count]).await.is_err() {
            return passed;
        }
    }
}

/// Runs a handshake through a relay that modifies one byte. Returns whether each side succeeded,
/// and the bytes relayed in each direction.
async fn tampered_handshake(
    change_forward: Option<usize>,
    change_back: Option<usize>,
) -> (bool, bool, [usize; 2]) {
    let (mut dialer, left) = duplex(1 << 16);
    let (right, mut acceptor) = duplex(1 << 16);
    let dialer_secrets = secrets(&[1]);
    let acceptor_secrets = secrets(&[1]);
    let dials = async {
        let result = dial(&mut dialer, None, dialer_secrets.at(0), &hello(2, 1)).await;
        drop(dialer);
        result.is_ok()
    };
    let accepts = async {
        let proved = match accept(&mut acceptor, None, &acceptor_secrets).await {
            Ok(claim) => claim.accept(&mut acceptor, &hello(1, 2)).await.is_ok(),
            Err(_) => false,
        };
        drop(acceptor);
        proved
    };
    let relays = async {
        let (left_reads, left_writes) = tokio::io::split(left);
        let (right_reads, right_writes) = tokio::io::split(right);
        let forward = relay(left_reads, right_writes, change_forward);
        let back = relay(right_reads, left_writes, change_back);
        tokio::join!(forward, back)
    };
    // A modified length leaves one side waiting. Timeouts are the caller's job, and with the paused
    // clock they take no real time.
    let time_limit = std::time::Duration::from_secs(5);
    let dials = async {
        tokio::time::timeout(time_limit, dials)
            .await
            .unwrap_or(false)
    };
    let accepts = async {
        tokio::time::timeout(time_limit, accepts)
            .await
            .unwrap_or(false)
    };
    let relays = async {
        tokio::time::timeout(time_limit * 2, relays)
            .await
            .unwrap_or_default()
    };
    let (dialer, acceptor, (forward, back)) = tokio::join!(dials, accepts, relays);
    (dialer, acceptor, [forward, back])
}

#[tokio::test(start_paused = true)]
async fn any_modified_byte_fails_the_handshake() {
    let (dialer, acceptor, [forward, back]) = tampered_handshake(None, None).await;
    assert!(dialer && acceptor);
    assert!(forward > 100 && back > 100, "{forward} and {back} bytes");
    for at in 0..forward {
        let (dialer, acceptor, _) = tampered_handshake(Some(at), None).await;
        assert!(!dialer && !acceptor, "byte {at} sent by the dialer");
    }
    for at in 0..back {
        // The acceptor has already finished by the time the change can be detected.
        let (dialer, _, _) = tampered_handshake(None, Some(at)).await;
        assert!(!dialer, "byte {at} sent by the acceptor");
    }
}

async fn read_part(stream: &mut DuplexStream) -> Vec<u8> {
    let length = stream.read_u32().await.expect("the read succeeds") as usize;
    let mut part = vec![0; length];
    stream
        .read_exact(&mut part)
        .await
        .expect("the read succeeds");
    part
}

#[tokio::test]
async fn reflected_proof_is_rejected() {
    let (mut dialer, mut mirror) = duplex(1 << 16);
    let secrets = secrets(&[1]);
    let ours = hello(2, 1);
    let dials = dial(&mut dialer, None, secrets.at(0), &ours);
    let reflects = async {
        let mut head = [0; 8];
        mirror
            .read_exact(&mut head)
            .await
            .expect("the read succeeds");
        let opening = read_part(&mut mirror).await;
        let nonce = &opening[8..];
        let mut message = b"MLRC\0\0\x04\0\0".to_vec();
        message.extend((nonce.len() as u32).to_be_bytes());
        message.extend(nonce);
        mirror
            .write_all(&message)
            .await
            .expect("the write succeeds");
        let claim = read_part(&mut mirror).await;
        let mut proof = [0; 32];
        mirror
            .read_exact(&mut proof)
            .await
            .expect("the read succeeds");
        let mut message = vec![0];
        message.extend((claim.len() as u32).to_be_bytes());
        message.extend(claim);
        message.extend(proof);
        mirror
            .write_all(&message)
            .await
            .expect("the write succeeds");
    };
    let (result, ()) = tokio::join!(dials, reflects);
    assert_matches!(result.err(), Some(HandshakeError::InvalidProof));
}

#[tokio::test]
async fn broker_that_dials_itself_is_rejected() {
    let one = Broker::start(settings(1)).await;
    one.set_peers(&[(2, one.addr)]);
    let error = dial_broker(&one, &secrets(&[1]), &hello(1, 2)).await.err();
    assert_matches!(error, Some(HandshakeError::Rejected(_)));
    assert!(!one.peers.is_up(2));
}

#[tokio::test]
async fn version_mismatch_reports_both_ranges() {
    let one = Broker::start(settings(1)).await;
    for opening in [
        b"MLRC\0\x02\0\x02\0\0\0\x03old",
        b"MLRC\0\x07\0\x09\0\0\0\x03new",
    ] {
        let mut stream = TcpStream::connect(one.addr).await.expect("it listens");
        stream.write_all(opening).await.expect("the write succeeds");
        let mut response = Vec::new();
        within(
            "the broker closes the connection",
            stream.read_to_end(&mut response),
        )
        .await
        .expect("the read succeeds");
        assert_eq!(response, b"MLRC\x01\0\x04\0\x04\0\0\0\0");
    }

    let (mut dialer, mut other) = duplex(1 << 16);
    other
        .write_all(b"MLRC\x01\0\x07\0\x09\0\0\0\0")
        .await
        .expect("the write succeeds");
    let secrets = secrets(&[1]);
    let error = dial(&mut dialer, None, secrets.at(0), &hello(2, 1))
        .await
        .err();
    assert_eq!(
        error.expect("there is no common version").to_string(),
        "no common protocol version: this broker supports 4 to 4, the peer supports 7 to 9"
    );
}
