//! Loads the shared secrets that authenticate brokers, and reloads them when their files change.

use crate::peer_listener;
use crate::server::ServerError;
use millrace_config::BrokerConfig;
use millrace_rpc::{Secrets, SharedSecrets};
use millrace_wire::uuid;
use std::path::PathBuf;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How often the files are read again.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Loads the configured secrets. Without any, a secret is derived from the cluster ID, which is not
/// confidential. A closed listener gets a random secret instead.
pub fn load(
    config: &BrokerConfig,
    cluster_id: &str,
    is_standalone: bool,
    is_closed: bool,
) -> Result<Secrets, ServerError> {
    let mut secrets = read(&config.peer_secret_files)?;
    if is_closed {
        let random = [uuid::random(), uuid::random()];
        secrets.push(random.map(|it| it.into_bytes()).concat());
    }
    if secrets.is_empty() {
        if !is_standalone && peer_listener::requires_certificates(config) {
            tracing::info!(
                "millrace.peer.secret.files is not set: any process with a broker certificate from \
                 a CA in ssl.truststore can join as a broker"
            );
        }
        secrets.push(format!("millrace cluster {cluster_id}").into_bytes());
    }
    validate(secrets)
}

/// Polls `files` until `stop` is cancelled. Unusable files leave the current secrets in place.
pub async fn reload_loop(files: Vec<PathBuf>, secrets: SharedSecrets, stop: CancellationToken) {
    let mut last_error = String::new();
    loop {
        tokio::select! {
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
            () = stop.cancelled() => return,
        }
        let files = files.clone();
        let Ok(loaded) = tokio::task::spawn_blocking(move || validate(read(&files)?)).await else {
            continue;
        };
        match loaded {
            Ok(loaded) => {
                last_error.clear();
                if secrets.replace(loaded) {
                    tracing::info!("reloaded the inter-broker secrets");
                }
            }
            Err(error) if error.to_string() == last_error => {}
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot load the new inter-broker secrets; keeping the current ones"
                );
                last_error = error.to_string();
            }
        }
    }
}

fn read(files: &[PathBuf]) -> Result<Vec<Vec<u8>>, ServerError> {
    files
        .iter()
        .map(|path| match std::fs::read(path) {
            Ok(bytes) => Ok(bytes.trim_ascii().to_vec()),
            Err(error) => Err(ServerError::Secret {
                path: path.display().to_string(),
                reason: error.to_string(),
            }),
        })
        .collect()
}

fn validate(secrets: Vec<Vec<u8>>) -> Result<Secrets, ServerError> {
    Secrets::new(secrets).map_err(|error| ServerError::Secret {
        path: "millrace.peer.secret.files".to_owned(),
        reason: error.to_string(),
    })
}
