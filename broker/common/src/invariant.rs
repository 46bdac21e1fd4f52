//! Checks of the invariants that `ARCHITECTURE.md` lists, which also run in release builds.
//!
//! A [`Violation`] is a bug in Millrace, or shows that a majority has lost acknowledged writes.
//! Neither a client's input nor corruption may cause one.
//!
//! The code that finds one refuses the change, and the replica goes offline. Unlike a corrupt
//! replica, it is not rebuilt. The same bug may have affected the other replicas, so this one may
//! hold the only correct copy.
//!
//! Check an invariant where the state changes, before the change becomes visible or durable. A
//! check may compare a few numbers for each entry, but must not scan a log.

use std::sync::Arc;

/// A broken invariant: the rule, and the values that break it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invariant violated: {0}")]
pub struct Violation(Arc<str>);

impl Violation {
    #[cold]
    pub fn new(description: impl Into<Arc<str>>) -> Violation {
        Violation(description.into())
    }
}

/// Returns a [`Violation`] from the enclosing function unless the condition holds. The remaining
/// arguments describe the violation, as for `format!`.
#[macro_export]
macro_rules! invariant {
    ($condition:expr, $($description:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::invariant::Violation::new(format!($($description)+)).into());
        }
    };
}
