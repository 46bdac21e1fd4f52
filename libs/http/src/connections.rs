//! The connection limit. A new connection is always admitted, and evicts the oldest connection of
//! the address that has the most. A client that opens many connections therefore loses its own, and
//! not those of the kubelet or of Prometheus.

use std::cmp::Reverse;
use std::net::IpAddr;
use tokio::task::AbortHandle;

const MAX_CONNECTIONS: usize = 64;

/// The peer address and the task of each open connection, oldest first.
#[derive(Default)]
pub(crate) struct OpenConnections(Vec<(IpAddr, AbortHandle)>);

impl OpenConnections {
    /// Adds a connection. If that exceeds the limit, closes another one by aborting its task.
    pub fn insert(&mut self, peer: IpAddr, task: AbortHandle) {
        self.0.retain(|(_, task)| !task.is_finished());
        self.0.push((peer, task));
        if self.0.len() <= MAX_CONNECTIONS {
            return;
        }
        let count = |peer| self.0.iter().filter(|(other, _)| *other == peer).count();
        let evicted = (0..self.0.len()).min_by_key(|at| Reverse(count(self.0[*at].0)));
        if let Some(at) = evicted {
            self.0.remove(at).1.abort();
        }
    }
}
