//! The numbers that identify a record, a raft entry, a raft term and a replica.
//!
//! Each has its own type, so that the compiler rejects one in place of another. The `raft` crate's
//! messages and the stored formats hold plain numbers, which are converted where they are read and
//! written.

use std::cmp::Ordering;
use std::fmt;
use std::ops::{Add, AddAssign, Sub};

use serde::{Deserialize, Serialize};

/// A Kafka offset: the position of a record in its partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(pub i64);

impl Add<i64> for Offset {
    type Output = Offset;
    fn add(self, records: i64) -> Offset {
        Offset(self.0 + records)
    }
}

impl Sub for Offset {
    type Output = i64;
    fn sub(self, other: Offset) -> i64 {
        self.0 - other.0
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Defines a type for one of raft's numbers. It is serialized and printed as the plain number, also
/// by `Debug`. It can be compared with a `u64`, such as a field of a raft message.
macro_rules! raft_number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl $name {
            pub const fn next(self) -> $name {
                $name(self.0 + 1)
            }

            pub fn saturating_add(self, count: u64) -> $name {
                $name(self.0.saturating_add(count))
            }

            /// Iterates over `self..=last`. A range of this type cannot be iterated in stable Rust.
            pub fn through(self, last: $name) -> impl Iterator<Item = $name> {
                (self.0..=last.0).map($name)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }

        impl Add<u64> for $name {
            type Output = $name;
            fn add(self, count: u64) -> $name {
                $name(self.0 + count)
            }
        }

        impl AddAssign<u64> for $name {
            fn add_assign(&mut self, count: u64) {
                self.0 += count;
            }
        }

        impl Sub<u64> for $name {
            type Output = $name;
            fn sub(self, count: u64) -> $name {
                $name(self.0 - count)
            }
        }

        impl PartialEq<u64> for $name {
            fn eq(&self, other: &u64) -> bool {
                self.0 == *other
            }
        }

        impl PartialEq<$name> for u64 {
            fn eq(&self, other: &$name) -> bool {
                *self == other.0
            }
        }

        impl PartialOrd<u64> for $name {
            fn partial_cmp(&self, other: &u64) -> Option<Ordering> {
                self.0.partial_cmp(other)
            }
        }

        impl PartialOrd<$name> for u64 {
            fn partial_cmp(&self, other: &$name) -> Option<Ordering> {
                self.partial_cmp(&other.0)
            }
        }
    };
}

raft_number! {
    /// Identifies one incarnation of a replica. It is allocated by the metadata quorum, is distinct
    /// from the broker ID, is never zero and is never reused.
    PeerId
}

impl PeerId {
    /// Stands for no replica, as when the leader is unknown.
    pub const NONE: PeerId = PeerId(raft::INVALID_ID);
}

raft_number! {
    /// A raft term. Each election starts a higher term, and a term has at most one leader.
    Term
}

impl Term {
    /// The term of a replica that has not joined a group yet. Every group's term is higher.
    pub const ZERO: Term = Term(0);

    /// Returns the term before this one, or `None` for [`Term::ZERO`].
    pub fn previous(self) -> Option<Term> {
        self.0.checked_sub(1).map(Term)
    }
}

raft_number! {
    /// The position of an entry in a raft log, starting at 1. It is not a Kafka offset: an entry
    /// holds any number of records.
    Index
}

impl Index {
    /// The position before the first entry.
    pub const ZERO: Index = Index(0);
    pub const MAX: Index = Index(u64::MAX);

    /// Returns the number of entries after `earlier` up to this index, or `None` if `earlier` is
    /// higher.
    pub fn checked_sub(self, earlier: Index) -> Option<u64> {
        self.0.checked_sub(earlier.0)
    }

    /// Returns the number of entries after `earlier` up to this index, or 0 if `earlier` is higher.
    pub fn saturating_sub(self, earlier: Index) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Sub for Index {
    type Output = u64;
    fn sub(self, earlier: Index) -> u64 {
        self.0 - earlier.0
    }
}
