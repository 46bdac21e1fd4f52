//! A real broker in this process, which stands in for all brokers of a KafkaCluster. It has ID 1.

use millrace_client::address::Address;
use millrace_server::test_util::start_server;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

const SETTINGS: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

/// The broker has its own runtime, because it needs a running clock. It stops on drop.
pub struct Broker {
    pub address: Address,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl Broker {
    pub fn start() -> Broker {
        let stop = CancellationToken::new();
        let stopped = stop.clone().cancelled_owned();
        let (sender, port) = mpsc::channel();
        let thread = thread::spawn(move || {
            let directory = tempfile::tempdir().expect("a temporary directory");
            Runtime::new().expect("a runtime").block_on(async {
                let server = start_server(directory.path(), &SETTINGS.map(str::to_owned)).await;
                sender
                    .send(server.addresses[0].1.port())
                    .expect("a receiver");
                stopped.await;
                server.stop().await;
            });
        });
        Broker {
            address: Address::new("127.0.0.1", port.recv().expect("the broker starts")),
            stop,
            thread: Some(thread),
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            thread.join().expect("the broker stops");
        }
    }
}
