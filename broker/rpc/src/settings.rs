//! What a broker must know before it can talk to others.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::BrokerId;
use super::secrets::Secrets;
use millrace_tls::Certificates;

/// Where another broker listens for brokers. The name is resolved anew at each dial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// With it all links are encrypted, and both ends show certificates.
#[derive(Clone, Debug)]
pub struct Tls {
    pub certificates: Arc<Certificates>,
    /// While a cluster goes over: brokers that do not speak it yet are let in by their secret alone, and spoken to.
    pub allows_plaintext: bool,
}

/// All brokers of a cluster must agree on `cluster_id`, on one of the secrets, and on `max_frame_bytes`.
#[derive(Clone, Debug)]
pub struct Settings {
    pub broker: BrokerId,
    pub cluster_id: String,
    pub secrets: Secrets,
    pub tls: Option<Tls>,
    /// Where others reach this one, which is told to all that it dials. None of a broker that listens to nobody.
    pub reached_at: Option<Address>,
    /// How often each broker tells each other one that it lives.
    pub pulse_interval: Duration,
    /// A link on which nothing moved for so long is dead. Also how long connecting, and a handshake, may take.
    pub silence: Duration,
    /// A frame that is longer is neither sent nor taken.
    pub max_frame_bytes: usize,
    /// What may wait for a broker on the urgent and on the bulk lane. What comes when it is full is dropped.
    pub queue_bytes: [usize; 2],
}

impl Settings {
    pub fn new(broker: BrokerId, cluster_id: impl Into<String>, secrets: Secrets) -> Settings {
        Settings {
            broker,
            cluster_id: cluster_id.into(),
            secrets,
            tls: None,
            reached_at: None,
            pulse_interval: Duration::from_millis(100),
            silence: Duration::from_secs(2),
            max_frame_bytes: 24 << 20,
            queue_bytes: [16 << 20, 64 << 20],
        }
    }
}
