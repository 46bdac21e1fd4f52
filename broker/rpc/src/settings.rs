//! Settings for inter-broker connections.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::BrokerId;
use super::secrets::{Secrets, SharedSecrets};
use millrace_tls::Certificates;

/// The address of a broker's inter-broker listener. The host name is resolved on every dial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerAddress {
    pub host: String,
    pub port: u16,
}

impl std::fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// TLS settings. When present, all connections are encrypted and mutually authenticated.
#[derive(Clone, Debug)]
pub struct PeerTls {
    pub certificates: Arc<Certificates>,
    /// Allows plaintext connections to and from brokers without TLS, authenticated by the shared
    /// secret alone. Used while migrating a cluster to TLS.
    pub allows_plaintext: bool,
}

/// All brokers of a cluster must agree on `cluster_id`, on one of the secrets, and on
/// `max_frame_bytes`.
#[derive(Clone, Debug)]
pub struct PeerSettings {
    pub broker: BrokerId,
    pub cluster_id: String,
    pub secrets: SharedSecrets,
    pub tls: Option<PeerTls>,
    /// This broker's inter-broker address, sent to every broker that it dials. `None` if it has no
    /// such listener.
    pub advertised_address: Option<PeerAddress>,
    /// How often a keepalive is sent to each monitored broker.
    pub keepalive_interval: Duration,
    /// A connection with no progress for this long is considered dead. Also the timeout for
    /// connecting and for the handshake.
    pub idle_timeout: Duration,
    /// If one lane cannot connect for this long, the connection of the other one is closed too.
    pub lane_connect_timeout: Duration,
    /// Larger frames are neither sent nor accepted.
    pub max_frame_bytes: usize,
    /// Send queue capacity per broker for the urgent and bulk lanes. Frames are dropped when a
    /// queue is full.
    pub queue_bytes: [usize; 2],
}

impl PeerSettings {
    pub fn new(broker: BrokerId, cluster_id: impl Into<String>, secrets: Secrets) -> PeerSettings {
        PeerSettings {
            broker,
            cluster_id: cluster_id.into(),
            secrets: secrets.into(),
            tls: None,
            advertised_address: None,
            keepalive_interval: Duration::from_millis(100),
            idle_timeout: Duration::from_secs(2),
            lane_connect_timeout: Duration::from_secs(30),
            max_frame_bytes: 24 << 20,
            queue_bytes: [16 << 20, 64 << 20],
        }
    }

    /// Returns the time between two ticks of the failure detector.
    pub(super) fn tick_interval(&self) -> Duration {
        self.keepalive_interval.max(Duration::from_millis(1))
    }

    pub(super) fn timeout_ticks(&self) -> u32 {
        let interval = self.tick_interval().as_nanos();
        let ticks = self.idle_timeout.as_nanos().div_ceil(interval);
        u32::try_from(ticks).unwrap_or(u32::MAX).max(1)
    }
}
