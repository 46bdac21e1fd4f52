//! The revocation of users' certificates, judged by the brokers' own code on the files they mount,
//! and that of their delegation tokens on a real broker.

use crate::certificates::{BROKER_FILES, OWN_CA, issue, secret_text, with_mutual_tls};
use crate::harness::{CLUSTER, Fault, Harness};
use crate::user::{SECRET, USER};
use axum::http::StatusCode;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use millrace_client::address::Address;
use millrace_client::admin::KafkaPrincipal;
use millrace_client::security::{SaslLogin, Security};
use millrace_client::{Client, ClientConfig};
use millrace_server::test_util::ports::free_port;
use millrace_tls::{RevocationLists, TrustStore};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};

const TENANT_USER: &str = "shop:kafkausers/billing";
const TENANT_SECRET: &str = "shop:secrets/billing";
const LEDGER: &str = "secrets/events-user-certificates";

async fn start(spec: Value) -> Harness {
    let harness = Harness::with_broker();
    create_cluster(&harness, spec).await;
    harness
}

async fn create_cluster(harness: &Harness, mut spec: Value) {
    issue(harness, OWN_CA);
    spec["grants"] = json!([{ "namespace": "shop", "prefixes": [""], "adoptExisting": true }]);
    harness.create_ready_cluster(with_mutual_tls(spec)).await;
}

fn create_user(harness: &Harness, path: &str, name: &str) {
    let spec = json!({ "userName": name, "authentication": { "type": "tls" } });
    harness.create_dependent(path, spec);
}

/// Waits until a Secret has a certificate other than `previous`, and returns it.
async fn next_certificate(harness: &Harness, secret: &str, previous: &str) -> String {
    harness.wait_for_object(secret).await;
    let certificate = || secret_text(harness, secret, "user.crt");
    harness
        .wait_until("a new certificate", || certificate() != previous)
        .await;
    certificate()
}

async fn delete(harness: &Harness, path: &str) {
    harness.delete(path);
    harness.wait_for_deletion(path).await;
    harness.run_for_secs(2).await;
}

fn is_revoked(harness: &Harness, certificate: &str) -> bool {
    let trusted = secret_text(harness, BROKER_FILES, "clients-ca.crt");
    let trust = TrustStore::from_pem(&trusted).expect("a truststore");
    let file = secret_text(harness, BROKER_FILES, "clients-ca.crl");
    let lists = RevocationLists::parse(file.as_bytes(), &trust).expect("a loadable file");

    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).expect("PEM");
    lists.revokes([&certificate])
}

#[tokio::test(start_paused = true)]
async fn deletion_revokes_rotated_certificates_and_those_of_a_replaced_ca() {
    let mut harness = start(json!({})).await;
    create_user(&harness, USER, "billing");
    let first = next_certificate(&harness, SECRET, "").await;
    harness.patch_spec(USER, json!({ "authentication": { "rotation": 1 } }));
    let second = next_certificate(&harness, SECRET, &first).await;
    harness.patch_spec(CLUSTER, json!({ "clientsCa": { "rotation": 1 } }));
    let third = next_certificate(&harness, SECRET, &second).await;
    let certificates = [first, second, third];
    assert!(!certificates.iter().any(|pem| is_revoked(&harness, pem)));

    harness.restart_operator().await;
    delete(&harness, USER).await;
    assert!(certificates.iter().all(|pem| is_revoked(&harness, pem)));
    harness.assert_no_writes_for_secs(35).await;

    // The list keeps its entries without the ledger, and they do not affect a new user.
    harness.delete(LEDGER);
    harness.delete(SECRET);
    harness.restart_operator().await;
    create_user(&harness, USER, "billing");
    let new = next_certificate(&harness, SECRET, "").await;
    harness.run_for_secs(2).await;
    assert!(certificates.iter().all(|pem| is_revoked(&harness, pem)));
    assert!(!is_revoked(&harness, &new));
}

#[tokio::test(start_paused = true)]
async fn removed_listener_gets_revocations_until_its_last_broker_has_restarted() {
    const POD: &str = "pods/events-broker-0";
    let harness = start(json!({})).await;
    create_user(&harness, USER, "billing");
    let certificate = next_certificate(&harness, SECRET, "").await;

    // The fake admin port approves no restart, so the broker keeps serving the listener.
    harness.patch_spec(CLUSTER, json!({ "listeners": null }));
    harness.run_without_new_pods(3).await;
    delete(&harness, USER).await;
    assert!(!harness.is_restarting(POD));
    assert!(is_revoked(&harness, &certificate));

    harness.delete(POD);
    harness.sync_stateful_set();
    let are_removed = || {
        ["clients-ca.crl", "clients-ca.crt"]
            .iter()
            .all(|file| secret_text(&harness, BROKER_FILES, file).is_empty())
    };
    harness
        .wait_until("the removal of the clients CA's files", are_removed)
        .await;
}

#[tokio::test(start_paused = true)]
async fn tenant_neither_hides_its_certificate_nor_has_another_revoked() {
    let harness = start(json!({})).await;
    create_user(&harness, USER, "victim");
    let victim = next_certificate(&harness, SECRET, "").await;
    create_user(&harness, TENANT_USER, "billing");
    let own = next_certificate(&harness, TENANT_SECRET, "").await;

    let forged = json!({ "data": { "user.crt": BASE64_STANDARD.encode(&victim) } });
    harness.patch(TENANT_SECRET, forged);
    harness.run_for_secs(2).await;
    delete(&harness, TENANT_USER).await;
    assert!(is_revoked(&harness, &own));
    assert!(!is_revoked(&harness, &victim));
}

#[tokio::test(start_paused = true)]
async fn handover_revokes_only_what_the_successor_does_not_keep() {
    const RENAMED: &str = "kafkausers/renamed";
    let harness = start(json!({})).await;
    create_user(&harness, USER, "billing");
    let certificate = next_certificate(&harness, SECRET, "").await;

    create_user(&harness, RENAMED, "billing");
    delete(&harness, USER).await;
    harness.wait_for_reason(RENAMED, "Ready").await;
    assert_eq!(
        secret_text(&harness, "secrets/renamed", "user.crt"),
        certificate
    );
    assert!(!is_revoked(&harness, &certificate));

    create_user(&harness, TENANT_USER, "billing");
    delete(&harness, RENAMED).await;
    let inherited = next_certificate(&harness, TENANT_SECRET, "").await;
    assert!(is_revoked(&harness, &certificate));
    assert!(!is_revoked(&harness, &inherited));
}

#[tokio::test(start_paused = true)]
async fn deletion_says_so_if_the_certificates_cannot_be_revoked() {
    let mut harness = start(json!({ "clientsCa": { "secretName": "company-ca" } })).await;
    harness.allow_warning("stay valid");
    harness.create_dependent(
        USER,
        json!({ "authentication": { "type": "tls-external" } }),
    );
    harness.wait_for_reason(USER, "Ready").await;

    delete(&harness, USER).await;
    let events = harness.list("events");
    let is_warning = |event: &String| harness.get(event)["reason"] == "CertificatesNotRevoked";
    assert!(events.iter().any(is_warning), "{events:?}");
}

#[tokio::test(start_paused = true)]
async fn unusable_list_of_an_own_ca_is_reported_and_does_not_reach_the_brokers() {
    let harness = start(json!({ "clientsCa": { "secretName": "company-ca" } })).await;
    create_user(&harness, USER, "billing");
    let certificate = next_certificate(&harness, SECRET, "").await;

    let list = "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n";
    harness.patch(
        OWN_CA,
        json!({ "data": { "ca.crl": BASE64_STANDARD.encode(list) } }),
    );
    delete(&harness, USER).await;
    assert!(is_revoked(&harness, &certificate));
    let status = harness.get(CLUSTER)["status"].to_string();
    assert!(
        status.contains("could not load its revocation list"),
        "{status}"
    );
}

#[tokio::test(start_paused = true)]
async fn certificates_that_never_reach_a_secret_do_not_fill_the_ledger() {
    let harness = start(json!({})).await;
    harness.api.inject(|request| {
        let is_secret = request.key.resource == "secrets" && request.key.name == "billing";
        (is_secret && request.is_controller_write()).then_some(Fault::Reject(StatusCode::FORBIDDEN))
    });
    create_user(&harness, USER, "billing");
    harness.wait_for_reason(USER, "InvalidSecret").await;
    harness.run_for_secs(60).await;

    let entries = secret_text(&harness, LEDGER, "claims.json");
    assert_eq!(entries.matches("billing ").count(), 1, "{entries}");
}

/// Enables delegation tokens, and returns the settings of an administrator. It has its own SASL
/// listener, because an anonymous client can neither create nor list tokens.
fn enable_tokens(harness: &mut Harness) -> ClientConfig {
    let mut admin = harness.client_config();
    let plaintext = admin.bootstrap[0].clone();
    let sasl = Address::new("127.0.0.1", free_port());
    harness.restart_broker(vec![
        format!("listeners=PLAINTEXT://{plaintext},SASL_PLAINTEXT://{sasl}"),
        "sasl.enabled.mechanisms=PLAIN".to_owned(),
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"admin\";"
            .to_owned(),
        "super.users=User:ANONYMOUS;User:admin".to_owned(),
        "delegation.token.secret.key=grist".to_owned(),
    ]);

    admin.bootstrap = vec![sasl];
    admin.with_security(Security::default().with_sasl(SaslLogin::plain("admin", "admin")))
}

async fn create_token(harness: &Harness, admin: &ClientConfig, owner: &str) {
    let admin = admin.clone();
    let owner: KafkaPrincipal = owner.parse().expect("a principal");
    harness
        .kafka(async move |_| {
            let client = Client::new(admin);
            client.create_delegation_token(Some(&owner), &[], -1).await
        })
        .await;
}

async fn token_owners(harness: &Harness, admin: &ClientConfig) -> Vec<String> {
    let admin = admin.clone();
    let tokens = harness
        .kafka(async move |_| Client::new(admin).describe_delegation_tokens(&[]).await)
        .await;
    tokens.iter().map(|token| token.owner.to_string()).collect()
}

// The users in these tests have certificates, because the brokers themselves revoke the tokens of a
// user whose password is deleted.
#[tokio::test(start_paused = true)]
async fn deletion_revokes_the_tokens_of_both_principals_and_no_others() {
    let mut harness = Harness::with_broker();
    let admin = enable_tokens(&mut harness);
    create_cluster(&harness, json!({})).await;
    create_user(&harness, USER, "billing");
    harness.wait_for_reason(USER, "Ready").await;
    for owner in ["User:billing", "User:CN=billing", "User:other"] {
        create_token(&harness, &admin, owner).await;
    }

    delete(&harness, USER).await;
    assert_eq!(token_owners(&harness, &admin).await, ["User:other"]);
}

#[tokio::test(start_paused = true)]
async fn handover_keeps_tokens_only_within_a_namespace() {
    const RENAMED: &str = "kafkausers/renamed";
    let mut harness = Harness::with_broker();
    let admin = enable_tokens(&mut harness);
    create_cluster(&harness, json!({})).await;
    create_user(&harness, USER, "billing");
    harness.wait_for_reason(USER, "Ready").await;
    create_token(&harness, &admin, "User:CN=billing").await;

    create_user(&harness, RENAMED, "billing");
    delete(&harness, USER).await;
    harness.wait_for_reason(RENAMED, "Ready").await;
    assert_eq!(token_owners(&harness, &admin).await, ["User:CN=billing"]);

    create_user(&harness, TENANT_USER, "billing");
    delete(&harness, RENAMED).await;
    harness.wait_for_object(TENANT_SECRET).await;
    assert_eq!(token_owners(&harness, &admin).await, [""; 0]);
}
