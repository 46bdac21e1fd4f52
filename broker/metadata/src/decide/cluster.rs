//! Commands about configs, feature levels and producer IDs.

use super::{Decision, topic_of};
use crate::change::{ChangeKind, ConfigsChanged, FeaturesChanged, ProducerIdsAllocated};
use crate::features::{self, FeatureUpdate};
use crate::{
    BrokerId, ConfigResource, MetadataImage, MetadataOutput, MetadataRejection, PRODUCER_ID_BLOCK,
};
use std::collections::BTreeMap;

pub(super) fn change_configs(
    image: &MetadataImage,
    resource: &ConfigResource,
    changes: BTreeMap<String, Option<String>>,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    if let ConfigResource::Topic(id) = resource {
        topic_of(image, id)?;
    }
    let none = BTreeMap::new();
    let current = image.configs(resource).unwrap_or(&none);
    let mut record = ConfigsChanged {
        resource: Some(resource.record()),
        ..Default::default()
    };
    for (name, value) in changes {
        match value {
            Some(value) if current.get(&name) != Some(&value) => {
                record.set.insert(name, value);
            }
            None if current.contains_key(&name) => record.removed.push(name),
            _ => {}
        }
    }
    let is_change = !record.set.is_empty() || !record.removed.is_empty();
    Ok(is_change.then_some(ChangeKind::ConfigsChanged(record)))
}

pub(super) fn bootstrap_features(
    image: &MetadataImage,
    levels: BTreeMap<String, i32>,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    if !image.features.is_empty() {
        return Ok(None);
    }
    features::check_release(&levels).map_err(MetadataRejection::Feature)?;
    let change = ChangeKind::FeaturesChanged(FeaturesChanged { levels });
    Ok(Some(change))
}

pub(super) fn update_features(
    image: &MetadataImage,
    controller: BrokerId,
    updates: &[FeatureUpdate],
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let levels =
        features::update(image, controller, updates).map_err(MetadataRejection::Feature)?;
    let is_change = !levels.is_empty();
    let change = ChangeKind::FeaturesChanged(FeaturesChanged { levels });
    Ok(is_change.then_some(change))
}

pub(super) fn allocate_producer_ids(image: &MetadataImage) -> Result<Decision, MetadataRejection> {
    let first = image.next_producer_id;
    let next = first
        .checked_add(PRODUCER_ID_BLOCK)
        .ok_or(MetadataRejection::ProducerIdsExhausted)?;
    let change = ChangeKind::ProducerIdsAllocated(ProducerIdsAllocated { next });
    Ok((Some(change), MetadataOutput::ProducerIds(first)))
}
