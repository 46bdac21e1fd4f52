//! Fencing of replicas that must no longer run: a metadata replica whose history was discarded by a
//! recovery, or a replica whose log belongs to another raft peer.

use super::Engine;
use millrace_common::ports::{PeerId, RaftGroupId, all_members};

impl Engine {
    /// Marks the local metadata replica as untrustworthy. See [`Engine::metadata_failed`].
    pub fn fence_metadata(&self, reason: &str) {
        if let Some((_, host)) = self.metadata_host() {
            host.failure().signal(reason);
        }
    }

    /// Returns true if the local replica was created for a raft peer other than `peer`, which has
    /// not joined the group yet. That is the case if the replica runs under another id, or its
    /// stored membership is not empty and lacks `peer`. A newly created replica lists either all
    /// members or none.
    pub fn belongs_to_another_peer(&self, group: RaftGroupId, peer: PeerId) -> bool {
        if let Some(handle) = self.partition(group) {
            return handle.peer() != peer;
        }
        let dormant = self.dormant.read();
        let Some(log) = dormant
            .get(&group)
            .and_then(|host| host.log_dir.groups.start_state(group).ok())
            .map(|start| start.log)
        else {
            // The membership is unreadable. A corrupt replica must be the old replica, because the
            // new replica would be running or dormant. In a failed directory it does not block the
            // new replica.
            return self
                .healthy_log_dirs()
                .any(|host| host.faulty.contains(group));
        };
        let members = log.conf_state();
        let mut peers = all_members(&members).peekable();
        peers.peek().is_some() && !peers.any(|member| member == peer)
    }
}
