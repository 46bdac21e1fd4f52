//! Bugs that are put into a broker on purpose, to see that the proof on real processes would find them: `e2e/chaos/planted.sh`. The simulation
//! plants its own, under the same names (`tests/simulation/plan.rs`).
//!
//! Only feature `proving` has them, and with it the disk that forgets ([`crate::storage::disk`]). No release can have it.

#[cfg(all(feature = "fault-injection", not(debug_assertions)))]
compile_error!(
    "feature `proving` makes a broker that loses data when told to: it is never optimised for release"
);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Planted {
    /// A batch is reported as persisted before it is synced: that happens once a second.
    AckBeforeSync,
    /// Readers get what is in the log, committed or not.
    ReadAboveCommit,
    /// A replica that lost its volume comes back as the voter it was.
    EmptyVoter,
}

#[cfg(not(feature = "fault-injection"))]
pub const fn is(_: Planted) -> bool {
    false
}

/// Whether the log's thread passes over a sync now.
#[cfg(not(feature = "fault-injection"))]
pub const fn leaves_unsynced() -> bool {
    false
}

#[cfg(feature = "fault-injection")]
pub use chosen::{choose, is, leaves_unsynced};

#[cfg(feature = "fault-injection")]
mod chosen {
    use super::Planted;
    use std::sync::{Mutex, OnceLock, PoisonError};
    use std::time::{Duration, Instant};

    const ALL: [Planted; 3] = [
        Planted::AckBeforeSync,
        Planted::ReadAboveCommit,
        Planted::EmptyVoter,
    ];

    const SYNC_INTERVAL: Duration = Duration::from_secs(1);

    static CHOSEN: OnceLock<Planted> = OnceLock::new();
    static SYNCED: Mutex<Option<Instant>> = Mutex::new(None);

    pub fn is(planted: Planted) -> bool {
        CHOSEN.get() == Some(&planted)
    }

    pub fn leaves_unsynced() -> bool {
        let mut synced = SYNCED.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = synced.is_none_or(|at| at.elapsed() >= SYNC_INTERVAL);
        if is_due {
            *synced = Some(Instant::now());
        }
        is(Planted::AckBeforeSync) && !is_due
    }

    /// Plants what `MILLRACE_PLANTED` names. One that is misspelt would pass for a bug that nothing finds.
    pub fn choose() -> Result<(), String> {
        let Some(name) = std::env::var_os("MILLRACE_PLANTED") else {
            tracing::warn!("for tests only: the disk forgets what was not synced");
            return Ok(());
        };
        let found = ALL
            .into_iter()
            .find(|one| name == format!("{one:?}").as_str());
        let planted = found
            .ok_or_else(|| format!("MILLRACE_PLANTED={name:?}: no such bug; there are {ALL:?}"))?;
        tracing::warn!(
            ?planted,
            "for tests only: the disk forgets what was not synced, and a bug is planted"
        );
        CHOSEN.get_or_init(|| planted);
        Ok(())
    }
}
