//! The name of an object within its partition's directory.

use millrace_common::ports::Term;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Identifies one attempt to upload an object. Its text form sorts by sequence number.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
pub struct ObjectName {
    /// The object's place in its partition. At most one object is committed with each number.
    #[prost(uint64, tag = "1")]
    pub sequence: u64,
    /// The raft term of the leader that uploaded the object.
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// A number that increases with each upload of that leader, so that a delayed PUT of an
    /// abandoned attempt cannot replace the object of its retry.
    #[prost(uint64, tag = "3")]
    pub attempt: u64,
}

impl ObjectName {
    /// Parses the text form. Returns `None` for any other text, which Millrace did not write.
    pub fn parse(text: &str) -> Option<ObjectName> {
        let mut numbers = text.split('-').map(|number| number.parse().ok());
        let name = ObjectName {
            sequence: numbers.next()??,
            term: numbers.next()??,
            attempt: numbers.next()??,
        };
        (name.to_string() == text).then_some(name)
    }

    pub fn term(&self) -> Term {
        Term(self.term)
    }

    /// Returns a sort key that orders a partition's objects from the oldest to the newest upload.
    pub fn recency(&self) -> (Term, u64, u64) {
        (self.term(), self.sequence, self.attempt)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{}-{}", self.sequence, self.term, self.attempt)
    }
}
