use super::*;
use crate::PRIVATE_KEY_KEY;
use crate::tests::{connects, days, renew};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

/// Returns the Secret of a CA with a new key. All roots have the same name, as after a renewal.
fn new_ca(root: Option<&SecretData>) -> SecretData {
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);

    let certificate = match root {
        None => params.self_signed(&key).expect("a root").into(),
        Some(root) => {
            params.distinguished_name.push(DnType::CommonName, "Kafka");
            let root = Authority::from_secret(root).expect("a CA");
            let issued = root.signer.issue(&root.certificate, &params, &key);
            issued.expect("an intermediate")
        }
    };

    let pem = Certificate::to_pem(&[certificate]).into_bytes();
    let trusted = root.map_or(&pem, |root| &root[TRUSTED_KEY]).clone();
    SecretData::from([
        (CERTIFICATE_KEY.to_owned(), pem),
        (PRIVATE_KEY_KEY.to_owned(), key.serialize_pem().into()),
        (TRUSTED_KEY.to_owned(), trusted),
    ])
}

fn also_trusting(ca: &SecretData, other: &SecretData) -> SecretData {
    let mut ca = ca.clone();
    let trusted = ca.entry(TRUSTED_KEY.to_owned()).or_default();
    trusted.extend(&other[TRUSTED_KEY]);
    ca
}

/// The state that a cluster keeps between reconciles.
struct Cluster {
    role: AuthorityRole,
    spec: Value,
    published: SecretData,
}

impl Cluster {
    fn new(role: AuthorityRole, secret: &SecretData) -> Cluster {
        let mut cluster = Cluster {
            role,
            spec: json!({ "secretName": "ca" }),
            published: SecretData::new(),
        };
        cluster.reconcile(secret, 0);
        cluster
    }

    fn reconcile(&mut self, secret: &SecretData, day: i64) -> SecretData {
        let spec = serde_json::from_value(self.spec.clone()).expect("a CA spec");
        let now = Timestamp::now() + days(day);
        let own = OwnAuthority::advance(self.role, &spec, secret, &self.published, now);
        let own = own.expect("a CA");
        self.published = own.history_entry();
        own.data
    }

    /// Returns whether the brokers accept a client certificate from `issuer` after a reconcile.
    fn accepts(&mut self, issuer: &SecretData, secret: &SecretData, day: i64) -> bool {
        connects(&also_trusting(issuer, secret), &self.reconcile(secret, day))
    }
}

#[test]
fn replaced_signer_is_trusted_for_a_bounded_time() {
    let [old, new] = [None; 2].map(new_ca);
    let mut cluster = Cluster::new(AuthorityRole::Clients, &old);
    assert!(cluster.accepts(&new, &new, 0));
    assert!(cluster.accepts(&old, &new, 29));
    assert!(!cluster.accepts(&old, &new, 31));
}

#[test]
fn revoked_signer_stays_revoked_when_the_spec_is_reverted() {
    let [old, new] = [None; 2].map(new_ca);
    for (field, value) in [("trustPrevious", json!(false)), ("secretName", json!("b"))] {
        let mut cluster = Cluster::new(AuthorityRole::Clients, &old);
        let original = cluster.spec.clone();
        cluster.spec[field] = value;
        assert!(!cluster.accepts(&old, &new, 0));
        cluster.spec = original;
        assert!(!cluster.accepts(&old, &new, 0));
    }
}

#[test]
fn unusable_renewal_postpones_the_transition_but_no_revocation() {
    let [old, partner, new] = [None; 3].map(new_ca);
    let trusts =
        |data: SecretData, expected: &SecretData| data[TRUSTED_KEY] == expected[TRUSTED_KEY];
    for (key, content) in [
        (PRIVATE_KEY_KEY, old[PRIVATE_KEY_KEY].clone()),
        (PRIVATE_KEY_KEY, b"encrypted".to_vec()),
        (CERTIFICATE_KEY, b"truncated".to_vec()),
    ] {
        let mut unusable = new.clone();
        unusable.insert(key.to_owned(), content);
        let mut cluster = Cluster::new(AuthorityRole::Clients, &also_trusting(&old, &partner));
        assert!(trusts(
            cluster.reconcile(&unusable, 0),
            &also_trusting(&new, &old)
        ));
        assert!(cluster.accepts(&old, &new, 40));
        assert!(!cluster.accepts(&old, &new, 71));

        let mut cluster = Cluster::new(AuthorityRole::Clients, &old);
        cluster.reconcile(&unusable, 0);
        for trust_previous in [false, true] {
            cluster.spec["trustPrevious"] = json!(trust_previous);
            assert!(trusts(cluster.reconcile(&unusable, 0), &new));
        }
        assert!(!cluster.accepts(&old, &new, 0));
    }
}

#[test]
fn any_other_ca_is_distrusted_when_it_leaves() {
    let [root, partner, new, newer] = [None; 4].map(new_ca);
    let [old, sibling] = [Some(&root); 2].map(new_ca);
    let mut cluster = Cluster::new(AuthorityRole::Clients, &also_trusting(&old, &partner));
    assert!(cluster.accepts(&old, &new, 0));
    assert!(!cluster.accepts(&partner, &new, 0));
    assert!(!cluster.accepts(&sibling, &new, 0));

    // The user runs this transition by hand, and so also ends it.
    assert!(cluster.accepts(&new, &also_trusting(&newer, &new), 0));
    assert!(!cluster.accepts(&new, &newer, 0));
}

#[test]
fn server_keeps_its_certificate_while_clients_load_the_new_ca() {
    let now = Timestamp::now();
    let [root, new] = [None; 2].map(new_ca);
    let [old, sibling] = [Some(&root); 2].map(new_ca);
    let served = renew(&old, None, &["a"], now);
    let is_kept = |ca: &SecretData, host| renew(ca, Some(&served), &[host], now) == served;

    let mut cluster = Cluster::new(AuthorityRole::Cluster, &old);
    assert!(!is_kept(&cluster.reconcile(&new, 0), "b"));
    assert!(is_kept(&cluster.reconcile(&new, 14), "a"));
    let second_half = cluster.reconcile(&new, 16);
    assert!(!is_kept(&second_half, "a"));
    assert!(second_half[TRUSTED_KEY] == also_trusting(&new, &root)[TRUSTED_KEY]);

    // Clients already trust another intermediate CA of the same root.
    let mut cluster = Cluster::new(AuthorityRole::Cluster, &old);
    assert!(!is_kept(&cluster.reconcile(&sibling, 0), "a"));
}
