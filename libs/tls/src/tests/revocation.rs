//! Revocation lists, and the checks of open connections.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::UnixTime;

use super::*;
use crate::test_util::certificate;
use crate::{ClientChain, ClientChecks, RevocationLists, TrustStore, TrustWithdrawn};

/// A listener that trusts one CA, with its files.
struct Listener {
    authority: CertificateAuthority,
    certificates: Arc<Certificates>,
    directory: tempfile::TempDir,
}

impl Listener {
    fn start() -> Listener {
        let authority = CertificateAuthority::new("mill");
        let directory = tempfile::tempdir().expect("a directory");
        let [trusted, lists] = ["ca.pem", "ca.crl"].map(|name| directory.path().join(name));
        std::fs::write(&trusted, &authority.pem).expect("a writable file");
        std::fs::write(&lists, authority.revoke(&[], 1)).expect("a writable file");

        let certificates = Certificates::load(TlsSettings {
            truststore: Some(truststore(StoreSource::File(trusted))),
            client_checks: ClientChecks {
                revocation_file: Some(lists),
                rechecks_connections: true,
            },
            ..settings(
                authority.sign("localhost", CertificateFlaw::None),
                String::new(),
            )
        });
        Listener {
            authority,
            certificates: Arc::new(certificates.expect("valid files")),
            directory,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn replace(&self, name: &str, content: &str) {
        std::fs::write(self.path(name), content).expect("a writable file");
        let _ = self.certificates.refresh();
        self.certificates.refresh_revocation_lists();
    }

    /// Returns a new client's certificate, and its open connection.
    fn accept(&self, name: &str) -> (String, ClientChain) {
        let pem = self.authority.sign_client(name, CertificateFlaw::None);
        let withdrawals = self.certificates.withdrawals();
        let chain = ClientChain::new(&self.certificates, withdrawals, &[certificate(&pem)]);
        (pem, chain.expect("the listener checks again"))
    }

    fn is_current(&self) -> bool {
        let status = self.certificates.revocation_status();
        status.expect("a file").is_current
    }
}

#[test]
fn revocation_ends_only_the_listed_connections() {
    let listener = Listener::start();
    let (alice, of_alice) = listener.accept("alice");
    let (_, of_bob) = listener.accept("bob");

    listener.replace("ca.crl", &listener.authority.revoke(&[&alice], 2));
    assert_eq!(of_alice.check(), Err(TrustWithdrawn::Revoked));
    assert_eq!(of_bob.check(), Ok(()));
}

#[test]
fn unusable_file_keeps_the_lists_in_force() {
    let listener = Listener::start();
    let (alice, connection) = listener.accept("alice");
    let current = listener.authority.revoke(&[&alice], 2);

    let older = listener.authority.revoke(&[], 1);
    let forged = CertificateAuthority::new("mill");
    let forged_with_signer = forged.revoke(&[], 3) + &forged.pem;
    for unusable in [
        "",
        &current[..100],
        &listener.authority.pem,
        &older,
        &forged_with_signer,
    ] {
        listener.replace("ca.crl", &current);
        assert!(listener.is_current());

        listener.replace("ca.crl", unusable);
        assert!(!listener.is_current(), "{unusable}");
        assert_eq!(connection.check(), Err(TrustWithdrawn::Revoked));
    }
}

#[test]
fn connection_ends_only_when_its_own_ca_is_removed() {
    let listener = Listener::start();
    let (_, connection) = listener.accept("alice");
    let own = &listener.authority.pem;
    let other = CertificateAuthority::new("other").pem;

    for harmless in [&format!("{own}{other}"), own, "unreadable"] {
        listener.replace("ca.pem", harmless);
        assert_eq!(connection.check(), Ok(()));
    }
    listener.replace("ca.pem", &other);
    assert_eq!(connection.check(), Err(TrustWithdrawn::AuthorityRemoved));
}

#[test]
fn expired_certificate_ends_no_connection_even_if_another_ca_is_removed() {
    let listener = Listener::start();
    let own = &listener.authority.pem;
    let other = CertificateAuthority::new("other").pem;
    listener.replace("ca.pem", &format!("{own}{other}"));

    // The handshake was on January 1, 2020, a month before the certificate expired.
    let pem = listener
        .authority
        .sign_client("alice", CertificateFlaw::Expired);
    let withdrawals = listener.certificates.withdrawals();
    let mut connection =
        ClientChain::new(&listener.certificates, withdrawals, &[certificate(&pem)])
            .expect("the listener checks again");
    connection.accepted_at = UnixTime::since_unix_epoch(Duration::from_secs(1_577_836_800));
    assert_eq!(connection.check(), Ok(()));

    listener.replace("ca.pem", own);
    assert_ne!(listener.certificates.withdrawals(), withdrawals);
    assert_eq!(connection.check(), Ok(()));
}

#[test]
fn list_of_an_intermediate_ca_needs_its_certificate() {
    let root = CertificateAuthority::new("root");
    let issuing = root.intermediate("issuing");
    let alice = issuing.sign_client("alice", CertificateFlaw::None);
    let trust = TrustStore::from_pem(&root.pem).expect("a truststore");
    let list = issuing.revoke(&[&alice], 1);

    assert!(RevocationLists::parse(list.as_bytes(), &trust).is_err());
    let with_signer = list + &issuing.pem;
    let lists = RevocationLists::parse(with_signer.as_bytes(), &trust).expect("a trusted list");
    assert!(lists.revokes([&certificate(&alice)]));
}

#[test]
fn revoked_ca_in_the_truststore_revokes_a_client_that_does_not_present_it() {
    let root = CertificateAuthority::new("root");
    let stolen = root.intermediate("stolen");
    let trust = TrustStore::from_pem(&format!("{}{}", root.pem, stolen.pem)).expect("a truststore");
    let list = root.revoke(&[&stolen.pem], 1);
    let lists = RevocationLists::parse(list.as_bytes(), &trust).expect("a trusted list");

    let client_of =
        |ca: &CertificateAuthority| certificate(&ca.sign_client("alice", CertificateFlaw::None));
    assert!(lists.revokes([&client_of(&stolen)]));
    assert!(!lists.revokes([&client_of(&root)]));
}

#[test]
fn list_that_is_missing_from_the_file_stays_in_force_until_the_file_has_none() {
    let listener = Listener::start();
    let other = CertificateAuthority::new("other");
    listener.replace(
        "ca.pem",
        &format!("{}{}", listener.authority.pem, other.pem),
    );
    let (alice, connection) = listener.accept("alice");
    listener.replace("ca.crl", &listener.authority.revoke(&[&alice], 2));

    listener.replace("ca.crl", &other.revoke(&[], 3));
    assert_eq!(connection.check(), Err(TrustWithdrawn::Revoked));

    listener.replace("ca.crl", "none");
    assert_eq!(connection.check(), Ok(()));
}
