//! Logs in to a real broker with the SASL settings that the operator has written for both sides.

use crate::certificates::secret_text;
use crate::harness::Harness;
use crate::user::{SECRET, USER};
use millrace_client::Client;
use millrace_client::properties::Properties;
use millrace_client::security::ScramMechanism;
use serde_json::json;

/// Changes a user from the default type to `method`, and logs in. Returns its stored credentials.
async fn log_in(method: &str, login_module: &str) -> Vec<ScramMechanism> {
    let mut harness = Harness::with_broker();
    let authentication = json!({ "type": method });
    // The listener has the same name as that of the harness's broker.
    let listener =
        json!({ "name": "plaintext", "port": 9094, "tls": true, "authentication": authentication });
    harness
        .create_ready_cluster(json!({ "replicas": 1, "listeners": [listener] }))
        .await;
    harness.create_dependent(USER, json!({}));
    harness.wait_for_reason(USER, "NoListener").await;
    harness.patch_spec(USER, json!({ "authentication": authentication }));
    harness.wait_for_reason(USER, "Ready").await;
    harness.stop_operator().await.expect("a clean shutdown");

    let files = harness.get("configmaps/events-broker")["data"].take();
    let mut settings = sasl_lines(files["server.properties"].as_str().expect("a file"));
    settings.push("listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT".to_owned());
    settings.push("allow.everyone.if.no.acl.found=true".to_owned());
    harness.restart_broker(settings);

    let login = sasl_lines(&secret_text(&harness, SECRET, "client.properties")).join("\n");
    assert!(login.contains(login_module) && login.contains(&method.to_uppercase()));
    let properties = Properties::parse(&format!("security.protocol=SASL_PLAINTEXT\n{login}"));
    let mut config = harness.client_config();
    config.apply(&properties).expect("valid settings");
    harness
        .kafka(async move |_| {
            let mut users = Client::new(config).describe_scram_credentials(&[]).await?;
            Ok(users
                .remove("billing")
                .expect("the user")?
                .into_keys()
                .collect())
        })
        .await
}

fn sasl_lines(file: &str) -> Vec<String> {
    file.lines()
        .filter(|line| line.contains("sasl."))
        .map(str::to_owned)
        .collect()
}

#[tokio::test(start_paused = true)]
async fn user_logs_in_with_scram_sha_256() {
    let stored = log_in("scram-sha-256", "ScramLoginModule").await;
    assert_eq!(stored, [ScramMechanism::Sha256]);
}

#[tokio::test(start_paused = true)]
async fn user_logs_in_with_plain() {
    let stored = log_in("plain", "PlainLoginModule").await;
    assert_eq!(stored, [ScramMechanism::Sha512]);
}
