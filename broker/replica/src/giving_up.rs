//! What ends a replica from outside: its metadata is of a past that a recovery has taken back, or its log is another peer's.

use super::Engine;
use millrace_common::ports::{GroupId, PeerId, named};

impl Engine {
    /// The metadata here is not to be relied on any more; see [`Engine::metadata_failed`].
    pub fn give_up_metadata(&self, why: &str) {
        if let Some((_, host)) = self.metadata_host() {
            host.failure().tell(why);
        }
    }

    /// Whether a replica here was made for another raft peer than `peer`, which has not taken part yet: it runs as that, or its log names
    /// its members, and not this one. One that was just made names all of them, or nobody yet.
    pub fn is_of_another_peer(&self, group: GroupId, peer: PeerId) -> bool {
        if let Some(handle) = self.partition(group) {
            return handle.peer() != peer;
        }
        let dormant = self.dormant.read().expect(super::LOCK);
        let Some(log) = dormant
            .get(&group)
            .and_then(|hosted| hosted.shard.start(group).ok())
            .map(|start| start.log)
        else {
            // Whom it names cannot be read; the new one would run, or wait to. In a directory that has failed it is in nobody's way.
            return self.sound().any(|hosted| hosted.damaged.contains(group));
        };
        let members = log.conf_state();
        let mut named = named(&members).peekable();
        named.peek().is_some() && !named.any(|member| member == peer)
    }
}
