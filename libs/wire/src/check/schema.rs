//! Kafka's message schemas as static tables for the checker. `build/checker.rs` generates them from
//! `schema/`.

pub struct Message {
    /// Kafka's name for the message, such as `MetadataRequest`.
    pub name: &'static str,
    pub first_flexible: i16,
    pub fields: &'static [Field],
}

pub struct Field {
    pub name: &'static str,
    pub kind: Kind,
    pub is_array: bool,
    pub versions: Versions,
    /// The versions in which the field may be null.
    pub null: Versions,
    /// The tag of a tagged field, which is the same in all of its versions.
    pub tag: Option<u32>,
}

/// An inclusive `(first, last)` range of versions. It is empty if `last < first`.
pub type Versions = (i16, i16);

#[derive(Clone, Copy)]
pub enum Kind {
    /// A number, boolean or UUID of this many bytes.
    Fixed(usize),
    String,
    /// A bytes or records field. The checker does not inspect its contents.
    Bytes,
    Structure(&'static Structure),
}

pub struct Structure {
    pub fields: &'static [Field],
    /// The minimum encoded size, indexed by version.
    pub min_bytes: &'static [usize],
    /// The size of the decoded struct, excluding heap memory that its fields own.
    pub decoded_bytes: usize,
}

impl Field {
    pub fn is_in(&self, version: i16) -> bool {
        contains(self.versions, version)
    }

    pub fn is_nullable_in(&self, version: i16) -> bool {
        contains(self.null, version)
    }
}

fn contains((first, last): Versions, version: i16) -> bool {
    (first..=last).contains(&version)
}

include!(concat!(env!("OUT_DIR"), "/checker.rs"));

pub mod group_records {
    use super::{Field, Kind, Message, Structure};

    include!(concat!(env!("OUT_DIR"), "/group_records_checker.rs"));
}

pub mod transaction_records {
    use super::{Field, Kind, Message, Structure};

    include!(concat!(env!("OUT_DIR"), "/transaction_records_checker.rs"));
}
