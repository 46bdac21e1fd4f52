//! Millrace's extension of DescribeCluster, through which a health check learns which brokers are
//! sick or demoted. A client sets the tagged field (KIP-482) in its request, and the broker fills
//! the same field of its response. Apache Kafka ignores the field.
//!
//! ```text
//! field  entry for each broker that is sick or demoted
//! entry  broker ID 4 | condition 4
//! ```

use bytes::Bytes;
use std::collections::BTreeMap;

pub const CONDITION_TAG: i32 = 10_001;

/// A way in which a broker can be sick although it is up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    SlowSyncs,
    Starved,
    RepeatedStalls,
    HungWrites,
    HungReads,
    StaleMetadata,
    SlowLinks,
    WrongClock,
}

impl Symptom {
    pub const ALL: [Symptom; 8] = [
        Symptom::SlowSyncs,
        Symptom::Starved,
        Symptom::RepeatedStalls,
        Symptom::HungWrites,
        Symptom::HungReads,
        Symptom::StaleMetadata,
        Symptom::SlowLinks,
        Symptom::WrongClock,
    ];

    /// Returns the name in metrics and logs.
    pub fn label(self) -> &'static str {
        match self {
            Symptom::SlowSyncs => "slow_syncs",
            Symptom::Starved => "starved",
            Symptom::RepeatedStalls => "repeated_stalls",
            Symptom::HungWrites => "hung_writes",
            Symptom::HungReads => "hung_reads",
            Symptom::StaleMetadata => "stale_metadata",
            Symptom::SlowLinks => "slow_links",
            Symptom::WrongClock => "wrong_clock",
        }
    }

    /// Returns the rest of a sentence that begins with the broker's name.
    pub fn description(self) -> &'static str {
        match self {
            Symptom::SlowSyncs => "has slow disk syncs",
            Symptom::Starved => "is starved of CPU",
            Symptom::RepeatedStalls => "stalls repeatedly",
            Symptom::HungWrites => "has a disk write that hangs",
            Symptom::HungReads => "has a disk read that hangs",
            Symptom::StaleMetadata => "has stale metadata",
            Symptom::SlowLinks => "has slow links to the other brokers",
            Symptom::WrongClock => {
                "has a clock that is over 30 seconds ahead of or behind the other brokers"
            }
        }
    }
}

/// The party that has demoted a broker. A demoted broker leads only where no other replica can.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DemotedBy {
    Administrator,
    Itself,
}

impl DemotedBy {
    pub const ALL: [DemotedBy; 2] = [DemotedBy::Administrator, DemotedBy::Itself];

    pub fn label(self) -> &'static str {
        match self {
            DemotedBy::Administrator => "administrator",
            DemotedBy::Itself => "itself",
        }
    }
}

/// The symptoms of one broker in the low bits, and its demotions in the high ones. The default is
/// a healthy broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Condition(pub u32);

const FIRST_DEMOTION_BIT: u32 = 24;

impl Condition {
    pub fn has(self, symptom: Symptom) -> bool {
        self.has_bit(symptom as u32)
    }

    pub fn set(&mut self, symptom: Symptom, is_present: bool) {
        self.set_bit(symptom as u32, is_present);
    }

    pub fn symptoms(self) -> impl Iterator<Item = Symptom> {
        Symptom::ALL
            .into_iter()
            .filter(move |symptom| self.has(*symptom))
    }

    pub fn is_sick(self) -> bool {
        self.symptoms().next().is_some()
    }

    /// Returns whether any symptom makes the broker's replicas slow.
    pub fn is_slow(self) -> bool {
        self.symptoms()
            .any(|symptom| !matches!(symptom, Symptom::StaleMetadata | Symptom::WrongClock))
    }

    pub fn is_demoted_by(self, party: DemotedBy) -> bool {
        self.has_bit(FIRST_DEMOTION_BIT + party as u32)
    }

    pub fn set_demoted_by(&mut self, party: DemotedBy, is_demoted: bool) {
        self.set_bit(FIRST_DEMOTION_BIT + party as u32, is_demoted);
    }

    pub fn is_demoted(self) -> bool {
        self.0 >> FIRST_DEMOTION_BIT != 0
    }

    /// Adds the symptoms and demotions of `other`.
    pub fn add(&mut self, other: Condition) {
        self.0 |= other.0;
    }

    fn has_bit(self, bit: u32) -> bool {
        self.0 & (1 << bit) != 0
    }

    fn set_bit(&mut self, bit: u32, is_set: bool) {
        self.0 = (self.0 & !(1 << bit)) | (u32::from(is_set) << bit);
    }
}

pub fn write(fields: &mut BTreeMap<i32, Bytes>, conditions: &BTreeMap<i32, Condition>) {
    let entries = conditions
        .iter()
        .flat_map(|(broker, condition)| [broker.to_be_bytes(), condition.0.to_be_bytes()]);
    fields.insert(CONDITION_TAG, entries.flatten().collect());
}

pub fn read(fields: &BTreeMap<i32, Bytes>) -> BTreeMap<i32, Condition> {
    let field = fields.get(&CONDITION_TAG).map_or(&[][..], |field| field);
    let (numbers, _) = field.as_chunks::<4>();
    let (entries, _) = numbers.as_chunks::<2>();
    BTreeMap::from_iter(entries.iter().map(|[broker, condition]| {
        let condition = Condition(u32::from_be_bytes(*condition));
        (i32::from_be_bytes(*broker), condition)
    }))
}
