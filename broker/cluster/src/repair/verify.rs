//! Verifies a leader's own records before another replica of its partition is deleted for a
//! rebuild. Raft's match indexes say what the leader once wrote, and not what it can still read.

use super::RepairManager;
use millrace_common::ports::RaftGroupId;
use millrace_replica::PartitionHandle;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a result is used. The corrupt replica's broker asks again every second.
const RESULT_LIFETIME: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
pub(super) enum Verification {
    Running,
    Passed(Instant),
}

impl RepairManager {
    /// Returns whether all of the replica's records have just been read. If not, and if no damage
    /// is known, starts to read them in the background.
    pub(crate) fn is_verified(self: &Arc<Self>, replica: &PartitionHandle) -> bool {
        if replica.is_damaged() {
            return false;
        }

        let mut verifications = self.verifications.lock();
        verifications.retain(|_, verification| match verification {
            Verification::Running => true,
            Verification::Passed(at) => at.elapsed() < RESULT_LIFETIME,
        });
        match verifications.get(&replica.group()) {
            Some(Verification::Passed(_)) => true,
            Some(Verification::Running) => false,
            None => {
                verifications.insert(replica.group(), Verification::Running);
                let verification = self.clone().verify(replica.group());
                self.context.tasks.spawn(verification);
                false
            }
        }
    }

    async fn verify(self: Arc<Self>, group: RaftGroupId) {
        // One replica is read at a time.
        let _turn = self.verifying.lock().await;
        let replica = self.replica(group);

        let this = self.clone();
        let read = move || replica.is_some_and(|replica| replica.verify(&this.is_stopping).is_ok());
        let has_passed = self
            .context
            .tasks
            .spawn_blocking(read)
            .await
            .unwrap_or(false);

        // Damage has been recorded by the read, and is repaired before the next attempt.
        let mut verifications = self.verifications.lock();
        if has_passed {
            verifications.insert(group, Verification::Passed(Instant::now()));
        } else {
            verifications.remove(&group);
        }
    }
}
