use super::*;
use axum::http::Response;
use millrace_process::PanicPolicy;
use std::process::Command;

/// Returns clients that reach one cluster at `address`, without TLS.
fn clients_of(address: Address) -> (KafkaClients, ClusterEndpoint) {
    let no_api = tower::service_fn(async |_| Err::<Response<kube::client::Body>, _>("no API"));
    let kubernetes = kube::Client::new(no_api, "kafka");
    let clients = KafkaClients::new(KafkaTransport::default(), Fence::always_open(), kubernetes);
    let cluster = ClusterEndpoint {
        key: ObjectKey {
            namespace: "kafka".to_owned(),
            name: "events".to_owned(),
        },
        authority_fingerprint: String::new(),
    };
    let entry = (
        cluster.clone(),
        Client::new(ClientConfig::new(vec![address])),
    );
    clients.clients.lock().insert(cluster.key.clone(), entry);
    (clients, cluster)
}

/// The operator's panic hook applies to a whole process, so the test runs itself in a child.
#[tokio::test]
async fn panic_fails_only_its_own_operation() -> anyhow::Result<()> {
    const IS_CHILD: &str = "MILLRACE_TEST_IS_CHILD";
    if std::env::var_os(IS_CHILD).is_none() {
        let child = Command::new(std::env::current_exe()?)
            .arg("panic_fails_only_its_own_operation")
            .env(IS_CHILD, "1")
            .output()?;
        let output = String::from_utf8_lossy(&child.stdout);
        assert!(output.contains("ok. 1 passed"), "{child:?}");
        return Ok(());
    }
    PanicPolicy::Abort.install();
    let (clients, cluster) = clients_of(Address::new("127.0.0.1", 1));
    let result: Result<(), Error> = clients.call(&cluster, async |_| panic!("a bug")).await;
    let error = result.expect_err("a failure");
    assert!(error.is_retriable() && error.to_string().contains("panicked"));
    assert_eq!(clients.call(&cluster, async |_| Ok(7)).await?, 7);
    Ok(())
}
