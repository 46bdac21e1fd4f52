use super::*;
use crate::untrusted::memory;
use axum::http::Response;
use futures_util::FutureExt as _;
use millrace_client::connection::MemoryMeter as _;
use millrace_client::wire::messages::ApiVersionsResponse;
use millrace_client::wire::{ApiKey, encode_response};
use millrace_process::PanicPolicy;
use std::pin::pin;
use std::process::Command;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

/// Returns clients that reach one cluster at `address`, without TLS.
fn clients_of(address: Address) -> (KafkaClients, ClusterEndpoint) {
    let no_api = tower::service_fn(async |_| Err::<Response<kube::client::Body>, _>("no API"));
    let kubernetes = kube::Client::new(no_api, "kafka");
    let clients = KafkaClients::new(
        KafkaTransport::default(),
        Fence::always_open(),
        kubernetes,
        memory::new_memory_pool(),
    );
    let cluster = ClusterEndpoint {
        key: ObjectKey {
            namespace: "kafka".to_owned(),
            name: "events".to_owned(),
        },
        authority_fingerprint: String::new(),
    };
    clients.insert(&cluster, ClientConfig::new(vec![address]));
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

#[tokio::test]
async fn frame_and_decoded_response_must_fit_in_the_namespaces_allowance() -> anyhow::Result<()> {
    let mut response = ApiVersionsResponse::default();
    response.api_keys = vec![Default::default(); 500_000];
    let version = *ApiKey::ApiVersions.versions().end();
    let expanding = encode_response(ApiKey::ApiVersions, version, 0, &response)?.to_vec();
    let announced = (256_i32 << 20).to_be_bytes().to_vec();
    for bytes in [announced, expanding] {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (clients, cluster) =
            clients_of(Address::new("127.0.0.1", listener.local_addr()?.port()));
        let broker = async {
            let (mut stream, _) = listener.accept().await?;
            stream.readable().await?;
            stream.write_all(&bytes).await.map(|()| stream)
        };
        let call = clients.call(&cluster, async |client| brokers(&client).await);
        let (_stream, result) = tokio::join!(broker, call);
        let error = result.expect_err("a refusal");
        assert!(
            error.to_string().contains("exceed its allowance"),
            "{error}"
        );
        assert!(clients.clients.lock().is_empty());
    }
    Ok(())
}

#[tokio::test]
async fn client_is_replaced_after_many_responses() -> Result<(), Error> {
    let (clients, cluster) = clients_of(Address::new("127.0.0.1", 1));
    for (bytes, remaining) in [(MAX_CACHED_BYTES, 1), (1, 0)] {
        assert_eq!(
            clients.client(&cluster).await?.account.charge(bytes),
            Ok(())
        );
        clients.call(&cluster, async |_| Ok(())).await?;
        assert_eq!(clients.clients.lock().len(), remaining);
    }
    assert_eq!(clients.response_memory.used(), 0);
    Ok(())
}

#[tokio::test]
async fn operation_of_a_canceled_call_keeps_its_guard_until_it_ends() -> anyhow::Result<()> {
    let (clients, cluster) = clients_of(Address::new("127.0.0.1", 1));
    let lock = Arc::new(tokio::sync::Mutex::new(()));
    let (start, started) = oneshot::channel();
    let (end, ended) = oneshot::channel::<()>();
    let call = clients.call_holding(&cluster, lock.clone().lock_owned().await, async |_| {
        let _ = start.send(());
        Ok(ended.await)
    });
    tokio::select! {
        result = call => panic!("the operation ended early: {result:?}"),
        started = started => started?,
    }
    assert!(lock.try_lock().is_err());
    drop(end);
    drop(tokio::time::timeout(CALL_TIMEOUT, lock.lock()).await?);
    Ok(())
}

#[tokio::test]
async fn call_is_fenced_if_the_lease_ends_while_it_waits_for_a_client() {
    let (clients, cluster) = clients_of(Address::new("127.0.0.1", 1));
    let creating = clients.creating.lock(cluster.key.clone()).await;
    let mut call = pin!(clients.call(&cluster, async |_| Ok(())));
    assert!(call.as_mut().now_or_never().is_none());
    clients.fence.close();
    drop(creating);
    let error = call.await.expect_err("a closed fence");
    assert!(error.to_string().contains("lease"), "{error}");
}

#[tokio::test]
async fn call_does_not_continue_after_the_lease_has_ended() {
    let (clients, cluster) = clients_of(Address::new("127.0.0.1", 1));
    let fence = clients.fence.clone();
    let call = clients.call(&cluster, async move |_| {
        fence.close();
        tokio::task::yield_now().await;
        Ok(())
    });
    let result = tokio::time::timeout(Duration::from_millis(300), call).await;
    assert!(result.is_err(), "the operation continued: {result:?}");
}
