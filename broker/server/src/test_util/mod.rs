//! An in-process broker for tests of clients and tools, and for fuzz targets.

pub mod ports;
pub mod requests;

use crate::server::Server;
use millrace_config::{BrokerConfig, ConfigSources};
use std::path::Path;
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// Starts a single broker on ephemeral loopback ports, with its data in `directory`.
pub async fn start_server(directory: &Path, overrides: &[String]) -> Server {
    let mut all = vec![
        "node.id=1".to_owned(),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        format!("log.dirs={}", directory.display()),
        "millrace.metrics.listener=127.0.0.1:0".to_owned(),
        "millrace.control.listener=127.0.0.1:0".to_owned(),
        "millrace.raft.tick.ms=10".to_owned(),
        "millrace.raft.workers=3".to_owned(),
        "millrace.min.free.bytes=0".to_owned(),
        // Tests write records with old timestamps, which retention would delete.
        "log.initial.task.delay.ms=300000".to_owned(),
    ];
    all.extend_from_slice(overrides);
    let sources = ConfigSources {
        overrides: all,
        ..ConfigSources::default()
    };
    let loaded = BrokerConfig::load(&sources).expect("valid settings");
    Server::start(loaded.config)
        .await
        .expect("the broker starts")
}

/// A broker with its own runtime and temporary directory, for synchronous tests. Stops on drop.
pub struct BackgroundBroker {
    server: Option<Server>,
    runtime: Runtime,
    _directory: TempDir,
    /// The `host:port` of the client listener.
    pub bootstrap: String,
}

impl BackgroundBroker {
    pub fn start() -> BackgroundBroker {
        BackgroundBroker::start_with(&[])
    }

    /// Starts the broker with further settings, each as `name=value`.
    pub fn start_with(overrides: &[String]) -> BackgroundBroker {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let runtime = Runtime::new().expect("a runtime");
        let server = runtime.block_on(start_server(directory.path(), overrides));
        BackgroundBroker {
            bootstrap: server.addresses[0].1.to_string(),
            server: Some(server),
            runtime,
            _directory: directory,
        }
    }
}

impl Drop for BackgroundBroker {
    fn drop(&mut self) {
        if let Some(server) = self.server.take() {
            self.runtime.block_on(server.stop());
        }
    }
}
