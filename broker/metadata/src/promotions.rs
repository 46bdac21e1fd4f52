//! Remembers from which source each topic name was promoted, also after the topic is deleted.
//!
//! A mirror's own state disappears with its topic. A copier that finds the old source again would
//! then bring the deleted records back, and make a new topic of that name read-only.

use crate::image::decode_uuid;
use crate::{MetadataFault, MetadataImage};
use millrace_common::ports::Index;
use rpds::RedBlackTreeMapSync;
use uuid::Uuid;

/// Beyond this number of names, the oldest promotion is forgotten. They take at most 20 MiB.
const MAX_PROMOTIONS: usize = 50_000;

/// A change in the metadata log, or one promotion in a snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PromotionRecord {
    #[prost(string, tag = "1")]
    pub topic: String,
    /// The 16-byte ID of the source's topic. A change without it forgets the promotion.
    #[prost(bytes = "vec", optional, tag = "2")]
    pub source_id: Option<Vec<u8>>,
    /// The index of the metadata log when the promotion was recorded. If there are too many
    /// promotions, the one with the lowest index is forgotten.
    #[prost(uint64, tag = "3")]
    pub version: u64,
}

#[derive(Clone, Copy, Debug)]
struct Promotion {
    source_id: Uuid,
    version: Index,
}

/// The latest promotion of each topic name.
#[derive(Clone, Debug, Default)]
pub struct Promotions(RedBlackTreeMapSync<String, Promotion>);

impl Promotions {
    /// Returns the ID of the source's topic. It is nil if the mirror never learned one.
    pub fn source_of(&self, topic: &str) -> Option<Uuid> {
        self.0.get(topic).map(|promotion| promotion.source_id)
    }

    /// Returns whether recording `source_id` for the topic would change anything. A partition that
    /// never followed has the nil ID, which must not replace the ID that the other partitions had.
    pub fn is_changed_by(&self, topic: &str, source_id: Option<Uuid>) -> bool {
        match (self.source_of(topic), source_id) {
            (Some(_), Some(id)) if id.is_nil() => false,
            (recorded, _) => recorded != source_id,
        }
    }

    pub(crate) fn apply(&mut self, record: &PromotionRecord) -> Result<(), MetadataFault> {
        let Some(source_id) = &record.source_id else {
            self.0.remove_mut(&record.topic);
            return Ok(());
        };
        let promotion = Promotion {
            source_id: decode_uuid(source_id)?,
            version: Index(record.version),
        };
        self.0.insert_mut(record.topic.clone(), promotion);

        if self.0.size() > MAX_PROMOTIONS {
            let oldest = self.0.iter().min_by_key(|(_, promotion)| promotion.version);
            if let Some(topic) = oldest.map(|(topic, _)| topic.clone()) {
                self.0.remove_mut(&topic);
            }
        }
        Ok(())
    }

    pub(crate) fn records(&self) -> Vec<PromotionRecord> {
        let records = self.0.iter().map(|(topic, promotion)| PromotionRecord {
            topic: topic.clone(),
            source_id: Some(promotion.source_id.as_bytes().to_vec()),
            version: promotion.version.0,
        });
        records.collect()
    }
}

pub(crate) fn decide(
    image: &MetadataImage,
    topic: String,
    source_id: Option<Uuid>,
) -> Option<PromotionRecord> {
    let is_change = image.promotions.is_changed_by(&topic, source_id);
    is_change.then(|| PromotionRecord {
        topic,
        source_id: source_id.map(|id| id.as_bytes().to_vec()),
        version: image.version.0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(image: &mut MetadataImage, topic: &str, source_id: Option<Uuid>) {
        if let Some(record) = decide(image, topic.to_owned(), source_id) {
            image.promotions.apply(&record).expect("a valid record");
            image.version += 1;
        }
    }

    #[test]
    fn promotion_survives_a_snapshot_and_a_pending_partition() {
        let mut image = MetadataImage::default();
        record(&mut image, "orders", Some(Uuid::max()));
        record(&mut image, "orders", Some(Uuid::nil()));

        let mut image = MetadataImage::from_snapshot(&image.to_snapshot()).expect("a snapshot");
        assert_eq!(image.promotions.source_of("orders"), Some(Uuid::max()));

        record(&mut image, "orders", None);
        assert_eq!(image.promotions.source_of("orders"), None);
    }

    #[test]
    fn oldest_promotion_makes_room() {
        let mut image = MetadataImage::default();
        for number in (0..=MAX_PROMOTIONS).rev() {
            record(&mut image, &number.to_string(), Some(Uuid::max()));
        }
        let oldest = MAX_PROMOTIONS.to_string();
        assert_eq!(image.promotions.source_of(&oldest), None);
        assert_eq!(image.promotions.records().len(), MAX_PROMOTIONS);
    }
}
