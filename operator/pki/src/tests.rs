//! Checks issued certificates with real TLS handshakes, using the brokers' own verification.

use super::*;
use crate::SecretData;
use jiff::{SignedDuration, Timestamp};
use millrace_tls::{Certificates, ClientAuth, TlsProtocols, TlsSettings};
use rustls::{ClientConnection, Connection, ServerConnection};
use serde_json::{Value, json};
use std::assert_matches;

const HOST: &str = "events-broker-0.events-brokers.kafka.svc";

pub fn days(count: i64) -> SignedDuration {
    SignedDuration::from_hours(count * 24)
}

/// Returns the Secret of a generated CA, as it is after a reconcile at `now`.
fn advance(current: &SecretData, spec: Value, now: Timestamp) -> SecretData {
    let spec = serde_json::from_value(spec).expect("a CA spec");
    let policy = RotationPolicy::new("events cluster CA".to_owned(), &spec);
    let current = GeneratedAuthority::from_secret(current).ok();
    let next = GeneratedAuthority::advance(current, &policy, now);
    next.expect("a CA").to_secret()
}

fn new_ca(now: Timestamp) -> SecretData {
    advance(&SecretData::new(), json!({}), now)
}

fn request(hosts: &[&str]) -> CertificateRequest<'static> {
    CertificateRequest {
        common_name: "broker",
        organization: Some(ORGANIZATION),
        hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
        usage: Usage::ServerAndClient,
    }
}

pub fn renew(
    ca: &SecretData,
    current: Option<&Identity>,
    hosts: &[&str],
    now: Timestamp,
) -> Identity {
    // The current certificate is always read back from a Secret.
    let pem = current.map(Identity::to_pem);
    let current = pem.map(|pem| Identity::from_pem(pem.as_bytes(), pem.as_bytes()).expect("valid"));
    let authority = Authority::from_secret(ca).expect("a CA");
    authority
        .renew(current, &request(hosts), now)
        .expect("a certificate")
}

/// Runs a mutual TLS handshake between two parties, each with the files from one state of a CA.
pub fn connects(client_ca: &SecretData, server_ca: &SecretData) -> bool {
    let settings = |ca| {
        let identity = renew(ca, None, &["*.events-brokers.kafka.svc"], Timestamp::now());
        identity.client_settings(&Authority::trusted(ca).expect("trusted certificates"))
    };
    let config = millrace_tls::client_config(&settings(client_ca)).expect("usable files");
    let client = ClientConnection::new(config, HOST.try_into().expect("a host"));
    let files = settings(server_ca);
    let certificates = Certificates::load(TlsSettings {
        listener: "CONTROLLER".to_owned(),
        keystore: files.keystore.expect("a keystore"),
        truststore: files.truststore,
        client_auth: ClientAuth::Required,
        client_checks: Default::default(),
        protocols: TlsProtocols::default(),
        verifies_hostnames: true,
    });
    let server = ServerConnection::new(certificates.expect("usable files").server());
    let mut sender = Connection::from(client.expect("a connection"));
    let mut receiver = Connection::from(server.expect("a connection"));
    while sender.is_handshaking() || receiver.is_handshaking() {
        let mut bytes = Vec::new();
        while sender.write_tls(&mut bytes).expect("a buffer") > 0 {}
        let mut unread = &bytes[..];
        while !unread.is_empty() {
            receiver.read_tls(&mut unread).expect("a buffer");
            if receiver.process_new_packets().is_err() {
                return false;
            }
        }
        (sender, receiver) = (receiver, sender);
    }
    true
}

fn trusted_count(ca: &SecretData) -> usize {
    Authority::trusted(ca).expect("trusted certificates").len()
}

#[test]
fn parties_from_before_and_after_rotations_accept_each_other() {
    let now = Timestamp::now();
    let mut states = vec![new_ca(now)];
    for rotation in 1..=3 {
        let next = advance(&states[rotation - 1], json!({ "rotation": rotation }), now);
        states.push(next);
    }
    for client in &states {
        assert!(states.iter().all(|server| connects(client, server)));
    }
    assert!(!connects(&states[0], &new_ca(now)), "an unrelated CA");
    let fifth = advance(&states[3], json!({ "rotation": 4 }), now);
    assert!(connects(&states[1], &fifth) && !connects(&states[0], &fifth));
}

#[test]
fn replaced_ca_can_be_distrusted_at_once() {
    let now = Timestamp::now();
    let old = new_ca(now);
    let new = advance(&old, json!({ "rotation": 1, "trustPrevious": false }), now);
    assert!(connects(&new, &new));
    assert!(!connects(&old, &new) && !connects(&new, &old));
}

#[test]
fn ca_is_replaced_before_it_expires_and_then_retired() {
    let start = Timestamp::now();
    let at = |ca: &SecretData, day| {
        let spec = json!({ "validityDays": 100, "renewalDays": 30 });
        advance(ca, spec, start + days(day))
    };
    let first = at(&SecretData::new(), 0);
    assert!(at(&first, 69) == first);
    let second = at(&first, 71);
    assert!(second[PRIVATE_KEY_KEY] != first[PRIVATE_KEY_KEY]);
    assert_eq!(
        [71, 99, 101].map(|day| trusted_count(&at(&second, day))),
        [2, 2, 1]
    );
    assert!(at(&second, 101)[PRIVATE_KEY_KEY] == second[PRIVATE_KEY_KEY]);
    assert_eq!(
        trusted_count(&at(&first, 500)),
        1,
        "an expired CA is not kept"
    );
}

#[test]
fn lowering_the_rotation_changes_nothing() {
    let now = Timestamp::now();
    let ca = advance(&SecretData::new(), json!({ "rotation": 2 }), now);
    assert!(advance(&ca, json!({}), now) == ca);
}

#[test]
fn certificate_is_replaced_only_if_due_or_unsuitable() {
    let now = Timestamp::now();
    let ca = new_ca(now);
    let hosts = ["a.example.com", "10.0.0.1", "2001:DB8::1"];
    let first = renew(&ca, None, &hosts, now);
    let is_kept = |ca, hosts, day| renew(ca, Some(&first), hosts, now + days(day)) == first;
    assert!(is_kept(&ca, &hosts, 240));
    assert!(is_kept(&ca, &hosts[..1], 0));
    assert!(!is_kept(&ca, &hosts, 245));
    assert!(!is_kept(&ca, &["b.example.com"], 0));
    assert!(!is_kept(
        &advance(&ca, json!({ "rotation": 1 }), now),
        &hosts,
        0
    ));
}

#[test]
fn certificate_that_expires_with_its_ca_is_not_renewed_in_a_loop() {
    let now = Timestamp::now();
    let ca = advance(&SecretData::new(), json!({ "validityDays": 10 }), now);
    let first = renew(&ca, None, &[], now);
    assert!(renew(&ca, Some(&first), &[], now + days(9)) == first);
    let authority = Authority::from_secret(&ca).expect("a CA");
    let expired = authority.renew(Some(first), &request(&[]), now + days(11));
    assert!(matches!(expired, Err(Error::Expired(_))));
}

#[test]
fn unusable_secret_is_rejected_with_the_reason() {
    let now = Timestamp::now();
    let ca = new_ca(now);
    let leaf = renew(&ca, None, &[], now);
    let error = |key: &str, value: &[u8]| {
        let mut data = ca.clone();
        data.insert(key.to_owned(), value.to_vec());
        Authority::from_secret(&data).err().expect("an error")
    };
    assert_matches!(
        error(PRIVATE_KEY_KEY, leaf.key_pem.as_bytes()),
        Error::KeyMismatch
    );
    assert_matches!(error(PRIVATE_KEY_KEY, b"text"), Error::UnsupportedKey);
    assert_matches!(
        error(CERTIFICATE_KEY, leaf.to_pem().as_bytes()),
        Error::NotAuthority
    );
    assert_matches!(error(CERTIFICATE_KEY, b""), Error::MalformedCertificates(_));
}
